package rocks

// #include "shim.h"
import "C"

import (
	"bytes"
	"math/rand/v2"

	"pegasus/engine"
)

// No sweep removes the tombstones of a duplicated table, and reads seek past them only after one
// read has stepped through them (shim_dead.hh). So that this is not a client's read, the store
// surveys the neighbors of some new tombstones in the background. A run of tombstones is found
// with a probability that grows with its length, on secondaries too.

// surveyEvery is the mean number of tombstones for one survey.
const surveyEvery = 1024

// surveyors limits the surveys of the process. A survey that finds no slot is omitted.
var surveyors = make(chan struct{}, 2)

// noteTombstone starts a survey at some of the tombstones that it is given.
func (s *Store) noteTombstone(key []byte) {
	if rand.Uint32N(surveyEvery) != 0 || engine.IsTransactionKey(key) {
		return
	}
	select {
	case surveyors <- struct{}{}:
		go func(key []byte) {
			s.survey(key)
			<-surveyors
		}(bytes.Clone(key))
	default:
	}
}

// survey walks from a key to the nearest live records of its hash key. Errors are left to reads.
func (s *Store) survey(key []byte) {
	hashKey, _, ok := engine.SplitKey(key)
	if !ok || len(hashKey) > engine.MaxHashKeyLen || !s.gate.enter() {
		return
	}
	defer s.gate.leave()
	s.walkToLiveRecord(engine.AppendKey(nil, hashKey, nil), key, C.PG_REVERSE)
	s.walkToLiveRecord(key, engine.AppendNextHashKey(nil, hashKey), 0)
}

// walkToLiveRecord uses an iterator that Close does not count, because the gate covers it.
func (s *Store) walkToLiveRecord(lower, upper []byte, direction C.int) {
	var st C.pg_status
	now := max(s.o.Shared.now()/1000-engine.EpochOffset, 0)
	it := C.pg_iter_new(s.c, chars(lower), C.size_t(len(lower)), chars(upper), C.size_t(len(upper)), direction|C.PG_LIVE_ONLY,
		C.uint32_t(now), &st)
	if it == nil {
		return
	}
	defer C.pg_iter_free(it)
	for slice := (C.pg_slice{}); slice.rows == 0 && !s.gate.closing(); {
		if C.pg_iter_count(it, 0, 1, 0, 0, &slice, &st) != C.PG_MORE {
			return
		}
	}
}
