package crosstag

import (
	"bytes"
	"cmp"
	"errors"
	"iter"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/varint"
)

// An evaluation is tried on the loop first. If it misses a record or is long, it starts again as a
// coroutine, which pauses at each miss. Starting again at each miss would take quadratic time.

const (
	// loopBudget limits an evaluation on the loop, in the units of keystore.Stored.
	loopBudget = 3000

	// A miss costs as much as reading some hundred records. From the second one on, each therefore
	// fetches the following records of its key too, until maxReadAheadBytes have been fetched.
	readAheadRows     = 256
	readAheadBytes    = 64 << 10
	maxReadAheadBytes = 16 << 20

	// workerCheckInterval is the interval at which an evaluation without a worker checks its locks,
	// and thus its deadline.
	workerCheckInterval = 100 * time.Millisecond
	// maxTrials limits the trials of a script that have ended while it was fetching records.
	maxTrials = 3
)

const errUndeclaredKey keystore.LimitError = "the command has used a key that it does not declare; it had no effect"

// workPool has the Works that have completed an evaluation on a loop, which bounds their buffers.
var workPool = sync.Pool{New: func() any { return new(redis.Work) }}

var errCancelled = errors.New("the attempt has ended")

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
	pendingEntries [][]byte // pendingEntries has the received entries that the cache still lacks.

	next  func() (struct{}, bool) // next resumes the coroutine; it is nil before that starts.
	stop  func()                  // stop cancels the coroutine; it is nil unless that pauses.
	pause func(struct{}) bool     // pause returns false if the coroutine was cancelled.
	// needsWorker is set while the coroutine pauses for a worker, and not for records.
	needsWorker bool
	// fetchShare is the participant to which the home sends fetchPayload during the current pause.
	fetchShare        *share
	fetchPayload      []byte
	misses, missBytes int // They count the pauses for records, and the bytes that those fetched.

	result     Result // result is valid after collectResults.
	writeBytes int    // writeBytes is the size of all writes, from collectResults on.
}

// begin fixes the time, which must not precede that by which a participant has omitted expired
// records.
func (e *evaluation) begin(env *rrdb.Env, now int64, tracksExpiry bool) {
	e.env, e.work = *env, workPool.Get().(*redis.Work)
	e.env.Watches, e.env.KeyCache, e.env.TracksExpiry = nil, keycache.Cache{}, tracksExpiry
	w := e.work
	w.Env = &e.env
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
	for _, entries := range e.pendingEntries {
		e.cache.load(entries)
		size += len(entries)
	}
	e.pendingEntries = nil
	return size
}

// runOnLoop reports whether the evaluation is complete.
func (e *evaluation) runOnLoop() bool {
	e.loadPendingEntries()
	w := e.work
	w.Tier, w.Budget = engine.TierCache, loopBudget
	w.Evaluate(e.request)
	if w.Blocked {
		return false
	}
	e.collectResults()
	e.result.Reply, e.result.Lookups = bytes.Clone(e.result.Reply), e.result.Lookups.Clone()
	w.Env, w.Store, w.Locked, w.Reply, w.ReplyRoom = nil, nil, nil, nil, nil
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
	e.pause = pause
	e.loadPendingEntries()
	w := e.work
	w.Tier, w.Budget, w.Trial = engine.TierAll, 0, e.hasWorkerLimit
	for range maxTrials {
		misses := e.misses
		w.Repeat(w)
		w.Evaluate(e.request)
		if !w.Blocked || e.misses == misses {
			break
		}
	}
	if w.Blocked { // a script has used up its trial
		e.needsWorker = true
		if !pause(struct{}{}) {
			return
		}
		e.needsWorker = false
		w.Repeat(w)
		w.Trial = false
		w.Evaluate(e.request)
	}
	e.collectResults()
}

// awaitFetch pauses until a participant has answered some queries. It returns false if the attempt
// has ended instead.
func (e *evaluation) awaitFetch(s *share, queries ...query) bool {
	e.setFetchRequest(s, queries...)
	return e.pause(struct{}{})
}

func (e *evaluation) setFetchRequest(s *share, queries ...query) {
	e.fetchShare, e.fetchPayload = s, varint.Append([]byte{payloadMarker, kindFetch}, uint64(e.env.ConfirmedNow()))
	for i := range queries {
		e.fetchPayload = queries[i].append(e.fetchPayload)
	}
}

// fetch is recordCache.fetch.
func (e *evaluation) fetch(q query) (engine.Outcome, error) {
	if e.work.OnLoop() {
		return engine.WouldBlock, nil
	}
	s := e.lockingShare(hashKeyOf(q.lower), false)
	if s == nil {
		return engine.Failed, errUndeclaredKey
	}
	queries := []query{q}
	if e.misses++; e.misses > 1 && e.missBytes < maxReadAheadBytes {
		if prefix := keystore.KeyPrefix(q.lower); q.rowLimit == 0 && prefix != nil {
			queries = append(queries, query{lower: q.lower, upper: engine.AppendNext(nil, prefix), rowLimit: readAheadRows, byteLimit: readAheadBytes})
		} else if q.rowLimit > 0 && q.rowLimit < readAheadRows {
			queries[0].rowLimit, queries[0].byteLimit = readAheadRows, readAheadBytes
		}
	}
	if !e.awaitFetch(s, queries...) {
		return engine.Failed, errCancelled
	}
	e.missBytes += e.loadPendingEntries()
	return engine.Found, nil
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
	if e.writeBytes = e.work.Size(); e.writeBytes > maxWriteBytes {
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
