package duplicate

import (
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// After a split, each half holds the other half's keys until a compaction removes them. These
// leftovers go stale: their owner may have deleted them, and no tombstone need exist or arrive. So
// a partition sends them only while the receiver may lack writes from before the split, which the
// child does not send.

// narrowScope limits the copy that is about to start to the partition's own keys, unless it has to
// deliver writes from before the split. A copy keeps its scope through later splits.
func (p *Part) narrowScope(c *partitionStream) {
	first := c.confirmed < 0 // the other half then makes a first copy too
	// Without receipts, the other half may not notice that the receiver has lost its writes.
	delivered := c.confirmed >= p.SplitAt && !c.guard.legacy
	if !c.copying && (first || delivered) {
		c.scope = p.Partitions
	}
}

// skipsInCopy reports whether a key in the store is for another partition to send.
func (r *Round) skipsInCopy(w *work, key []byte) bool {
	hash, _ := engine.KeyHash(key)
	part, scope := w.part.GPID.Part, w.course.scope
	return scope > 0 && hash%uint64(scope) != uint64(part) || r.dup.IsLeftover(part, hash)
}

// skipsInLog reports whether a logged key went to another partition before the duplication began. A
// duplication of new writes starts with the oldest entry of each log, and the other partition's log
// may no longer have the key's deletion.
func (r *Round) skipsInLog(w *work, d proto.Decree, key []byte) bool {
	if d > w.part.SplitAt {
		return false
	}
	hash, _ := engine.KeyHash(key)
	return r.dup.IsLeftover(w.part.GPID.Part, hash)
}
