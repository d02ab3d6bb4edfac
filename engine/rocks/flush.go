package rocks

// #include "shim.h"
import "C"

import (
	"errors"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Flushes counts how often any store of this process has advanced its flushed decree after a flush.
// FlushedDecree changes in no other way while a store is open.
func Flushes() uint64 { return uint64(C.pg_flushes()) }

// FlushedDecree implements engine.Store. It reads memory only and may lag a flush in the background
// by a moment. After Close it is 0.
func (s *Store) FlushedDecree() proto.Decree {
	if !s.gate.enter() {
		return 0
	}
	defer s.gate.leave()
	return proto.Decree(C.pg_state_flushed(s.state))
}

// Flush implements engine.Store.
func (s *Store) Flush() (proto.Decree, error) {
	if !s.gate.enter() {
		return 0, engine.ErrClosed
	}
	defer s.gate.leave()
	if err := s.flush(); err != nil {
		return 0, err
	}
	return s.persistedDecree()
}

// flush explicitly runs the steps that a full memtable triggers: it flushes the records, and then
// the decree that they reach.
func (s *Store) flush() error {
	var st C.pg_status
	C.pg_flush_data(s.c, &st)
	if err := statusErr(&st); err != nil {
		return err
	}
	if err := s.retryWhileStalled(func(st *C.pg_status) { C.pg_note_decree(s.c, st) }); err != nil {
		return err
	}
	return s.flushMeta()
}

// flushMeta makes the writes to the meta column family durable.
func (s *Store) flushMeta() error {
	var st C.pg_status
	C.pg_flush_meta(s.c, &st)
	return statusErr(&st)
}

// AwaitWrites implements engine.Store.
func (s *Store) AwaitWrites() error {
	if !s.gate.enter() {
		return engine.ErrClosed
	}
	defer s.gate.leave()
	s.retuning.Lock()
	//lint:ignore SA2001 it only waits for a change of the options to end
	s.retuning.Unlock()
	if err := s.awaitIngestion(); err != nil {
		return err
	}
	if err := s.awaitDeferred(); err != nil {
		return err
	}
	return s.awaitWrites()
}

// stallPoll is how often a store with stopped writes is polled. The RocksDB threads that end a
// stall cannot call into Go.
const stallPoll = 5 * time.Millisecond

// nudgeEvery is how often a store with stopped writes is checked for a flush or compaction that
// would end the stall.
const nudgeEvery = 3 * time.Second

// awaitWrites returns once writes are not stopped. If they are delayed, it also waits out the delay
// of the last refused write. Either wait ends early with the error of a failed flush or compaction.
func (s *Store) awaitWrites() error {
	var began time.Time // of the delay
	nudge := time.Now().Add(nudgeEvery)
	for {
		if s.gate.closing() {
			return engine.ErrClosed
		}
		var st C.pg_status
		var stopped C.int
		delay := time.Duration(C.pg_stall(s.c, &stopped, &st)) * time.Microsecond
		switch err := statusErr(&st); {
		case err != nil:
			return err
		case stopped != 0:
			began = time.Time{}
			time.Sleep(stallPoll)
			if time.Now().After(nudge) {
				if s.idle() {
					if err := s.nudge(); err != nil {
						return err
					}
				}
				nudge = time.Now().Add(nudgeEvery)
			}
			continue
		case began.IsZero():
			began = time.Now()
		}
		left := delay - time.Since(began)
		if left <= 0 {
			return nil
		}
		time.Sleep(min(left, stallPoll))
	}
}

// idle reports whether the store runs no flush and no compaction.
func (s *Store) idle() bool {
	for _, name := range []string{"rocksdb.num-running-flushes", "rocksdb.num-running-compactions"} {
		if n, ok := s.db.GetIntPropertyCF(name, s.data); !ok || n > 0 {
			return false
		}
	}
	return true
}

// retryWhileStalled retries a write until it is not refused because of a write stall.
func (s *Store) retryWhileStalled(write func(*C.pg_status)) error {
	for {
		var st C.pg_status
		write(&st)
		err := statusErr(&st)
		if !errors.Is(err, engine.ErrStalled) {
			return err
		}
		if err := s.awaitWrites(); err != nil {
			return err
		}
	}
}
