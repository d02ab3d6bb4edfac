package writepath

import (
	"cmp"
	"slices"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// superseded lists the records of a mutation that its later Redis commands have made needless, so
// that many commands on one key log, send and apply its head once. A mutation is applied whole, so
// no reader can see the difference.
//
// The records stay in Mutation.Builder, to which the overlay and the operations refer: tracking and
// blocked clients learn from it which command has changed which key.
type superseded struct {
	spans []engine.Span
	// commands is the latest run of records that only Redis commands have written. Those of native
	// clients and other clusters are never omitted.
	commands engine.Span
	rest     engine.BatchBuilder // the other records, once the mutation is complete
}

func (s *superseded) reset() {
	s.spans, s.commands = s.spans[:0], engine.Span{}
	s.rest.Reset()
}

// supersede lists the records that the newest operation of a mutation makes needless. It is a Redis
// command.
func (w *Window) supersede(m *Mutation, op *Op) {
	s := &m.superseded
	if s.commands.End != op.Off {
		s.commands.Off = op.Off
	}
	s.commands.End = op.End
	if s.commands.Off == op.Off || !w.Tracked() {
		return
	}
	o := w.overlay
	for i := len(o.entries) - 1; i >= len(o.entries)-m.overlaid && o.entries[i].span.Off >= op.Off; i-- {
		e := &o.entries[i]
		old := o.entry(e.replaced)
		if old != nil && old.ops == m && old.span.Off >= s.commands.Off && keystore.Supersedes(&e.rec, &old.rec) {
			s.spans = append(s.spans, old.span)
		}
	}
}

// complete builds the batch of a mutation that takes no more writes.
func (m *Mutation) complete() {
	if s := &m.superseded; len(s.spans) > 0 {
		slices.SortFunc(s.spans, func(a, b engine.Span) int { return cmp.Compare(a.Off, b.Off) })
		s.rest.CopyWithout(&m.Builder, s.spans)
	}
	m.replicated().AttachReceipts(m.Receipts)
}

// Batch returns the bytes that are logged, replicated and applied for a launched mutation.
func (m *Mutation) Batch() []byte { return m.replicated().Bytes() }

func (m *Mutation) replicated() *engine.BatchBuilder {
	if len(m.superseded.spans) > 0 {
		return &m.superseded.rest
	}
	return &m.Builder
}
