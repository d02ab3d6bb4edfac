package rocks_test

import (
	"strconv"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

func TestUnflushedBytesFollowTheRecords(t *testing.T) {
	s := openWith(rocks.Options{Shared: shared})(t, t.TempDir())
	defer s.Close()
	if n := s.Stats().UnflushedBytes; n != 0 {
		t.Errorf("an empty store has %d unflushed bytes", n)
	}
	var b engine.BatchBuilder
	for i := range 100 {
		b.Put(engine.AppendKey(nil, []byte(strconv.Itoa(i)), nil), 0, 0, make([]byte, 1000))
	}
	if err := s.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	if n := s.Stats().UnflushedBytes; n < 100_000 || n > 150_000 {
		t.Errorf("100,000 bytes of values count as %d", n)
	}
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if n := s.Stats().UnflushedBytes; n != 0 || s.DiskBytes() == 0 {
		t.Errorf("after a flush, %d bytes are unflushed and %d on disk", n, s.DiskBytes())
	}
}
