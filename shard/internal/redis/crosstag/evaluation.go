package crosstag

import (
	"bytes"
	"cmp"
	"iter"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// An evaluation is tried on the loop first. If it is long, or has to pause for a record (fetch.go),
// it starts again as a coroutine.

const (
	// loopBudget limits a run on the loop, in the units of keystore.Stored.
	loopBudget = 3000

	// workerCheckInterval is the interval at which an evaluation without a worker checks its locks,
	// and thus its deadline.
	workerCheckInterval = 100 * time.Millisecond
	// maxTrials limits the trials of a script that have ended while it was fetching records.
	maxTrials = 3
)

// workPool has the Works that have completed an evaluation on a loop, which bounds their buffers.
var workPool = sync.Pool{New: func() any { return new(redis.Work) }}

// evaluation runs the commands of an attempt at the home, over the records of all participants. It
// uses only hash keys that its plan has locked, and changes no store: the shares get its writes.
type evaluation struct {
	plan
	request        *proto.RedisRequest
	mayWrite       bool
	hasWorkerLimit bool // A script needs one of Transaction.Workers to compute for long.

	env            rrdb.Env
	work           *redis.Work // work is nil before begin and after collectResults.
	cache          recordCache
	pendingEntries []entries // pendingEntries has the results that the cache still lacks.
	mayExtend      bool      // The cluster version allows further locks and guesses.
	isLong         bool      // It does not run on the loop again.

	next  func() (struct{}, bool) // next resumes the coroutine; it is nil before that starts.
	stop  func()                  // stop cancels the coroutine; it is nil unless that pauses.
	pause func(struct{}) bool     // pause returns false if the coroutine was cancelled.
	// needsWorker is set while the coroutine pauses for a worker, and not for records.
	needsWorker bool

	guesses       *guesses // guesses is nil unless the present run has guessed.
	credit, polls int      // polls counts the calls of pollScript in the present run.
	// misses counts the queries, and missBytes the size of their results. prefetchedBytes is that
	// size for the latest guesses.
	misses, missBytes, prefetchedBytes int
	needsTableLock                     bool // The next attempt must lock all partitions.

	result     Result // result is valid after collectResults.
	writeBytes int    // writeBytes is the size of all writes, from collectResults on.
}

// begin fixes the time, which must not precede that by which a participant has omitted expired
// records.
func (e *evaluation) begin(env *rrdb.Env, now int64, tracksExpiry bool) {
	e.env, e.work = *env, workPool.Get().(*redis.Work)
	e.env.Watches, e.env.KeyCache, e.env.TracksExpiry = nil, keycache.Cache{}, tracksExpiry
	e.env.PartitionVersion = -1 // the cache has the keys of all partitions
	e.mayExtend, e.credit = env.Version >= clusterversion.FurtherLocks, initialCredit
	w := e.work
	w.Env, w.Cancelled = &e.env, e.pollScript
	if now > w.Now() {
		e.env.NowEpoch, e.env.NowMillis = engine.EpochSeconds(1000*now), uint16(now%1000)
	}
	w.Store, w.ReadOnly, w.MaxRecords = &e.cache, !e.mayWrite, keystore.MaxRecords
	w.Locked = func(hashKey []byte) bool { return e.lockingShare(hashKey, false) != nil }
	e.cache.fetch = e.fetch
}

// loadPendingEntries adds the entries that have arrived to the cache, and returns their size. A
// malformed one is missed later.
func (e *evaluation) loadPendingEntries() (size int) {
	if e.cache.points == nil {
		keys := 0
		for _, s := range e.shareList {
			keys += len(s.locks)
		}
		e.cache.points = make(map[string][]byte, keys)
	}
	for _, pending := range e.pendingEntries {
		e.cache.load(pending.encoded)
		size += len(pending.encoded)
	}
	e.pendingEntries = nil
	return size
}

// runCommands runs the commands once, and reports whether the result rests on guesses.
func (e *evaluation) runCommands() (guessed bool) {
	loaded := e.loadPendingEntries()
	if e.misses > 0 {
		e.missBytes += loaded
	}
	e.cache.cost, e.polls = 0, 0
	e.work.Repeat(e.work)
	e.work.Evaluate(e.request)
	return e.endGuesses()
}

// runOnLoop reports whether the evaluation is complete or has reads for the participants.
func (e *evaluation) runOnLoop() bool {
	w := e.work
	w.Tier, w.Budget = engine.TierCache, loopBudget
	guessed := e.runCommands()
	e.isLong = w.Blocked
	if guessed || w.Blocked {
		return guessed
	}
	e.collectResults()
	e.result.Reply, e.result.Lookups = bytes.Clone(e.result.Reply), e.result.Lookups.Clone()
	w.Env, w.Store, w.Locked, w.Cancelled, w.Reply, w.ReplyRoom = nil, nil, nil, nil, nil, nil
	w.Begin(nil)
	workPool.Put(w)
	return true
}

// resume runs the coroutine until it pauses or ends.
func (e *evaluation) resume() {
	stop := e.stop
	if e.next == nil {
		e.next, stop = iter.Pull(e.run)
	}
	if _, paused := e.next(); paused {
		e.stop = stop
	} else {
		e.stop = nil
	}
}

func (e *evaluation) run(pause func(struct{}) bool) {
	e.pause, e.isLong = pause, true
	w := e.work
	w.Tier, w.Budget, w.Trial = engine.TierAll, 0, e.hasWorkerLimit
	for trials := 1; ; {
		misses := e.misses
		guessed := e.runCommands()
		switch {
		case guessed && !pause(struct{}{}):
			return
		case !guessed && !w.Blocked:
			e.collectResults()
			return
		case !w.Blocked:
		case trials < maxTrials && e.misses > misses:
			trials++
		default: // a script has used up its trial
			e.needsWorker = true
			if !pause(struct{}{}) {
				return
			}
			e.needsWorker, w.Trial = false, false
		}
	}
}

// collectResults takes the results out of the Work, and frees the records.
func (e *evaluation) collectResults() {
	w := e.work
	if w.Err != nil {
		w.Refuse("ERR a record cannot be read: " + w.Err.Error())
	} else if refusal := e.divideWrites(); refusal != "" {
		w.Refuse(refusal)
		for _, s := range e.shareList {
			s.writes = nil
		}
	}
	e.result = Result{Reply: w.Out.B, Events: w.TakeEvents(), Lookups: *w.Lookups(), LiveUntil: w.LiveUntil()}
	if access := w.TakeAccess(); access != nil {
		e.divideAccess(access)
	}
	e.work, e.cache = nil, recordCache{}
}

func (e *evaluation) divideWrites() (refusal string) {
	if e.writeBytes = e.work.Size(); e.writeBytes > redis.MaxCrossTagWriteBytes {
		return tooLargeError
	}
	divided := e.work.DivideEffects(func(raw []byte) *[]byte {
		hash, sort, _ := engine.SplitKey(raw)
		if len(hash) == 0 && !keystore.FitsEmptyKey(sort) {
			refusal = redis.EmptyKey
			return nil
		}
		s := e.lockingShare(hash, true)
		if s == nil {
			return nil
		}
		if s.writes == nil {
			s.writes = append(make([]byte, 0, e.writeBytes/len(e.shareList)), payloadMarker)
		}
		return &s.writes
	})
	if !divided {
		return cmp.Or(refusal, "ERR "+string(errUndeclaredKey))
	}
	return ""
}

// divideAccess gives each participant the reads that it must track. One with writes learns them
// with those, because their order decides which keys stay tracked.
func (e *evaluation) divideAccess(a *redis.Access) {
	notes := map[*share][]byte{}
	for _, s := range e.shareList {
		if a.TooMany || s.writes != nil {
			notes[s] = appendAccess(nil, a)
		}
	}
	for i := range a.Reads {
		if s := e.lockingShare(keystore.HashKey(a.Reads[i].Name), false); s != nil {
			if notes[s] == nil {
				notes[s] = appendAccess(nil, a)
			}
			notes[s] = appendRead(notes[s], &a.Reads[i])
		}
	}
	for s, note := range notes {
		if s.writes == nil {
			s.trackPayload = append([]byte{payloadMarker, kindTrack}, note...)
		} else {
			s.writes = append(keystore.AppendNote([]byte{payloadMarker}, note), Effects(s.writes)...)
		}
	}
}
