package crosstag

import (
	"cmp"
	"sync/atomic"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/limits/fairshare"
)

const (
	// A request locks the whole table once maxLockingAttempts have failed after further locks, so
	// that it cannot starve, or instead of more than maxFurtherLocks.
	maxLockingAttempts = 6
	maxFurtherLocks    = redis.MaxCrossTagTags
	// From so many round trips or misses on, a slow request, and not a busy server, is taken for
	// the cause of a long evaluation.
	slowRequestRounds = 64
	slowRequestMisses = minGuesses
)

const (
	errorAdvice   = "; it had no effect. Give its keys one hash tag, or use a table with redis.layout=single"
	tooLargeError = "ERR a request across hash tags may have 32 MiB and 200000 tags, read 96 MiB and write 32 MiB, " +
		"within limits.max_frame and half of limits.max_outbound for each partition" + errorAdvice
	tooSlowError   = "ERR " + string(errTooSlow)
	clockSkewError = "ERR the clock of a server is too far ahead for a request across hash tags in an archived table; it had no effect"
)

const errTooSlow keystore.LimitError = "the request has read from other partitions for more than 3 seconds and was stopped" + errorAdvice

// maxLoopBytes is the size of a request and its records up to which they are handled on the loop.
const maxLoopBytes = 48 << 10

// Host is the home of a Transaction. It is called on its event loop.
type Host interface {
	FreshEnv() *rrdb.Env
	// Now reads a monotonic clock, in nanoseconds.
	Now() int64
	After(d time.Duration, fn func())
	// Run calls work on a goroutine that is not locked to a thread, and then done on the loop. Work
	// that has one of Transaction.Workers, or that only frees memory, starts at once.
	Run(atOnce bool, work, done func())
	// Reserve sets the memory of the transaction, and returns false if there is none.
	Reserve(bytes int) bool
}

// Transaction is a txn.Transaction apart from Fail, whose implementation must call Cancel.
type Transaction struct {
	Host    Host
	Request proto.RedisRequest
	Write   bool
	// Workers limits the scripts that compute for long, for the table of Account; nil: no limit. A
	// script that waits for one occupies no goroutine of a lane.
	Workers *fairshare.Workers
	Account *fairshare.Account
	// ReplyRoom, unless nil, provides the memory of the reply. Any goroutine may call it.
	ReplyRoom rrdb.Room
	// Result is valid when the transaction is decided.
	Result Result

	attempt         *attempt
	undeclared      undeclaredLocks
	lockingAttempts int // lockingAttempts counts the attempts that have requested further locks.
	// earlierTime is how long the ended attempts have had their locks. It counts towards the time
	// limit, which a new attempt would otherwise reach only after the request's deadline.
	earlierTime time.Duration
}

// Result is the part of an evaluation that stays at the home.
type Result struct {
	Reply   []byte
	Events  []redis.Event
	Lookups keystore.Lookups
	// LiveUntil is the keystore.Stored.LiveUntil of the evaluation.
	LiveUntil int64
}

// Bytes estimates the memory of a transaction that has read nothing yet: its commands, their
// rehearsals, the locks and its state.
func (t *Transaction) Bytes() int {
	return 4*len(t.Request.Commands) + len(t.Request.Answers) + txn.LockBytes*len(t.undeclared.hashes) + 16<<10
}

// attempt is the state of one run of the protocol. It belongs to the loop, but while runsOffLoop is
// set, the loop uses only that field and worker.
type attempt struct {
	evaluation
	// isComplete is set once the result and the writes have been passed on.
	runsOffLoop, isComplete bool
	hasFurtherLocks         bool
	worker                  *fairshare.Job // worker is nil unless the attempt has or awaits one.

	beganAt      int64 // beganAt is the Host.Now value when it got the locks of Divide.
	rounds       int   // rounds counts the rounds of results that it has received.
	fetchedBytes int   // fetchedBytes is the total size of those results.
	// The remaining fields combine the headers of those results: participantMillis is their latest
	// time, in Unix milliseconds or 0, and each flag is set once any header has it.
	participantMillis int64
	watchBroken       bool
	tracksExpiry      bool
	sawCompaction     bool
}

// Cancel ends the present attempt.
func (t *Transaction) Cancel() {
	if a := t.attempt; a != nil {
		t.attempt, t.earlierTime = nil, t.readTime(a)
		t.releaseAttempt(a)
	}
}

// releaseAttempt ends an evaluation that waits for records.
func (t *Transaction) releaseAttempt(a *attempt) {
	if a.runsOffLoop {
		return
	}
	t.releaseWorker(a)
	if a.stop != nil && !plantedbug.Is(txn.KeepPausedEvaluation) {
		stop := a.stop
		a.stop = nil
		t.Host.Run(true, stop, func() {})
	}
}

