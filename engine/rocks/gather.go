package rocks

// #include "shim.h"
import "C"

import (
	"unsafe"

	"pegasus/engine"
)

// Gather implements engine.Gatherer.
func (s *Store) Gather(b *engine.GetBatch, stores []engine.Store) bool {
	return withHandles(b, stores, func(handles []unsafe.Pointer) { gather(b, handles, 0) })
}

// fetchRounds is the number of rounds after which a fetch blocks on each key in turn. A lookup
// rarely needs more dependent reads than that.
const fetchRounds = 16

// Fetch implements engine.Fetcher. A non-blocking lookup makes the kernel start reading the block
// that it misses. So only one lookup blocks in each round, and when its block has arrived, so have
// the others: all take as long as one.
func (s *Store) Fetch(b *engine.GetBatch, stores []engine.Store) bool {
	return withHandles(b, stores, func(handles []unsafe.Pointer) {
		for round, left := 0, true; left && !b.Full(); round++ {
			waits := 1
			if round == fetchRounds {
				waits = -1
			}
			gather(b, handles, waits)
			left = false
			for i := range handles {
				if b.Outcome(i) != engine.WouldBlock {
					handles[i] = nil
				}
				left = left || handles[i] != nil
			}
		}
	})
}

// withHandles calls f with the handles of all stores, which stay open meanwhile; a nil or closed store
// has a nil handle. It returns false and does nothing if a store is not a *Store. f may change the
// handles.
func withHandles(b *engine.GetBatch, stores []engine.Store, f func(handles []unsafe.Pointer)) bool {
	all := b.Handles(2 * len(stores))
	entered, handles := all[:len(stores)], all[len(stores):]
	for i, other := range stores {
		entered[i] = nil
		if other == nil {
			continue
		}
		o, ok := other.(*Store)
		if !ok {
			return false
		}
		// No load depends on another, so the cache lines of the stores are fetched in parallel.
		entered[i] = unsafe.Pointer(o.c)
	}
	for i, other := range stores {
		if other != nil && !other.(*Store).gate.enter() {
			b.SetOutcome(i, engine.Failed, engine.ErrClosed)
			entered[i] = nil
		}
	}
	copy(handles, entered)
	f(handles)
	for i, other := range stores {
		if entered[i] != nil {
			other.(*Store).gate.leave()
		}
	}
	return true
}

// gather is MultiGet for keys of many stores. It blocks for at most waits storage reads, or for any
// number with -1. A failed lookup costs one more call, so that each key gets the error of its own
// store.
func gather(b *engine.GetBatch, handles []unsafe.Pointer, waits int) {
	a := b.Arenas()
	var st C.pg_status
	retry := C.int(0)
	// Passed as integers: on each call cgo would check everything behind a pointer to pointers.
	stores := (*C.uintptr_t)(unsafe.Pointer(unsafe.SliceData(handles)))
	for {
		used := C.pg_gather(stores, C.int(waits), chars(a.Keys), (*C.uint32_t)(unsafe.SliceData(a.Ends)), C.int(len(handles)), retry,
			chars(a.Vals), C.uint64_t(len(a.Vals)), C.uint64_t(cap(a.Vals)), (*C.pg_result)(unsafe.Pointer(unsafe.SliceData(a.Results))), &st)
		a.Vals = a.Vals[:used]
		retry = 1
		if st.code != 0 {
			failUnread(b, &a, &st)
			st = C.pg_status{}
		} else if !growValues(b, &a) {
			break
		}
	}
	b.SetValues(a.Vals)
}
