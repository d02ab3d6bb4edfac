package txnsim

import (
	"cmp"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/proto"
)

// request is one transmission of an operation.
type request struct {
	op         *op
	isRetry    bool  // An earlier transmission may have taken effect, or may yet.
	deadline   int64 // The request must have its locks by this time.
	answer     func(reply)
	clientLeft *bool // It becomes true when the client stops waiting.
	epoch      int32 // This is reply.epoch as of the latest attempt at admission.
}

// serve handles a client's request as a server does.
func (p *primary) serve(q *request) {
	o, part := q.op, p.part
	q.epoch = p.epochFor(o)
	locks := p.locksFor(o)
	a := &txn.Access{Locks: locks, Read: o.plainRead, Client: o.client, Follows: o.predecessor != nil}
	if o.client == 0 && p.oneIn(2) { // a client that has had conflicts
		a.Age = time.Duration(p.upTo(20 * p.o.Latency))
	}
	if o.keysUnknown {
		a.Locks = nil
	}
	switch {
	case p.closed || !p.keyRange.Contains(locks[0].Hash): // the first key has the receipts
		q.answer(reply{outcome: refused})
	case o.seesExpiry && o.plainRead && !p.fenced:
		q.answer(reply{outcome: refused})
	case o.reservation.ID != 0, slices.ContainsFunc(locks, func(l txn.Lock) bool { return !p.keyRange.Contains(l.Hash) }):
		q.answer = expectOnce(p.run, "Fail or Decide", q.answer)
		part.Begin(&transaction{p: p, request: q, began: p.Now()}, txn.Options{
			Age: a.Age, Deadline: q.deadline, Extended: p.o.Extended, Reservation: o.reservation,
		})
	case part.Idle() || part.Admits(a):
		p.executeAdmitted(q)
	default:
		part.Wait(a, q.deadline, expectOnce(p.run, "resume", func(v txn.Verdict) {
			switch {
			case v == txn.Proceed:
				p.executeAdmitted(q)
			case v == txn.GiveUp:
				q.answer(reply{outcome: refused})
			case part.Closed():
				p.awaitingOpen = append(p.awaitingOpen, func() { p.serve(q) })
			default:
				p.serve(q)
			}
		}))
	}
}

// epochFor returns reply.epoch for an operation that is evaluated now.
func (r *run) epochFor(o *op) int32 {
	if !o.seesExpiry {
		return 0
	}
	return int32(r.Now()/r.o.ExpiryInterval) + 1
}

// locksFor returns the locks of an operation, beginning with that of its first key.
func (r *run) locksFor(o *op) (locks []txn.Lock) {
	add := func(key int32, write bool) {
		if i := slices.IndexFunc(locks, func(l txn.Lock) bool { return l.Hash == r.keyHashes[key] }); i >= 0 {
			locks[i].Write = locks[i].Write || write
		} else {
			locks = append(locks, txn.Lock{Hash: r.keyHashes[key], Write: write})
		}
	}
	for _, key := range o.reads {
		add(key, false)
	}
	for _, c := range o.changes {
		add(c.key, true)
	}
	return locks
}

// executeAdmitted executes an admitted request.
func (p *primary) executeAdmitted(q *request) {
	switch {
	case !q.op.plainRead:
		p.decide(q, nil, func() (reply, []int32) {
			seen := p.view.read(q.op.reads)
			return reply{outcome: succeeded, seen: seen}, p.plannedWrites(q.op, seen)
		}, func(txn.Outcome) {})
	case q.op.keysUnknown:
		p.answerRead(q, q.epoch, false)
	case p.o.LateReads && p.oneIn(2): // as in a server's read lane
		admitted := p.Now()
		p.afterUnpaused(p.upTo(4*p.o.Latency), func() {
			hash := p.keyHashes[q.op.reads[0]]
			p.answerRead(q, p.epochFor(q.op), !p.keyRange.Contains(hash) || p.part.OverdueSince(hash, admitted))
		})
	default:
		p.answerRead(q, p.epochFor(q.op), false)
	}
}

