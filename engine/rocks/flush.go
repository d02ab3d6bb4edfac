package rocks

// #include "shim.h"
import "C"

import (
	"errors"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Flushes is how many times the flushed decree of a store of this process has followed its records.
// FlushedDecree rises by nothing else while a store is open.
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

// flush does by hand, one after the other, what follows a full memtable by itself: the records get
// to storage, then the decree that they reach.
func (s *Store) flush() error {
	var st C.pg_status
	C.pg_flush_data(s.c, &st)
	if err := statusErr(&st); err != nil {
		return err
	}
	if err := s.patiently(func(st *C.pg_status) { C.pg_note_decree(s.c, st) }); err != nil {
		return err
	}
	return s.flushMeta()
}

// flushMeta makes what was written into the meta family durable.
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
	if err := s.awaitIngestion(); err != nil {
		return err
	}
	return s.awaitWrites()
}

// stallPoll is how often a store whose writes are stopped is asked whether they go on. The threads
// of RocksDB that know cannot call Go.
const stallPoll = 5 * time.Millisecond

// nudgeEvery is how often a store whose writes are stopped is looked at, whether anything is done
// about it.
const nudgeEvery = 3 * time.Second

// awaitWrites ends when writes are not stopped and, where they are delayed, after the delay that
// the last refused one owes.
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
				if s.atRest() {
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

// atRest tells whether no flush and no compaction of the store runs.
func (s *Store) atRest() bool {
	for _, name := range []string{"rocksdb.num-running-flushes", "rocksdb.num-running-compactions"} {
		if n, ok := s.db.GetIntPropertyCF(name, s.data); !ok || n > 0 {
			return false
		}
	}
	return true
}

// patiently writes until that is not refused because writes are stalled.
func (s *Store) patiently(write func(*C.pg_status)) error {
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
