package transactions

import (
	"iter"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/transaction"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// nativeTransaction is the transaction of a native client. Within one partition it runs as a
// localTransaction, and across partitions or with a reservation as a txn.Transaction.
type nativeTransaction struct {
	baseTransaction
	ops    txnwire.Request
	access txn.Access

	layout  txn.Layout         // layout is that of the current attempt.
	reads   *transaction.Reads // reads is set by Divide, and nil after a complete evaluation.
	reply   []byte             // reply is the encoded result of the latest evaluation or rejection.
	outcome txnwire.Outcome

	// liveUntil is the earliest expiry of the records that it has read, in Unix milliseconds, or 0.
	liveUntil int64
	readBytes int // readBytes is the part of reservedBytes for the records and a small reply.
}

// A transaction takes about this memory: its arguments, the parts and the writes, and its state.
const (
	argumentCopies  = 3
	requestOverhead = 2 << 10
)

// maxResultBytes is the limit on the values that a transaction reads, with the framing of its
// records.
const maxResultBytes = txnwire.MaxBytes + 24*txnwire.MaxOps

// Take starts a transaction that was admitted.
func (t *Primary) Take(d session.Dest, req *proto.Request) {
	s, code := t.shard, req.Code
	if code == proto.CodeRedisWrite || code == proto.CodeRedisRead {
		t.takeRedis(d, req)
		return
	}
	x := &nativeTransaction{baseTransaction: t.newBaseTransaction(d, req)}
	if !x.Reserve(argumentCopies*len(req.Args) + requestOverhead) {
		x.Fail(proto.ErrBusy)
		return
	}
	err := x.ops.DecodeArgs(largebuf.Keep(req.Args))
	t.runBySize(len(req.Args), func() {
		if err == nil {
			err = transaction.Validate(&x.ops, code, s.MaxWrite)
		}
		if err == nil {
			x.access = txn.Access{Locks: locksOf(&x.ops), Client: x.id.Client, Follows: x.id.After != 0, Age: x.ops.Age}
		}
	}, func() {
		if err != nil {
			x.Fail(proto.ErrInvalidData)
		} else {
			x.start(txn.AskAgain)
		}
	})
}

// locksOf returns the locks of both branches.
func locksOf(r *txnwire.Request) []txn.Lock {
	locks := make([]txn.Lock, 0, 8)
	var op txnwire.Op
	for _, list := range r.Lists() {
		for list.Next(&op) {
			locks = append(locks, txn.Lock{Hash: proto.RawKeyHash(op.Key), Write: op.Kind.Writes()})
		}
	}
	return txn.Distinct(locks)
}

// start begins the transaction, or continues it after a wait.
func (x *nativeTransaction) start(v txn.Verdict) {
	t, before := x.primary, x.primary.state
	if !x.mayStart(v, proto.RawKeyHash(x.ops.HomeKey()), &x.access, x.start) {
		return
	}
	state := t.state
	own := state.Range()
	local := !slices.ContainsFunc(x.access.Locks, func(l txn.Lock) bool { return !own.Contains(l.Hash) })
	refusal := t.replica.WriteRefusal(x.ops.Then.OnlyRemoves() && x.ops.Else.OnlyRemoves())
	switch {
	case !local, x.ops.Reservation != 0: // only a coordinator has locks to reserve
		x.begin(x, x.options())
	case (v != txn.Proceed || state != before) && !state.Admits(&x.access):
		state.Wait(&x.access, x.call.Until, x.start)
	case x.call.To.Code.IsWrite() && refusal != proto.ErrOK:
		x.Fail(refusal)
	default:
		t.replica.Writer().Submit(&x.call, &x.id, (*localTransaction)(x), true)
	}
}

func (x *nativeTransaction) options() txn.Options {
	o := txn.Options{Age: x.ops.Age, Deadline: x.call.Until, MaxResults: maxResultBytes, Reservation: txn.Reservation{ID: x.ops.Reservation}}
	if x.call.To.Code.IsWrite() { // a client that may only read must not keep writers waiting
		o.Reservation.Hold = x.ops.Hold
	}
	return o
}

// Lifetime implements txn.Transaction.
func (x *nativeTransaction) Lifetime() (time.Duration, bool) { return x.lifetime(x.liveUntil) }

// Abandoned implements txn.Transaction. A native client keeps its connection after a timeout.
func (x *nativeTransaction) Abandoned() bool {
	return x.call.Expired(x.primary.shard.Loop.Recent()) || x.baseTransaction.Abandoned()
}

// end implements clientTransaction.
func (x *nativeTransaction) end(evaluated bool) {
	if evaluated && x.outcome == txnwire.Else {
		x.primary.stats.conditionsFailed++
	}
	x.release()
}

// fillResult implements clientTransaction.
func (x *nativeTransaction) fillResult(r *writepath.TaskResult) { r.Reply = x.reply }

func (x *nativeTransaction) setReply(r txnwire.Reply) {
	x.reply, x.outcome = r.Append(make([]byte, 0, 8+len(r.Key)+len(r.Results))), r.Outcome
}

// limitReply fails an evaluation whose reply could not be sent.
func (s *Shard) limitReply(reply txnwire.Reply, writes txnwire.Ops) (txnwire.Reply, txnwire.Ops) {
	if !s.fitsConnection(len(reply.Results)) {
		return txnwire.Reply{Outcome: txnwire.MessageTooLarge}, nil
	}
	return reply, writes
}

// Evaluate implements writepath.Task.
func (x *localTransaction) Evaluate(work *redis.Work, copies *keystore.RawCopies) writepath.TaskResult {
	stored := transaction.Stored{Tx: &work.Tx, Copies: copies, Room: work.NativeRoom()}
	x.room.work = work
	reply := txnwire.Reply{Outcome: txnwire.ReadsTooLarge} // if a read exceeds a limit
	work.Native(x.ops.Size(), func() (keep bool) {
		result, writes := x.primary.shard.limitReply(transaction.Run(&x.ops, work.Env.NowEpoch, stored.Read, &x.room))
		if stored.NoRoom {
			return false
		}
		reply.Outcome = txnwire.RedisConflict
		if reply.Key, keep = stored.Write(writes); keep && !work.Stopped() {
			reply = result
		}
		return keep
	})
	(*nativeTransaction)(x).setReply(reply)
	r := writepath.TaskResult{Reply: x.reply, NoRoom: stored.NoRoom}
	x.room.fillResult(&r)
	return r
}

// localTransaction is a transaction within one partition.
type localTransaction nativeTransaction

// Hashes implements writepath.Scoped.
func (x *localTransaction) Hashes() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, l := range x.access.Locks {
			if !yield(l.Hash) {
				return
			}
		}
	}
}