func (p *primary) answerRead(q *request, epoch int32, mustRefuse bool) {
	if mustRefuse || !p.Leased() {
		q.answer(reply{outcome: refused})
	} else {
		q.answer(reply{succeeded, p.g.state.read(q.op.reads), epoch})
	}
}

// decide executes writes with a receipt, unless the operation has one, and answers the client.
func (p *primary) decide(q *request, records []txn.Record, evaluate func() (reply, []int32), done func(txn.Outcome)) {
	var result reply
	var hasReceipt, logged bool
	p.submit(work{func() *mutation {
		if result, hasReceipt = p.view.receipts[q.op.id]; hasReceipt {
			return nil
		}
		var writes []int32
		result, writes = evaluate()
		if logged = len(writes)+len(records) > 0 || q.isRetry; !logged {
			return nil
		}
		return &mutation{effects: p.view.evaluateWrites(p.history, writes), records: records, op: q.op, reply: result}
	}, func(o txn.Outcome) {
		switch {
		case o == txn.Unknown:
			result = reply{outcome: unknown}
		case o != txn.Executed, !hasReceipt && !logged && !p.Leased():
			result, o = reply{outcome: refused}, txn.Rejected
		case hasReceipt:
			o = txn.Rejected
		}
		q.answer(result)
		done(o)
	}, false})
}

// transaction is the txn.Transaction of a request.
type transaction struct {
	*request
	p     *primary
	began int64
	reply reply
	// knownHashes has the further locks that earlier attempts have requested.
	knownHashes []uint64

	// Divide resets the following fields for each attempt.
	evaluated  bool
	seen       []int32
	laterReads [][]int32 // It holds the keys of each remaining round of reads.
	layout     txn.Layout
	laterLocks []txn.Lock // Each is requested with the first read of its hash.
	fixedEpoch int32      // An attempt with further locks judges expiry at its first evaluation.
}

func (t *transaction) Divide(l txn.Layout, done func([]txn.Part)) {
	var parts []txn.Part
	rounds := t.drawRounds()
	t.layout, t.laterLocks, t.fixedEpoch = l, nil, 0
	mayLockLater := t.p.o.FurtherLocks && t.op.reservation.ID == 0
	if mayLockLater && t.p.oneIn(8) {
		for _, r := range l.Ranges() {
			parts = append(parts, txn.Part{Range: r, Locks: []txn.Lock{txn.WholePartition}})
		}
	} else {
		for i, lock := range t.p.locksFor(t.op) {
			if mayLockLater && i > 0 && t.isFirstReadLater(lock.Hash, rounds) && !slices.Contains(t.knownHashes, lock.Hash) {
				t.laterLocks = append(t.laterLocks, lock)
				continue
			}
			part := t.partOf(&parts, lock.Hash)
			part.Locks = append(part.Locks, lock)
		}
	}
	for _, key := range rounds[0] {
		part := t.partOf(&parts, t.p.keyHashes[key])
		part.Reads = encode(part.Reads, key)
	}
	t.evaluated = false
	t.seen = make([]int32, len(t.op.reads))
	t.laterReads = slices.DeleteFunc(rounds[1:], func(keys []int32) bool { return len(keys) == 0 })
	t.callNowOrLater(func() { done(parts) })
}

// isFirstReadLater reports whether a hash is read, but not in the first round.
func (t *transaction) isFirstReadLater(hash uint64, rounds [][]int32) bool {
	hasHash := func(key int32) bool { return t.p.keyHashes[key] == hash }
	return slices.ContainsFunc(t.op.reads, hasHash) && !slices.ContainsFunc(rounds[0], hasHash)
}

