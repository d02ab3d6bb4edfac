package duplicate

import (
	"bytes"
	"context"
	"sync"

	"pegasus/clientlib"
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// receiverRecords holds records that originated in the receiving cluster. Sending them back would
// cost each reverse duplication a copy of the table, and is needed only if the receiver has lost
// the table or restored a backup. In that case it lacks the newest record, so checking that one
// suffices.
type receiverRecords struct {
	out           outbox
	live, deleted newest
}

// newest is the latest record of several.
type newest struct {
	at         int64
	key, value []byte
}

// add adds a record. It is labelled with this cluster's ID, because no cluster accepts writes with
// its own ID, and with a slightly older timestamp, so that it overwrites nothing there.
func (t *receiverRecords) add(key []byte, v *engine.Value, own uint8) {
	at, deleted := engine.TimetagTimestamp(v.Timetag), engine.TimetagDeleted(v.Timetag)
	n := &t.live
	if deleted {
		n = &t.deleted
	}
	if at > n.at {
		n.at, n.key, n.value = at, append(n.key[:0], key...), append(n.value[:0], v.User...)
	}
	t.deleted.value = nil // that of a weak tombstone is not returned to readers
	older := *v
	older.Timetag = engine.Timetag(max(at-1, 0), own, deleted)
	t.out.next()
	t.out.add(key, &older, own)
}

// missing reports whether the other cluster lacks the newest records. If the check fails, it
// assumes so.
func (t *receiverRecords) missing(ctx context.Context, to *clientlib.Table, id int32) bool {
	for _, n := range []*newest{&t.live, &t.deleted} {
		if n.at == 0 {
			continue
		}
		result, err := to.ExecOn(ctx, id, proto.CodeGet, proto.RawKeyHash(n.key), proto.AppendBlobArg(nil, n.key))
		var there proto.ReadResponse
		if err != nil || there.DecodeResult(result) != nil {
			return true
		}
		if deleted := there.Error == proto.StorageNotFound; deleted != (n == &t.deleted) || !bytes.Equal(there.Value, n.value) {
			return true
		}
	}
	return false
}

// resendLost adds the records that the other cluster wrote and has lost.
func (r *Round) resendLost(ctx context.Context, to *clientlib.Table) {
	var looking sync.WaitGroup
	for _, w := range r.parts {
		if w.err == nil && w.theirs != nil && w.theirs.out.records > 0 {
			looking.Go(func() {
				if w.theirs.missing(ctx, to, r.opened) {
					w.out.join(&w.theirs.out)
					w.copied += w.theirs.out.records
				}
			})
		}
	}
	looking.Wait()
}