func (t *Transaction) releaseWorker(a *attempt) {
	if w := a.worker; w != nil {
		a.worker = nil
		t.Workers.Release(w, t.Host.Now())
	}
}

// runOffLoop runs a part of an attempt, and continues unless that has ended meanwhile.
func (t *Transaction) runOffLoop(a *attempt, work, then func()) {
	a.runsOffLoop = true
	t.Host.Run(a.worker != nil, work, func() {
		a.runsOffLoop = false
		if t.attempt == a {
			then()
		} else {
			t.releaseAttempt(a)
		}
	})
}

// Divide implements txn.Transaction.
func (t *Transaction) Divide(l txn.Layout, done func([]txn.Part)) {
	t.Cancel()
	a := &attempt{evaluation: evaluation{request: &t.Request, mayWrite: t.Write, hasWorkerLimit: t.Workers != nil}}
	t.attempt, t.Result = a, Result{}
	undeclared := t.undeclared
	undeclared.table = undeclared.table || t.lockingAttempts >= maxLockingAttempts
	divide := func() { a.plan = newPlan(l, a.request, a.mayWrite, undeclared) }
	if len(t.Request.Commands)+8*len(undeclared.hashes) > maxLoopBytes {
		t.runOffLoop(a, divide, func() { done(a.parts()) })
		return
	}
	divide()
	done(a.parts())
}

// Evaluate implements txn.Transaction.
func (t *Transaction) Evaluate(parts []txn.Part, done func(added ...txn.Part)) {
	a := t.attempt
	if a.isComplete { // the participants have been told the tracked reads
		done()
		return
	}
	if a.rounds++; a.rounds == 1 {
		a.beganAt = t.Host.Now()
	}
	answered := a.receiveResults(parts)
	if reply := t.earlyReply(a); reply != nil {
		t.replyWithoutEffect(reply)
		done()
		return
	}
	if !answered {
		done(t.requestReads(a, parts)...)
		return
	}
	finishRound := func() {
		var added []txn.Part
		switch {
		case a.work == nil:
			t.finishEvaluation(a, parts)
		case t.isTooSlow(a): // the deadline may have passed too, which would be taken for overload
			t.replyWithoutEffect(errorReply(tooSlowError))
		default:
			added = t.requestReads(a, parts)
		}
		done(added...)
	}
	if a.work == nil {
		a.begin(t.Host.FreshEnv(), a.participantMillis, a.tracksExpiry)
		a.work.ReplyRoom = t.ReplyRoom
	}
	if !a.isLong && len(t.Request.Commands)+a.fetchedBytes <= maxLoopBytes && a.runOnLoop() {
		finishRound()
		return
	}
	t.continueOffLoop(a, finishRound)
}

// continueOffLoop continues an evaluation off the loop, until it ends or has a question.
func (t *Transaction) continueOffLoop(a *attempt, finishRound func()) {
	if a.needsWorker && a.worker == nil {
		a.worker = t.Workers.Request(t.Account, t.Host.Now())
	}
	if w := a.worker; w != nil && !w.Granted() {
		w.Wake = func() { t.continueOffLoop(a, finishRound) }
		t.Host.After(workerCheckInterval, func() {
			if w.Wake != nil {
				w.Wake = nil
				a.shareList[0].reads = fetchHeader(kindFetch, 0)
				finishRound()
			}
		})
		return
	}
	if a.readsMuch() && a.cache.overdue == nil {
		// One run can outlast the request's timeout, after which the port would repeat the request.
		overdue := new(atomic.Bool) // the timer must not keep the records in memory
		a.cache.overdue = overdue
		t.Host.After(t.readTimeLeft(a), func() { overdue.Store(true) })
	}
	t.runOffLoop(a, a.resume, func() {
		if a.needsWorker {
			t.continueOffLoop(a, finishRound)
			return
		}
		if a.stop == nil {
			t.releaseWorker(a)
		}
		finishRound()
	})
}

// receiveResults takes the results of a round, and reports whether no reads are left.
func (a *attempt) receiveResults(parts []txn.Part) (answered bool) {
	answered = true
	for i := range parts {
		s, result := a.shares[parts[i].Range], parts[i].Result
		var h resultHeader
		if len(result) >= headerLen {
			h = decodeHeader(result)
			a.pendingEntries = append(a.pendingEntries, entries{s.hashRange, result[headerLen:]})
			a.fetchedBytes, a.prefetchedBytes = a.fetchedBytes+len(result), a.prefetchedBytes+len(result)
			a.participantMillis, a.watchBroken, a.tracksExpiry = max(a.participantMillis, h.nowMillis), a.watchBroken || h.watchBroken, a.tracksExpiry || h.tracksExpiry
			a.sawCompaction = a.sawCompaction || h.sawCompaction
		}
		if s.reads != nil {
			s.reads = remainingReads(s.reads, h.answeredBytes)
		}
		switch {
		case s.reads == nil:
		case h.answeredBytes == 0:
			a.refusal = "ERR " + string(errMalformed)
		case s.reads[1] == kindPrefetch && a.prefetchedBytes > maxReadAheadBytes:
			s.reads = nil // the next run shows whether the others are needed
		case s.reads[1] == kindRehearse && s.repeatsRecords(result[headerLen:]) && a.fetchedBytes > maxReadAheadBytes && !mayHaveWatch(s.reads):
			s.reads = nil // the evaluation fetches each record only once
		default:
			answered = false
		}
	}
	return answered
}

