package transfer

import (
	"errors"
	"fmt"
	"math"

	"pegasus/clientlib/tabular"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// ErrTooLarge is wrapped by the error about a row whose record exceeds Import.MaxWrite.
var ErrTooLarge = errors.New("the record is too large")

// alwaysFits is a record size that the smallest limits.max_write, 1 KiB, allows in any request.
const alwaysFits = 400

// The bytes that servers count for a request besides its keys and its value.
var (
	putOverhead         = requestOverhead(proto.CodePut, (&proto.PutRequest{Key: []byte{0, 0}}).AppendArgs(nil))
	checkAndSetOverhead = requestOverhead(proto.CodeCheckAndSet, (&proto.CheckAndSetRequest{}).AppendArgs(nil))
)

func requestOverhead(code proto.Code, args []byte) int {
	const messageBegin = 12 // the Thrift version, the length of the name, the sequence number
	return messageBegin + len(code.String()) + len(args)
}

// writeLimit is the largest request that the servers take.
func (m *Import) writeLimit() int {
	if m.maxWrite == nil {
		return math.MaxInt
	}
	return m.maxWrite()
}

// checkKeySize is checkSize for rows that are sorted by Redis key. Commands can grow a string
// beyond one write, so it is written in pieces. Other elements have the limit of Redis writes;
// keyPlan.native checks the rows that turn out to belong to no Redis key.
func (m *Import) checkKeySize(r *tabular.Record) error {
	if role, _, _ := keystore.RoleOf(r.HashKey, r.SortKey); role == keystore.RoleString && len(r.Value) <= keystore.MaxChunked {
		return nil
	}
	err := m.checkSize(r)
	if err == nil || m.maxRedisWrite == nil || m.maxRedisWrite() <= m.writeLimit() {
		return err
	}
	if size, limit := max(len(r.SortKey), len(r.Value)), m.maxRedisWrite(); size > limit {
		return fmt.Errorf("%w: it has %d bytes, and limits.max_redis_write of the servers is %d", ErrTooLarge, size, limit)
	}
	return nil
}

// checkSize refuses a record whose request the servers would refuse.
func (m *Import) checkSize(r *tabular.Record) error {
	size := recordSize(r)
	if size <= alwaysFits {
		return nil
	}
	if r.Deleted || !r.Expires.IsZero() && !r.Expires.After(m.Files.Records.Now) {
		size -= len(r.Value) // only the key is sent
	}
	if m.NoOverwrite {
		size += checkAndSetOverhead + len(r.SortKey) // which is checked and set
	} else {
		size += putOverhead
	}
	if limit := m.writeLimit(); size > limit {
		return fmt.Errorf("%w: it needs a write of %d bytes, and limits.max_write of the servers is %d", ErrTooLarge, size, limit)
	}
	return nil
}
