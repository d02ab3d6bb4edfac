package writepath

import (
	"cmp"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// supersededRecords lists the records of a mutation that its later Redis commands have made
// needless, so that many commands on one key log, send and apply its head once. A mutation is
// applied whole, so no reader can see the difference.
//
// The records stay in Mutation.Builder, to which the overlay and the operations refer: tracking and
// blocked clients learn from it which command has changed which key.
type supersededRecords struct {
	spans []engine.Span
	// commandRun is the latest run of records that only Redis commands have written. Those of
	// native clients and other clusters are never omitted.
	commandRun engine.Span
	remaining  engine.BatchBuilder // the other records, once the mutation is complete
}

func (s *supersededRecords) reset() {
	s.spans, s.commandRun = s.spans[:0], engine.Span{}
	s.remaining.Reset()
}

// supersede lists the records that the newest operation of a mutation makes needless. It is a Redis
// command.
func (w *Window) supersede(m *Mutation, op *Op) {
	s := &m.superseded
	if s.commandRun.End != op.Off {
		s.commandRun.Off = op.Off
	}
	s.commandRun.End = op.End
	if s.commandRun.Off == op.Off || !w.Tracked() {
		return
	}
	o := w.overlay
	for i := len(o.entries) - 1; i >= len(o.entries)-m.overlaid && o.entries[i].span.Off >= op.Off; i-- {
		e := &o.entries[i]
		old := o.entry(e.replaced)
		if old != nil && old.ops == m && old.span.Off >= s.commandRun.Off && keystore.Supersedes(&e.rec, &old.rec) {
			s.spans = append(s.spans, old.span)
		}
	}
}

// buildBatch builds the batch of a mutation that takes no more writes.
func (m *Mutation) buildBatch() {
	if s := &m.superseded; len(s.spans) > 0 {
		slices.SortFunc(s.spans, func(a, b engine.Span) int { return cmp.Compare(a.Off, b.Off) })
		s.remaining.CopyWithout(&m.Builder, s.spans)
	}
	m.replicatedBuilder().AttachReceipts(m.Receipts)
}

// Batch returns the bytes that are logged, replicated and applied for a launched mutation.
func (m *Mutation) Batch() []byte { return m.replicatedBuilder().Bytes() }

func (m *Mutation) replicatedBuilder() *engine.BatchBuilder {
	if len(m.superseded.spans) > 0 {
		return &m.superseded.remaining
	}
	return &m.Builder
}
