package enginetest

import (
	"path/filepath"
	"testing"

	"pegasus/netcore/proto"
)

// testChecksum checks that the history checksum always belongs to the decree of the store.
func testChecksum(t *testing.T, open Opener) {
	dir, checkpoint := filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "checkpoint")
	flushed := proto.HistoryChecksum{Ballot: 1 << 50, Sum: 1<<64 - 1}
	s := open(t, dir)
	reopen := func(dir string, decree proto.Decree, want proto.HistoryChecksum) {
		t.Helper()
		s.Close()
		if s = open(t, dir); s.AppliedDecree() != decree || s.AppliedChecksum() != want {
			t.Errorf("decree %d has checksum %v, want %d and %v", s.AppliedDecree(), s.AppliedChecksum(), decree, want)
		}
	}
	defer func() { s.Close() }()
	s.StageChecksum(1, flushed)
	apply(t, s, 1, batch(key("h", "s"), []byte("1")))
	if _, err := s.Checkpoint(checkpoint, true); err != nil {
		t.Fatal(err)
	}
	s.StageChecksum(2, proto.HistoryChecksum{Ballot: 1 << 50, Sum: 2})
	apply(t, s, 2, batch(key("h", "s"), []byte("2")))
	if s.AppliedChecksum().Sum != 2 {
		t.Errorf("decree 2 has checksum %v", s.AppliedChecksum())
	}
	reopen(dir, 1, flushed)
	reopen(checkpoint, 1, flushed)

	apply(t, s, 2)
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	reopen(checkpoint, 2, proto.HistoryChecksum{})
}
