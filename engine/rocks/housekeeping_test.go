package rocks_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func applyAndFlush(t *testing.T, s *rocks.Store, d int64) {
	t.Helper()
	testenv.Must(t, s.Apply(proto.Decree(d), slotBatch(d)))
	_, err := s.Flush()
	testenv.Must(t, err)
}

func TestTextLogIsWrittenWhileOpenAndCompleteAfterClose(t *testing.T) {
	dir := t.TempDir()
	has := func(text string) bool {
		log, err := os.ReadFile(filepath.Join(dir, "LOG"))
		testenv.Must(t, err)
		return bytes.Contains(log, []byte(text))
	}
	s := mustOpen(t, dir, rocks.Options{})
	defer s.Close()
	applyAndFlush(t, s, 1)
	testenv.Eventually(t, "the flush to be logged", func() bool { return has("Level-0 flush table") })
	testenv.Must(t, s.Close())
	if !has("Shutdown complete") {
		t.Error("the last line is missing")
	}
}

// No periodic search would find its output.
func TestAbortedCompactionLeavesNoFiles(t *testing.T) {
	shared, dir := holdableShared(t), t.TempDir()
	s := mustOpen(t, dir, rocks.Options{Shared: shared, NoAutoCompact: true, TargetFileBytes: 64 << 10, Compression: "none"})
	defer s.Close()
	for d := range proto.Decree(2) {
		var b engine.BatchBuilder
		for key := range int64(1000) {
			b.Put(slotKey(key), 0, 0, make([]byte, 1000))
		}
		testenv.Must(t, s.Apply(d+1, b.Bytes()))
		_, err := s.Flush()
		testenv.Must(t, err)
	}
	tables := func() []string {
		names, err := filepath.Glob(filepath.Join(dir, "*.sst"))
		testenv.Must(t, err)
		return names
	}
	before := tables()
	release := shared.Hold(rocks.HoldCompactions)
	ended := make(chan error)
	go func() { ended <- s.Compact(engine.CompactOptions{}) }()
	testenv.Eventually(t, "the compaction to write", shared.Held)
	s.AbortCompact()
	release()
	if err := <-ended; !errors.Is(err, engine.ErrClosed) {
		t.Fatalf("the compaction has ended with %v", err)
	}
	if after := tables(); len(after) != len(before) {
		t.Errorf("table files before: %q, after: %q", before, after)
	}
}
