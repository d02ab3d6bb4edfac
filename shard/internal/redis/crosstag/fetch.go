package crosstag

import (
	"errors"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/varint"
)

// A run of the commands that misses a record either pauses until its participant has sent it, or
// guesses: it goes on as if the record were absent, only to collect its further misses. Those are
// fetched in one round trip, and the commands run again. A loop over many keys or members thus
// takes two runs. A script that finds each key in the previous one gains nothing by that, so every
// miss earns credit, and a run guesses only if the credit pays for its repetition.

// The credit is in the units of recordCache.cost, which do not depend on a clock.
const (
	initialCredit  = 100_000
	creditPerPause = 200
	creditPerGuess = 25
	restartCost    = 1000
	// An evaluation off the loop pauses for its first misses, since most have no others.
	missesBeforeGuess = 3
	// scriptPollCost is the work of a script between two calls of redis.Work.Cancelled.
	scriptPollCost = 2000
	// maxIdleCost ends a guessing run that works without a new miss, because it may never end.
	maxIdleCost = 3 * scriptPollCost
	// One with endless misses ends at guessGrowth times those of the earlier runs, but at least
	// minGuesses. maxGuesses and maxGuessBytes, for their keys, keep a round trip short.
	minGuesses    = 4096
	maxGuesses    = 1 << 16
	guessGrowth   = 8
	maxGuessBytes = 8 << 20
)

const (
	// A miss costs as much as reading some hundred records. The first one of a key, and all pauses
	// but the first, therefore fetch the following records too, up to maxReadAheadBytes in all.
	readAheadRows     = 256
	readAheadBytes    = 64 << 10
	maxReadAheadBytes = 16 << 20
	// minTableRows is the least number of rows that a partition returns for a range of the table.
	minTableRows = 32
)

const (
	errUndeclaredKey keystore.LimitError = "the command has used a key that it does not declare; it had no effect"
	errReservedKey   keystore.LimitError = "this key or hash tag is reserved"
)

var (
	errCancelled = errors.New("the attempt has ended")
	errRestart   = errors.New("the commands must run again")
)

// guesses is the state of a run that has assumed a record to be absent.
type guesses struct {
	records   map[string]bool // records has the raw keys of those.
	keys      map[string]bool // keys has the prefixes of the keys of which nothing is known.
	bytes     int             // bytes is the total size of records.
	cost      int             // cost is the runCost at the latest new miss.
	maxMisses int             // The run ends when evaluation.misses exceeds it.
}

// fetch is recordCache.fetch.
func (e *evaluation) fetch(q query) (engine.Outcome, error) {
	if q.crossesHashKeys() {
		return e.fetchFromAll(q)
	}
	mayGuess := e.mayGuess(&q)
	if !mayGuess && e.work.OnLoop() {
		return engine.WouldBlock, nil
	}
	s, err := e.shareForMiss(hashKeyOf(q.lower))
	if err != nil {
		return engine.Failed, err
	}
	if mayGuess {
		return e.guess(s, q)
	}
	e.misses++
	e.credit += creditPerPause
	readsAhead := e.missBytes < maxReadAheadBytes
	if readsAhead && e.misses > 1 && q.rowLimit > 0 && q.rowLimit < readAheadRows {
		q.rowLimit, q.byteLimit = readAheadRows, readAheadBytes
	}
	s.reads = q.append(fetchHeader(kindFetch, e.env.ConfirmedNow()))
	prefix := keystore.KeyPrefix(q.lower)
	if readsAhead && q.rowLimit == 0 && e.isUnknown(prefix) {
		s.reads = recordsAfter(prefix, prefix).append(s.reads)
	} else if readsAhead && q.rowLimit == 0 && prefix != nil && e.misses > 1 {
		s.reads = recordsAfter(q.lower, prefix).append(s.reads)
	}
	if !e.pause(struct{}{}) {
		return engine.Failed, errCancelled
	}
	e.missBytes += e.loadPendingEntries()
	return engine.Found, nil
}

func (e *evaluation) mayGuess(q *query) bool {
	switch {
	case e.guesses == nil:
		return q.rowLimit == 0 && e.mayExtend && e.credit >= e.runCost() && (e.work.OnLoop() || e.misses >= missesBeforeGuess)
	case q.rowLimit > 0 && e.locksTable: // a listing would otherwise start again after each range
		return e.guesses.keys[string(keystore.KeyPrefix(q.lower))]
	}
	return true
}

// recordsAfter returns the query for the next records of the key with a prefix.
func recordsAfter(raw, prefix []byte) *query {
	return &query{lower: successor(raw), upper: engine.AppendNext(nil, prefix), rowLimit: readAheadRows, byteLimit: readAheadBytes}
}

