package redissim

import (
	"bytes"
	"slices"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/crosstag"
)

// step is a txn.Step on its way through the window of a partition.
type step struct {
	*txn.Step
	h           *host
	transaction *transaction // of a Decide
}

// Execute implements txn.Host.
func (h *host) Execute(s *txn.Step) {
	next := &step{Step: s, h: h}
	next.transaction, _ = s.Transaction.(*transaction)
	if len(h.held) == 0 && !h.p.splitting {
		next.submit()
	} else if h.held = append(h.held, next); len(h.held) == 1 {
		h.after(holdPause, h.submitHeld)
	}
}

func (c *coordination) submitHeld() {
	if c.leads() && c.p.splitting {
		c.after(holdPause, c.submitHeld)
		return
	}
	held := c.held
	c.held = nil
	for _, s := range held {
		s.submit()
	}
}

func (s *step) submit() {
	p := s.h.p
	hasEffects := s.Kind == txn.Prepare || s.Kind == txn.Decide && len(s.Payload)+len(s.Records) > 0
	switch {
	case s.h.outdated():
		s.refuse(proto.ErrInvalidState)
	case hasEffects && p.table.blocked: // an intent must still end
		s.Err = proto.ErrInvalidState
		s.refuse(s.Err)
	case p.lacksMembers && (hasEffects || s.Kind == txn.Resolve) && !s.Unblocks:
		s.Err = proto.ErrNotEnoughMember
		s.refuse(s.Err)
	case s.transaction != nil && s.transaction.Write && !p.admits(s.transaction.request):
		s.end(txn.Rejected)
	default:
		s.evaluate()
	}
}

func (s *step) refuse(code proto.ErrCode) {
	if x := s.transaction; x != nil {
		x.request.answer(code, nil)
	}
	s.end(txn.Rejected)
}

// end is called once the client, if there is one, has been answered.
func (s *step) end(o txn.Outcome) {
	if s.transaction != nil {
		s.h.p.w.transactions.open--
	}
	s.h.after(0, func() { s.Done(o) })
}

// evaluate reads the store that has the writes in flight, so it needs no keystore.Flight.
func (s *step) evaluate() {
	p, own := s.h.p, s.h.own
	work := p.newWork()
	m := &mutation{step: s}
	var err error
	switch s.Kind {
	case txn.Load:
		work.Native(0, func() (keep bool) {
			s.Loaded, err = txn.ReadRecords(work.TransactionSlot)
			return false
		})
		if len(s.Loaded) > 1 {
			p.w.Spread.Recoveries++
		}
	case txn.Read:
		s.Result, _ = crosstag.Read(work, s.Payload)
	case txn.Prepare:
		s.Result = effectsOf(s.Payload)
		work.Native(0, func() (keep bool) { return false })
	case txn.Decide:
		replay(work, effectsOf(s.Payload), own)
		m.request, m.reply = s.transaction.request, bytes.Clone(s.transaction.Result.Reply)
		m.waiter = s.transaction.Request.Waiter
	case txn.Resolve:
		replay(work, s.Payload, own)
	}
	invariant.Assertf(err == nil && work.Err == nil, "step %d: %v, %v", s.Kind, err, work.Err)
	p.propose(m, work)
	if m.batch != nil && p.w.aim != nil {
		p.w.aim(p)
	}
}

func effectsOf(payload []byte) []byte {
	if len(payload) == 0 {
		return nil
	}
	return crosstag.Effects(payload)
}

func replay(work *redis.Work, effects []byte, own txn.Range) {
	work.Native(len(effects), func() (keep bool) {
		work.Replay(effects, func(key []byte) bool { return own.Contains(proto.RawKeyHash(key)) })
		return true
	})
}

// mutates reports whether a step needs a mutation even without effects. s may be nil.
func (s *step) mutates() bool { return s != nil && (s.Kind == txn.Resolve || len(s.Records) > 0) }

// decides reports whether a step commits effects in other partitions. s may be nil.
func (s *step) decides() bool { return s != nil && s.Kind == txn.Decide && len(s.Records) > 0 }

// complete ends the watches of the effects in a batch, and adds the records. s may be nil.
func (s *step) complete(b *engine.BatchBuilder) {
	if s == nil {
		return
	}
	if watches := s.h.p.env.Watches; watches.Active() {
		for key := range keystore.WrittenKeys(b.Bytes(), 0, b.Len()) {
			watches.Touch(key)
		}
	}
	for i, r := range s.Records {
		switch {
		case r.Content == nil:
			b.Delete(engine.TransactionKey(r.Slot))
		case i == 0 && s.Kind == txn.Prepare:
			b.PutTransaction(r.Slot, r.Content, s.Result)
		default:
			b.PutTransaction(r.Slot, r.Content, nil)
		}
	}
}

// skipsWindow reports whether a read cannot have seen a write in flight. s may be nil.
func (s *step) skipsWindow() bool {
	return s != nil && s.Kind == txn.Read &&
		!slices.ContainsFunc(s.h.p.window, func(m *mutation) bool { return len(m.keys) > 0 })
}
