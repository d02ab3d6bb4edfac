package rocks_test

import (
	"errors"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// heldStore is a store whose flushes wait for release.
func heldStore(t *testing.T) (s *rocks.Store, buffer uint64, release func()) {
	t.Helper()
	buffer = 256 << 10
	sh := holdableShared(t)
	s = mustOpen(t, t.TempDir(), rocks.Options{Shared: sh, WriteBufferBytes: buffer})
	release = sh.Hold(rocks.HoldFlushes)
	t.Cleanup(func() { release(); s.Close() })
	return s, buffer, release
}

// untilStalled writes until the store refuses that, and returns how much it took.
func untilStalled(t *testing.T, s *rocks.Store) (taken uint64) {
	t.Helper()
	for range 1 << 10 {
		var b engine.BatchBuilder
		b.Put(slotKey(int64(s.AppliedDecree())), 0, 0, make([]byte, 8<<10))
		err := s.TryApply(s.AppliedDecree()+1, b.Bytes())
		if errors.Is(err, engine.ErrStalled) {
			return taken
		}
		if err != nil {
			t.Fatal(err)
		}
		taken += 8 << 10
	}
	t.Fatal("never stalled")
	return 0
}

// TestTryApply fills the memtables faster than they are flushed: that is refused, with nothing
// written, until flushes have caught up.
func TestTryApply(t *testing.T) {
	s, buffer, release := heldStore(t)
	taken := untilStalled(t, s)
	if taken < buffer*9/4 { // three of 4 memtables, which are closed a little before they are full
		t.Errorf("writes were refused after %d KiB, with memtables of %d KiB", taken>>10, buffer>>10)
	}
	if !s.Stalled() {
		t.Error("a store that refuses writes does not say that it is stalled")
	}
	stuck := s.AppliedDecree()
	release()
	if err := s.AwaitWrites(); err != nil {
		t.Fatal(err)
	}
	var b engine.BatchBuilder
	b.Put([]byte("\x00\x00after"), 0, 0, nil)
	if err := s.Apply(stuck+1, b.Bytes()); err != nil { // it waits as often as it must
		t.Fatal(err)
	}
	if n := len(content(t, s)); n != int(stuck)+1 {
		t.Errorf("%d records after %d writes", n, stuck+1)
	}
}

// TestCloseWhileStalled closes a store while a goroutine waits for a write stall to end.
func TestCloseWhileStalled(t *testing.T) {
	s, _, release := heldStore(t)
	untilStalled(t, s)
	ended := make(chan error)
	go func() {
		for {
			if err := s.AwaitWrites(); err != nil {
				ended <- err
				return
			}
		}
	}()
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	if err := <-ended; !errors.Is(err, engine.ErrClosed) {
		t.Error(err)
	}
	release()
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
}
