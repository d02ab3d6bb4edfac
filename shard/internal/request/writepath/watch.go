package writepath

import (
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/watch"
	"pegasus/netcore/proto"
)

// NewWatches returns the watched Redis keys of a new primary; see watch.Table.NewSet.
func (w *Writer) NewWatches(id uint64) *watch.Set {
	w.watches = w.Shard.watches.NewSet(id, w.modifies)
	return w.watches
}

// endWatches ends the watches of the keys that an operation writes. A Redis command does that
// itself, because not all of its records count as modifications.
func (w *Writer) endWatches(m *Mutation, op *Op) {
	if op.Call.To.Code != proto.CodeRedisWrite {
		w.endWatchesOfRecords(m, op)
	}
}

func (w *Writer) endWatchesOfRecords(m *Mutation, op *Op) {
	if w.watches.Active() {
		for key := range keystore.WrittenKeys(m.Builder.Bytes(), int(op.Off), int(op.End)) {
			w.watches.Touch(key)
		}
	}
}

// modifies reports whether a mutation in flight may modify a key.
func (w *Window) modifies(key watch.Key) bool {
	return w.Current != nil && w.Current.modifies(key) ||
		slices.ContainsFunc(w.proposed, func(m *Mutation) bool { return m.modifies(key) })
}

// modifiedKeys lists the keys of the first operations of a mutation. Only WATCH fills it.
type modifiedKeys struct {
	keys    []watch.Key
	opCount int
}

func (m *Mutation) modifies(key watch.Key) bool {
	list := &m.modified
	for ; list.opCount < len(m.Ops); list.opCount++ {
		if op := &m.Ops[list.opCount]; !op.keepsWatches {
			list.keys = slices.AppendSeq(list.keys, keystore.WrittenKeys(m.Builder.Bytes(), int(op.Off), int(op.End)))
		}
	}
	return slices.Contains(list.keys, key) || engine.Ingestion(m.Builder.Bytes()) != 0
}