// drawRounds returns the keys to read with the locks, and those of each further round.
func (t *transaction) drawRounds() [][]int32 {
	if t.p.o.MaxReadRounds == 0 {
		return [][]int32{t.op.reads}
	}
	rounds := make([][]int32, 1+t.p.o.MaxReadRounds)
	for _, key := range t.op.reads {
		i := t.p.rng.IntN(len(rounds))
		rounds[i] = append(rounds[i], key)
	}
	return rounds
}

func (t *transaction) Evaluate(parts []txn.Part, done func(...txn.Part)) {
	if !t.evaluated && *t.clientLeft && t.p.Now()-t.began > abandonedAfter {
		t.p.fail("abandoned", "%v has got its locks after its client has left", t.op)
	}
	if !t.evaluated && len(t.laterLocks) > 0 {
		t.fixedEpoch = t.p.epochFor(t.op)
	}
	t.evaluated = true
	seen := t.seen
	for _, part := range parts {
		for _, v := range decode(part.Result) {
			seen[slices.Index(t.op.reads, t.p.versions[v].key)] = v
		}
	}
	if len(t.laterReads) > 0 {
		all := slices.Clone(parts)
		for _, key := range t.laterReads[0] {
			t.readMore(&all, key)
		}
		copy(parts, all)
		t.laterReads = t.laterReads[1:]
		t.p.counts.FurtherReads++
		t.callNowOrLater(func() { done(all[len(parts):]...) })
		return
	}
	for w := range slices.Chunk(t.p.plannedWrites(t.op, seen), 3) {
		part := t.partOf(&parts, t.p.keyHashes[t.op.changes[w[1]].key])
		part.Writes = encode(part.Writes, w...)
	}
	t.reply = reply{succeeded, seen, cmp.Or(t.fixedEpoch, t.p.epochFor(t.op))}
	t.callNowOrLater(func() { done() })
}

// readMore adds a key to the next round, with its lock if the attempt lacks that.
func (t *transaction) readMore(parts *[]txn.Part, key int32) {
	hash := t.p.keyHashes[key]
	part := t.partOf(parts, hash)
	part.More = encode(part.More, key)
	i := slices.IndexFunc(t.laterLocks, func(l txn.Lock) bool { return l.Hash == hash })
	if i >= 0 {
		part.MoreLocks, t.knownHashes = append(part.MoreLocks, t.laterLocks[i]), append(t.knownHashes, hash)
		t.laterLocks = slices.Delete(t.laterLocks, i, i+1)
		t.p.counts.FurtherLocks++
	}
}

func (t *transaction) Reject(*txn.Response) { t.reply = reply{outcome: failed} }

// abandonedAfter is the wait after which a transaction must end with its client.
const abandonedAfter = 200 * millisecond

func (t *transaction) Lifetime() (left time.Duration, limited bool) {
	return time.Duration(int64(t.reply.epoch)*t.p.o.ExpiryInterval - t.p.Now()), t.op.seesExpiry
}

func (t *transaction) Abandoned() bool { return *t.clientLeft }

func (t *transaction) Fail(proto.ErrCode) { t.answer(reply{outcome: refused}) }

// partOf returns the part of a hash, and adds it if it is new.
func (t *transaction) partOf(parts *[]txn.Part, hash uint64) *txn.Part {
	own := t.layout.RangeOf(hash)
	i := slices.IndexFunc(*parts, func(part txn.Part) bool { return part.Range == own })
	if i < 0 {
		i, *parts = len(*parts), append(*parts, txn.Part{Range: own})
	}
	return &(*parts)[i]
}

// callNowOrLater calls done now, or later as after the work of another goroutine.
func (t *transaction) callNowOrLater(done func()) {
	switch p := t.p; {
	case p.injectFault(p.o.StepFaultRate):
		p.afterUnpaused(p.upTo(500*millisecond), done)
	case p.oneIn(4):
		p.afterUnpaused(p.upTo(p.o.Latency), done)
	default:
		done()
	}
}
