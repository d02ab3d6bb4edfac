package rocks

// #include "shim.h"
import "C"

import (
	"fmt"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// keyChecksum holds a decree and its history checksum, as three decimal numbers. Watch::note writes
// it in one batch with the flushed decree. It counts only for that decree, because programs that do
// not know the key leave it behind.
const keyChecksum = "pegasus_history_checksum"

// StageChecksum implements engine.Store.
func (s *Store) StageChecksum(decree proto.Decree, c proto.HistoryChecksum) {
	s.staged = engine.StagedChecksum{Decree: decree, Checksum: c}
}

// AppliedChecksum implements engine.Store.
func (s *Store) AppliedChecksum() proto.HistoryChecksum { return s.checksum }

// ClearChecksum durably removes the checksum from a store that begins the history of a new table.
func (s *Store) ClearChecksum() error {
	if !s.gate.enter() {
		return engine.ErrClosed
	}
	defer s.gate.leave()
	if s.checksum.IsZero() {
		return nil
	}
	s.checksum = proto.HistoryChecksum{}
	if err := s.metaPut(keyChecksum, "0 0 0"); err != nil {
		return err
	}
	return s.flushMeta()
}

func (s *Store) loadChecksum(flushed proto.Decree) error {
	text, ok, err := s.metaGet(keyChecksum)
	if err != nil || !ok {
		return err
	}
	var stored engine.StagedChecksum
	if _, err := fmt.Sscanf(text, "%d %d %d", &stored.Decree, &stored.Checksum.Ballot, &stored.Checksum.Sum); err != nil {
		return fmt.Errorf("%w: %s: %s is %q", engine.ErrCorruption, s.dir, keyChecksum, text)
	}
	s.checksum = stored.For(flushed)
	return nil
}

// advance writes a batch, which may be empty, and moves the store to a decree and its checksum.
func (s *Store) advance(rep []byte, decree proto.Decree) error {
	var st C.pg_status
	c := s.staged.For(decree)
	to := C.pg_position{decree: C.int64_t(decree), ballot: C.int64_t(c.Ballot), sum: C.uint64_t(c.Sum)}
	C.pg_apply(s.c, chars(rep), C.size_t(len(rep)), to, &st)
	err := statusErr(&st)
	if err == nil {
		s.checksum = c
		s.applied.Store(int64(decree))
	}
	return err
}
