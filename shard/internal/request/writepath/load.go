package writepath

import (
	"slices"

	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Load accepts a BULK_LOAD. Its records need no comparison with stored records as long as nothing
// else has written to the partition after since.
func (w *Writer) Load(c *session.Call, id *proto.WriteID, args []byte, since int64) {
	if w.Queue.Len() > 0 || w.Queue.paused || since < w.maxNonLoadTimestamp {
		w.enqueue(c, proto.CodeBulkLoad, id, args)
		return
	}
	switch w.checkReceipt(c, id) {
	case receipt.Execute:
		w.load(c, id, args, nil)
	case receipt.Behind:
		w.enqueue(c, proto.CodeBulkLoad, id, args)
	default: // answered
	}
}

// load appends the changes of a BULK_LOAD to the mutation of this turn.
func (w *Writer) load(c *session.Call, id *proto.WriteID, args []byte, stored []uint64) {
	before := w.maxNonLoadTimestamp
	m, env := w.beginWrite(len(args))
	if !rrdb.IsCopy(args) {
		w.maxNonLoadTimestamp = before
	}
	off := m.Builder.Len()
	reply, err := rrdb.Load(&m.Builder, env, args, stored)
	w.addOp(m, c, id, off, reply, err)
}

// Ingest proposes the ingestion of a load, in a mutation of its own. The queue must be empty:
// records that were read for queued writes would become stale.
func (w *Writer) Ingest(c *session.Call, load int64) {
	w.Replica.Propose()
	m, _ := w.beginWrite(0)
	m.Builder.Ingest(load)
	w.watches.TouchAll()
	m.Ops = append(m.Ops, Op{Call: *c, Reply: rrdb.Loaded()})
	w.Replica.Propose()
}

// Ingests reports whether an ingestion is in flight. No overlay has its records.
func (w *Window) Ingests() bool {
	return slices.ContainsFunc(w.proposed, func(m *Mutation) bool { return engine.Ingestion(m.Builder.Bytes()) != 0 })
}
