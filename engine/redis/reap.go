package redis

import (
	"encoding/binary"
	"sort"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// Reap is the internal command that does a step of the work that is due in a partition:
//
//	reap FROM LOCKED
//
// It skips the entries before the time FROM. keystore.Tx.NextDue says when to run it again. It also
// skips the keys whose partition hashes are in LOCKED, which has them in order, as 8 bytes each.
// Only a primary sends it, to itself.
const Reap = "reap"

func init() { register([]Command{{Name: Reap, Arity: -2, Write: true, Flags: Background, run: reap}}) }

// ReapArgs returns the argument of a REDIS_WRITE that runs Reap.
func ReapArgs(from int64, locked ...uint64) []byte {
	hashes := make([]byte, 0, 8*len(locked))
	for _, hash := range locked {
		hashes = binary.BigEndian.AppendUint64(hashes, hash)
	}
	req := proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(Reap), formatInt(from), hashes)}
	return req.AppendArgs(nil)
}

// DueHash is a locked partition hash whose keys have work from a time on.
type DueHash struct {
	Hash uint64
	At   int64
}

// Skipped returns the locked hashes that Reap has met.
func (w *Work) Skipped() []DueHash { return w.skipped }

func reap(c *call) {
	from, ok := c.intAt(1)
	if !ok {
		return
	}
	var locked []byte
	if len(c.words) > 2 {
		locked = c.words[2]
	}
	hashAt := func(i int) uint64 { return binary.BigEndian.Uint64(locked[8*i:]) }
	c.Out.Int(int64(c.Tx.Reap(from, func(hash uint64, at int64) bool {
		i := sort.Search(len(locked)/8, func(i int) bool { return hashAt(i) >= hash })
		if i == len(locked)/8 || hashAt(i) != hash {
			return false
		}
		if n := len(c.skipped); n == 0 || c.skipped[n-1].Hash != hash {
			c.skipped = append(c.skipped, DueHash{hash, at})
		}
		return true
	})))
}
