package transactions

import (
	"errors"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/transaction"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/redis/crosstag"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// splitRetryInterval is how often a step that a split holds back is tried again.
const splitRetryInterval = 3 * time.Millisecond

// step is a txn.Step as a writepath.Task. The write path may evaluate it more than once.
type step struct {
	*txn.Step
	host           *host
	owner          clientTransaction // owner is the transaction of a Decide, and otherwise nil.
	afterTimestamp int64             // Its mutation must have a later timestamp.
	isInvalid      bool              // The last evaluation has failed; Result says why.
	noRoom         bool              // It has got no memory for the records that it reads.
	endCode        proto.ErrCode     // End stores its argument here for finish.
}

// Execute implements txn.Host.
func (h *host) Execute(s *txn.Step) {
	next := &step{Step: s, host: h}
	next.owner, _ = s.Transaction.(clientTransaction)
	if len(h.heldSteps) == 0 && !h.replica.HoldsWrites() {
		next.submit()
	} else if h.heldSteps = append(h.heldSteps, next); len(h.heldSteps) == 1 {
		h.After(splitRetryInterval, h.submitHeldSteps)
	}
}

func (t *Primary) submitHeldSteps() {
	if !t.hasEnded && t.replica.Writable() && t.replica.HoldsWrites() {
		t.shard.Loop.After(splitRetryInterval, t.submitHeldSteps)
		return
	}
	held := t.heldSteps
	t.heldSteps = nil
	for _, s := range held {
		s.submit()
	}
}

// submit passes a step to the write path. Only new effects can be refused: an intent must end even
// if the table is blocked or the disk is short of space.
func (s *step) submit() {
	h := s.host
	code := proto.ErrOK
	if h.isOutdated() {
		code = proto.ErrInvalidState
		h.shard.schedule(func() { h.Refresh() })
	} else if s.Kind == txn.Prepare || s.Kind == txn.Decide && len(s.Payload)+len(s.Records) > 0 {
		code = h.replica.WriteRefusal(s.onlyRemoves())
		s.Err = code
	}
	s.afterTimestamp, s.Degraded = h.observedTimestamp, s.Unblocks && h.replica.LacksMembers() && !plantedbug.Is(txn.IntentsNeedMembers)
	call := session.Call{Dest: session.Dest{Shard: h.shard.Replies.Shard, At: h.Now()}, To: proto.ReplyTo{Code: proto.CodeTransactionStep}}
	var id proto.WriteID
	if x := s.owner; x != nil {
		call, id = x.base().call, x.base().id
		if code != proto.ErrOK {
			h.shard.Replies.Fail(&call, code)
		}
	}
	if code != proto.ErrOK {
		s.End(code)
		return
	}
	if s.Kind == txn.Prepare && len(h.batchWatches) > 0 {
		h.invalidateBatchWatches(s.Payload)
	}
	h.replica.Writer().Submit(&call, &id, s, false)
}

// onlyRemoves reports whether the writes of a Prepare or Decide add no data.
func (s *step) onlyRemoves() bool {
	if crosstag.Owns(s.Payload) {
		return keystore.MarkedAsRemoval(crosstag.Effects(s.Payload))
	}
	return txnwire.Ops(s.Payload).OnlyRemoves()
}

// Evaluate implements writepath.Task.
func (s *step) Evaluate(work *redis.Work, copies *keystore.RawCopies) (r writepath.TaskResult) {
	if s.Kind != txn.Resolve && crosstag.Owns(s.Payload) {
		r.Access = s.evaluateRedis(work)
	} else {
		s.evaluateNative(work, copies)
	}
	if s.noRoom {
		return writepath.TaskResult{NoRoom: true}
	}
	if s.isInvalid {
		if s.owner != nil {
			r.Reply = s.Result
		}
		return r
	}
	if r.Mutates, r.After = s.Kind == txn.Resolve, s.afterTimestamp; r.Mutates {
		r.Access, r.Recovery = crosstag.AccessOf(s.Payload), s.Degraded
	}
	const recordOverhead = 64
	for _, record := range s.Records {
		r.Records += recordOverhead + len(record.Content)
	}
	if s.Kind == txn.Prepare {
		r.Records += len(s.Result)
	}
	if s.owner != nil {
		s.owner.fillResult(&r)
		s.owner.base().room.fillResult(&r)
	}
	return r
}

// evaluateRedis executes a payload of package crosstag, whose writes are effects already.
func (s *step) evaluateRedis(work *redis.Work) (access *redis.Access) {
	if s.Kind == txn.Read {
		if s.Result, access = crosstag.Read(work, s.Payload); !s.host.shard.fitsConnection(len(s.Result)) {
			s.Result = nil
		}
		s.isInvalid = s.Result == nil
		return access
	}
	effects := crosstag.Effects(s.Payload)
	work.Native(len(effects), func() (keep bool) {
		if s.Kind == txn.Prepare {
			s.Result = effects
			return false
		}
		work.Replay(effects, func([]byte) bool { return true })
		access = crosstag.AccessOf(effects)
		return true
	})
	return access
}

func (s *step) evaluateNative(work *redis.Work, copies *keystore.RawCopies) {
	stored := transaction.Stored{Tx: &work.Tx, Copies: copies, Room: work.NativeRoom()}
	failure := txnwire.Reply{Outcome: txnwire.RedisConflict}
	if s.Kind == txn.Read {
		failure.Outcome = txnwire.ReadsTooLarge
	}
	ok := true
	limited := work.Native(len(s.Payload), func() (keep bool) {
		var err error
		switch s.Kind {
		case txn.Load:
			if s.Loaded, err = txn.ReadRecords(work.TransactionSlot); err != nil {
				work.Stop(errors.Join(engine.ErrCorruption, err))
			}
		case txn.Read:
			if s.Result, ok = stored.ReadAll(s.Payload); !s.host.shard.fitsConnection(len(s.Result)) {
				failure.Outcome, ok = txnwire.MessageTooLarge, false
			}
		case txn.Prepare:
			failure.Key, ok = stored.Write(s.Payload)
			s.Result = work.Effects()
		case txn.Decide:
			failure.Key, ok = stored.Write(s.Payload)
		case txn.Resolve:
			work.Replay(s.Payload, func(key []byte) bool { return s.host.hashRange.Contains(proto.RawKeyHash(key)) })
		}
		return ok && s.Kind != txn.Prepare
	})
	s.noRoom = stored.NoRoom
	if s.isInvalid = limited || !ok; s.isInvalid {
		s.Result = failure.Append(nil)
	}
}

// AppendRecords implements writepath.Task.
func (s *step) AppendRecords(b *engine.BatchBuilder) {
	if s.isInvalid {
		return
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

// End implements writepath.Task.
func (s *step) End(code proto.ErrCode) {
	s.endCode = code
	if code == proto.ErrOK && s.mustAwaitEvents() {
		s.host.shard.schedule(func() { s.host.replica.AfterEvents(func() { s.host.shard.schedule(s.finish) }) })
	} else {
		s.host.shard.schedule(s.finish)
	}
}

// mustAwaitEvents reports whether the next notifications of its keys come from another partition.
// The home publishes those of the transaction, so that they keep their order. They must follow the
// earlier ones of each participant, and precede the later ones.
func (s *step) mustAwaitEvents() bool {
	x, _ := s.owner.(*redisTransaction)
	handsOver := s.Kind == txn.Prepare && crosstag.Owns(s.Payload) || x != nil && len(x.Result.Events) > 0 && len(s.Records) > 0
	return handsOver && s.host.replica.FreshEnv().RedisEvents != 0
}

func (s *step) finish() {
	h := s.host
	if x := s.owner; x != nil {
		x.end(s.endCode == proto.ErrOK && !s.isInvalid)
	}
	switch {
	case s.endCode == proto.ErrTimeout:
		s.Done(txn.Unknown)
	case s.endCode != proto.ErrOK:
		if s.endCode != proto.ErrInvalidState { // the next primary may succeed
			s.Err = s.endCode
		}
		s.Done(txn.Rejected)
	case s.isInvalid:
		s.Done(txn.Invalid)
	default:
		if s.Kind == txn.Read && crosstag.Owns(s.Payload) {
			crosstag.NoteCompaction(s.Payload, s.Result, h.replica.DroppedExpiry())
		}
		s.Done(txn.Executed)
		if s.Kind == txn.Load && !h.hasEnded && h.Primary.state.Unused() {
			h.hasEnded = true
			h.replica.DropTransactions()
		}
	}
}