// isUnknown reports whether nothing has been fetched of the key with a prefix, which may be nil.
func (e *evaluation) isUnknown(prefix []byte) bool {
	if prefix == nil {
		return false
	}
	head := append(prefix[:len(prefix):len(prefix)], keystore.HeadSuffix...)
	_, known := e.cache.get(head)
	return !known && spanAt(e.cache.tableSpans, &query{lower: head}) == nil
}

// shareForMiss returns the share of a hash key, whose next request takes the lock if that is new.
func (e *evaluation) shareForMiss(hashKey []byte) (*share, error) {
	s := e.lockingShare(hashKey, false)
	switch {
	case engine.IsTransactionHashKey(hashKey):
		return nil, errReservedKey
	case s != nil:
		return s, nil
	case !e.mayExtend:
		return nil, errUndeclaredKey
	case len(e.furtherHashes) >= maxFurtherLocks:
		return nil, e.requestTableLock()
	}
	return e.addFurtherLock(hashKey), nil
}

// requestTableLock returns the error that ends a run which needs the lock of every partition.
func (e *evaluation) requestTableLock() error {
	if !e.mayExtend {
		return errUndeclaredKey
	}
	e.needsTableLock = e.guesses == nil // otherwise the run may be on a wrong path
	return errRestart
}

// runCost is the work of the present run so far, with that of beginning another.
func (e *evaluation) runCost() int {
	const requestBytesPerUnit = 256
	return restartCost + len(e.request.Commands)/requestBytesPerUnit + e.cache.cost + scriptPollCost*e.polls
}

// pollScript is redis.Work.Cancelled.
func (e *evaluation) pollScript() (stop bool) {
	e.polls++
	return e.guesses != nil && e.runCost()-e.guesses.cost > maxIdleCost
}

// guess collects a query, and returns NotFound if the run can go on without the answer. It cannot
// for a range of a key that exists, which would contradict the key's head.
func (e *evaluation) guess(s *share, q query) (engine.Outcome, error) {
	if e.guesses == nil {
		limit := min(max(minGuesses, guessGrowth*e.misses), e.misses+maxGuesses)
		e.guesses = &guesses{records: map[string]bool{}, keys: map[string]bool{}, maxMisses: limit}
	}
	g, prefix, isRange := e.guesses, keystore.KeyPrefix(q.lower), q.rowLimit > 0
	e.work.Guesses++
	if isRange && g.keys[string(prefix)] || !isRange && g.records[string(q.lower)] {
		return engine.NotFound, nil
	}
	e.misses++
	e.credit += creditPerGuess
	if s.guesses == nil {
		limit := min(maxReadAheadBytes/int(s.hashRange.Count), maxRoundBytes)
		s.guesses = varint.Append(fetchHeader(kindPrefetch, e.env.ConfirmedNow()), uint64(limit))
	}
	s.guesses = q.append(s.guesses)
	g.bytes, g.cost = g.bytes+len(q.lower), e.runCost()
	if isRange || g.bytes > maxGuessBytes || e.misses > g.maxMisses {
		return engine.Failed, errRestart
	}
	g.records[string(q.lower)] = true
	if !g.keys[string(prefix)] && e.isUnknown(prefix) {
		g.keys[string(prefix)] = true
		if e.missBytes < maxReadAheadBytes {
			s.guesses = recordsAfter(prefix, prefix).append(s.guesses)
		}
	}
	return engine.NotFound, nil
}

// endGuesses reports whether the run that has ended has guessed, and makes its misses the next
// reads.
func (e *evaluation) endGuesses() bool {
	if e.guesses == nil {
		return false
	}
	e.credit -= e.runCost()
	e.guesses, e.prefetchedBytes = nil, 0
	for _, s := range e.shareList {
		s.reads, s.guesses = s.guesses, nil
	}
	return true
}

// fetchFromAll fetches the keys of a range of the whole table.
func (e *evaluation) fetchFromAll(q query) (engine.Outcome, error) {
	switch {
	case !q.keysOnly:
		return engine.Failed, errUndeclaredKey
	case !e.locksTable:
		return engine.Failed, e.requestTableLock()
	case e.work.OnLoop():
		return engine.WouldBlock, nil
	}
	e.misses++
	q.rowLimit = min(max(2*q.rowLimit/len(e.shareList), minTableRows), maxRows)
	payload := q.append(fetchHeader(kindFetch, e.env.ConfirmedNow()))
	for _, s := range e.shareList {
		s.reads = payload
	}
	if !e.pause(struct{}{}) {
		return engine.Failed, errCancelled
	}
	if len(e.pendingEntries) == len(e.shareList) {
		e.cache.loadTableSpan(q, e.pendingEntries)
	}
	e.pendingEntries = nil
	return engine.Found, nil
}