// earlyReply returns the reply to a request that is not to be evaluated further, or nil.
func (t *Transaction) earlyReply(a *attempt) []byte {
	w := resp.Writer{V3: t.Request.V3}
	switch {
	case a.refusal != "":
		w.Error(a.refusal)
	case a.watchBroken && t.Request.Together && !plantedbug.Is(txn.IgnoreBrokenWatch):
		w.NullArray()
	case a.fetchedBytes > redis.MaxCrossTagReadBytes:
		w.Error(tooLargeError)
	case t.isTooSlow(a):
		w.Error(tooSlowError)
	case !t.Host.Reserve(t.Bytes() + 2*a.fetchedBytes):
		w.Error(redis.NoMemory)
	}
	return w.B
}

func (a *attempt) readsMuch() bool {
	return a.rounds > slowRequestRounds || a.misses > slowRequestMisses
}

func (t *Transaction) readTime(a *attempt) time.Duration {
	if a.rounds == 0 {
		return t.earlierTime
	}
	return t.earlierTime + time.Duration(t.Host.Now()-a.beganAt)
}

func (t *Transaction) readTimeLeft(a *attempt) time.Duration {
	return cmp.Or(a.env.ScriptTime, timelimit.Default().Script) - t.readTime(a)
}

func (t *Transaction) isTooSlow(a *attempt) bool {
	return a.cache.isOverdue() || a.readsMuch() && t.readTimeLeft(a) < 0
}

// replyWithoutEffect gives the transaction a reply and no effect.
func (t *Transaction) replyWithoutEffect(reply []byte) {
	t.Cancel()
	t.Result = Result{Reply: reply}
}

func errorReply(text string) []byte { return []byte("-" + text + "\r\n") }

// requestReads passes on the reads and further locks of the shares, and returns the new parts.
func (t *Transaction) requestReads(a *attempt, parts []txn.Part) (added []txn.Part) {
	request := func(part *txn.Part) {
		s := a.shares[part.Range]
		part.More, part.MoreLocks, s.furtherLocks = s.reads, s.furtherLocks, nil
		for _, l := range part.MoreLocks {
			t.undeclared.hashes = append(t.undeclared.hashes, l.Hash)
		}
	}
	for _, s := range a.shareList[len(parts):] {
		added = append(added, txn.Part{Range: s.hashRange})
		request(&added[len(added)-1])
	}
	for i := range parts {
		request(&parts[i])
	}
	if len(a.furtherHashes) > 0 && !a.hasFurtherLocks {
		a.hasFurtherLocks = true
		t.lockingAttempts++
	}
	return added
}

// isStale reports whether a complete evaluation must be repeated by another attempt.
func (t *Transaction) isStale(a *attempt) bool {
	expiredBy := func(millis int64) bool { return a.result.LiveUntil != 0 && a.result.LiveUntil <= millis }
	switch {
	case a.needsTableLock:
		return true
	case a.sawCompaction && expiredBy(t.Host.FreshEnv().Now()): // it may have seen a part of a key
		return true
	}
	// The time and the tracking of a further participant were unknown when the evaluation began.
	return a.hasFurtherLocks && (expiredBy(a.participantMillis) || a.tracksExpiry != a.env.TracksExpiry)
}

// finishEvaluation passes on the results of a complete evaluation.
func (t *Transaction) finishEvaluation(a *attempt, parts []txn.Part) {
	if t.isStale(a) {
		parts[0].Stale, t.undeclared.table = true, t.undeclared.table || a.needsTableLock
		return
	}
	if !t.Host.Reserve(t.Bytes() + len(a.result.Reply) + a.writeBytes) {
		t.replyWithoutEffect(errorReply(redis.NoMemory))
		return
	}
	t.Result, a.isComplete = a.result, true
	for i := range parts {
		s := a.shares[parts[i].Range]
		if s.writes != nil && !a.mayAdd {
			keystore.MarkAsRemoval(Effects(s.writes))
		}
		parts[i].Writes, parts[i].More = s.writes, s.trackPayload
	}
}

// Reject implements txn.Transaction.
func (t *Transaction) Reject(r *txn.Response) {
	if r.Status == txn.Skewed {
		t.replyWithoutEffect(errorReply(clockSkewError))
	} else {
		t.replyWithoutEffect(errorReply(tooLargeError))
	}
}
