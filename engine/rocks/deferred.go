package rocks

// #include "shim_snapshot.h"
import "C"

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// deferredWrite is a mutation that AwaitWrites writes, because it would hold an event loop for too
// long. As with an ingestion, its records become visible before the store reaches its decree.
type deferredWrite struct {
	decree proto.Decree
	batch  []byte // nil once rep is composed
	rep    []byte
	// writing is held during the write. Two goroutines may wait for it: the loop's helper and the
	// one that closes the replica.
	writing sync.Mutex
	written atomic.Bool
}

// Defer hands the write of the next mutation to AwaitWrites. Until that has written it, TryApply
// ends with ErrStalled; then TryApply of this mutation only advances the decree. Calling Defer
// again meanwhile does nothing. Errors are left to TryApply. A batch above engine.MaxKept is not
// copied, and must not change.
func (s *Store) Defer(decree proto.Decree, batch []byte) {
	if !s.gate.enter() {
		return
	}
	defer s.gate.leave()
	if s.deferred.Load() != nil || s.broken.Load() || s.version != engine.DataV1 {
		return
	}
	if len(batch) <= engine.MaxKept {
		batch = bytes.Clone(batch)
	}
	s.deferred.Store(&deferredWrite{decree: decree, batch: batch})
}

// awaitDeferred writes the deferred mutation, if there is one. The caller is inside the gate.
func (s *Store) awaitDeferred() error {
	d := s.deferred.Load()
	if d == nil {
		return nil
	}
	d.writing.Lock()
	defer d.writing.Unlock()
	if d.batch != nil { // TryApply, the other user of compose, is stalled
		err := s.compose([][]byte{d.batch})
		d.batch, d.rep, s.batch = nil, s.batch, nil
		if err != nil {
			d.decree = 0 // TryApply does not skip the batch, and reports the error
			d.written.Store(true)
		}
	}
	for !d.written.Load() {
		switch err := s.writeBesideReaders(d.rep); {
		case err == nil:
			d.written.Store(true)
		case errors.Is(err, engine.ErrStalled):
			if err := s.awaitWrites(); err != nil {
				return err
			}
		default:
			if !errors.Is(err, engine.ErrNoSpace) {
				s.broken.Store(true)
			}
			return err
		}
	}
	return nil
}

// writeBesideReaders writes records without advancing the decree. It holds a snapshot, because a
// write that finds no reader makes new readers wait until it ends.
func (s *Store) writeBesideReaders(rep []byte) error {
	var st C.pg_status
	reader := C.pg_snapshot_new(s.c, &st)
	if err := statusErr(&st); err != nil {
		return err
	}
	defer C.pg_snapshot_free(reader)
	C.pg_apply(s.c, chars(rep), C.size_t(len(rep)), C.pg_position{}, &st)
	return statusErr(&st)
}
