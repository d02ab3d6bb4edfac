package rocks

// #include "shim.h"
import "C"

import (
	"fmt"
	"time"
	"unsafe"

	"pegasus/engine"
	"pegasus/netcore/invariant"
)

type iterator struct {
	s     *Store
	c     *C.pg_iter
	spent bool // WouldBlock was answered
}

var _ engine.Counter = (*iterator)(nil)

// firstArena is what an empty Rows starts with.
const firstArena = 16 << 10

// maxRowsBytes bounds the arena of one slice, whatever the caller's limits are.
const maxRowsBytes = 1 << 30

// NewIterator implements engine.Store. A range within one hash key skips the files whose filters exclude it.
func (s *Store) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	if !s.gate.enter() {
		return nil, engine.ErrClosed
	}
	defer s.gate.leave()
	var st C.pg_status
	c := C.pg_iter_new(s.c, chars(o.Lower), C.size_t(len(o.Lower)), chars(o.Upper), C.size_t(len(o.Upper)), iterFlags(&o),
		C.uint32_t(o.Now), &st)
	if err := statusErr(&st); err != nil {
		return nil, err
	}
	s.iters.Add(1)
	return &iterator{s: s, c: c}, nil
}

func iterFlags(o *engine.IterOptions) C.int {
	return flag(o.Reverse, C.PG_REVERSE) | flag(o.Tier == engine.TierCache, C.PG_CACHE_ONLY) | flag(o.NoFillCache, C.PG_NO_FILL) |
		flag(o.SkipTombstones, C.PG_LIVE_ONLY) | flag(o.KeepFirstExpired, C.PG_FIRST_EXPIRED)
}

// Next implements engine.Iterator.
func (it *iterator) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	invariant.Assertf(l.MaxRows > 0 || l.MaxBytes > 0 || l.MaxTime > 0, "scan slice without a limit")
	rows.Reset()
	if it.c == nil {
		return false, engine.Failed, engine.ErrClosed
	}
	if it.spent {
		return false, engine.WouldBlock, nil
	}
	cut := C.uint32_t(0)
	if l.KeysOnly {
		cut = C.uint32_t(it.s.version.HeaderLen())
	}
	budget := microseconds(l.MaxTime)
	var st C.pg_status
	var slice C.pg_slice
	buf := rows.Arena()
	for {
		rc := C.pg_iter_next(it.c, chars(buf), C.uint64_t(cap(buf)), C.uint64_t(l.MaxRows), C.uint64_t(l.MaxBytes), budget, cut,
			&slice, &st)
		buf = buf[:slice.used]
		rows.SetArena(buf, int(slice.rows))
		if slice.dead >= sweepDead {
			it.reportDead()
		}
		if rc != C.PG_FULL {
			if rc == C.PG_ERROR {
				rows.Reset()
			}
			return it.ended(rc, &st)
		}
		need := len(buf) + int(slice.need)
		if need > maxRowsBytes {
			if slice.rows > 0 {
				return true, engine.Found, nil
			}
			return false, engine.Failed, fmt.Errorf("%w: a row of %d bytes", ErrBatchTooLarge, slice.need)
		}
		buf = append(make([]byte, 0, max(firstArena, 2*need)), buf...)
	}
}

// microseconds rounds up: a limit below a microsecond is still a limit.
func microseconds(d time.Duration) C.int64_t {
	return C.int64_t((d + time.Microsecond - 1).Microseconds())
}

// ended tells how a walk of the shim has ended.
func (it *iterator) ended(rc C.int, st *C.pg_status) (more bool, o engine.Outcome, err error) {
	switch rc {
	case C.PG_END, C.PG_MORE:
		return rc == C.PG_MORE, engine.Found, nil
	case C.PG_BLOCKED:
		it.spent = true
		return false, engine.WouldBlock, nil
	}
	return false, engine.Failed, statusErr(st)
}

// Count implements engine.Counter.
func (it *iterator) Count(now uint32, l engine.SliceLimit) (passed, live int, more bool, o engine.Outcome, err error) {
	invariant.Assertf(l.MaxRows > 0 || l.MaxBytes > 0 || l.MaxTime > 0, "count without a limit")
	if it.c == nil {
		return 0, 0, false, engine.Failed, engine.ErrClosed
	}
	if it.spent {
		return 0, 0, false, engine.WouldBlock, nil
	}
	var st C.pg_status
	var slice C.pg_slice
	rc := C.pg_iter_count(it.c, C.uint32_t(now), C.uint64_t(l.MaxRows), C.uint64_t(l.MaxBytes), microseconds(l.MaxTime), &slice, &st)
	if slice.dead >= sweepDead {
		it.reportDead()
	}
	more, o, err = it.ended(rc, &st)
	return int(slice.rows), int(slice.rows - slice.expired), more, o, err
}

// reportDead has the place swept in which the iterator has found hardly anything but dead records.
func (it *iterator) reportDead() {
	r := C.pg_iter_dead(it.c)
	lower, upper := C.GoBytes(unsafe.Pointer(r.lower), C.int(r.lower_len)), C.GoBytes(unsafe.Pointer(r.upper), C.int(r.upper_len))
	it.s.o.Shared.sweeper.report(it.s, lower, upper)
}

// Close implements engine.Iterator.
func (it *iterator) Close() {
	if it.c != nil {
		C.pg_iter_free(it.c)
		it.c = nil
		it.s.iters.Add(-1)
	}
}
