package rocks_test

import (
	"errors"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func TestBackgroundFlushStoresTheChecksumOfItsDecree(t *testing.T) {
	shared, err := rocks.NewShared(rocks.SharedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	dir, o := t.TempDir(), rocks.Options{Shared: shared, WriteBufferBytes: 1 << 20}
	s := mustOpen(t, dir, o)
	for d := proto.Decree(1); d <= 100; d++ {
		var b engine.BatchBuilder
		b.Put([]byte{0, 1, byte(d)}, 0, 0, make([]byte, 32<<10))
		s.StageChecksum(d, proto.HistoryChecksum{Ballot: 1, Sum: uint64(d)})
		if err := s.Apply(d, b.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "a flush", func() bool { return s.FlushedDecree() > 0 })
	s.Close()
	if s = mustOpen(t, dir, o); s.AppliedChecksum().Sum != uint64(s.AppliedDecree()) {
		t.Errorf("decree %d has checksum %v", s.AppliedDecree(), s.AppliedChecksum())
	}
	if err := errors.Join(s.ClearChecksum(), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, dir, o)
	defer s.Close()
	if !s.AppliedChecksum().IsZero() {
		t.Errorf("the cleared checksum is %v", s.AppliedChecksum())
	}
}