// AppendRecords implements writepath.Task.
func (x *localTransaction) AppendRecords(*engine.BatchBuilder) {}

// End implements writepath.Task.
func (x *localTransaction) End(code proto.ErrCode) { (*nativeTransaction)(x).end(code == proto.ErrOK) }

// partIndex finds the parts of a transaction by hash.
type partIndex struct {
	layout  txn.Layout
	parts   []txn.Part
	byRange map[txn.Range]int // nil while there are few
}

const maxUnindexedParts = 8

// partOf returns the part of a hash, which is valid until the next call.
func (p *partIndex) partOf(hash uint64) *txn.Part {
	r := p.layout.RangeOf(hash)
	if p.byRange == nil && len(p.parts) > maxUnindexedParts {
		p.byRange = map[txn.Range]int{}
		for i := range p.parts {
			p.byRange[p.parts[i].Range] = i
		}
	}
	i, found := p.byRange[r]
	for j := 0; p.byRange == nil && !found && j < len(p.parts); j++ {
		i, found = j, p.parts[j].Range == r
	}
	if !found {
		i, p.parts = len(p.parts), append(p.parts, txn.Part{Range: r})
		if p.byRange != nil {
			p.byRange[r] = i
		}
	}
	return &p.parts[i]
}

// Divide implements txn.Transaction.
func (x *nativeTransaction) Divide(l txn.Layout, done func([]txn.Part)) {
	index, reads := partIndex{layout: l, parts: make([]txn.Part, 0, 2)}, new(transaction.Reads)
	x.reads, x.layout = reads, l
	x.primary.runBySize(x.ops.Size(), func() {
		for _, lock := range x.access.Locks {
			part := index.partOf(lock.Hash)
			part.Locks = append(part.Locks, lock)
		}
		reads.List(&x.ops, func(get txnwire.Op) {
			part := index.partOf(proto.RawKeyHash(get.Key))
			part.Reads = txnwire.Ops(part.Reads).Append(&get)
		})
	}, func() { done(index.parts) })
}

// Evaluate implements txn.Transaction.
func (x *nativeTransaction) Evaluate(parts []txn.Part, done func(...txn.Part)) {
	index, reads, now := partIndex{layout: x.layout, parts: parts}, x.reads, x.primary.replica.Time()
	bytes := 0
	for i := range parts {
		bytes += len(parts[i].Result)
	}
	if more := bytes - x.readBytes; more > 0 { // the attempt's reservation ends with the evaluation
		x.primary.memory.Force(more)
		x.reservedBytes, x.readBytes = x.reservedBytes+more, bytes
	}
	x.primary.runBySize(x.ops.Size()+bytes, func() {
		// The partitions were read at different times, so a record may have expired since.
		if x.liveUntil = setReads(reads, parts); x.liveUntil != 0 && x.liveUntil <= now.UnixMilli() {
			for i := range parts {
				parts[i].More = parts[i].Reads
			}
			return
		}
		reply, writes := x.primary.shard.limitReply(reads.Evaluate(&x.ops, engine.EpochSeconds(now.UnixMicro()), &x.room))
		x.setReply(reply)
		x.reads = nil
		for op := (txnwire.Op{}); writes.Next(&op); {
			part := index.partOf(proto.RawKeyHash(op.Key))
			part.Writes = txnwire.Ops(part.Writes).Append(&op)
		}
	}, func() { done() })
}

// setReads takes the records of all parts, and returns the earliest of their Records.LiveUntil.
func setReads(reads *transaction.Reads, parts []txn.Part) (liveUntil int64) {
	var op txnwire.Op
	var record txnwire.Record
	for i := range parts {
		gets, records := txnwire.Ops(parts[i].Reads), txnwire.Records(parts[i].Result)
		for gets.Next(&op) && records.Next(&record) {
			reads.Set(op.Key, record)
		}
		if at := records.LiveUntil(); at != 0 && (liveUntil == 0 || at < liveUntil) {
			liveUntil = at
		}
	}
	return liveUntil
}

// Reject implements txn.Transaction.
func (x *nativeTransaction) Reject(r *txn.Response) {
	outcome := txnwire.ReadsTooLarge
	if r.Status == txn.Skewed {
		outcome = txnwire.ClockSkew
	}
	x.setReply(txnwire.Reply{Outcome: outcome})
	if r.Status == txn.Failed {
		x.reply = r.Result
	}
}
