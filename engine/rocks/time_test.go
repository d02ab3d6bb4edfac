package rocks_test

import (
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/internal/enginetest"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

func sharedWithoutTime(t *testing.T) *rocks.Shared {
	t.Helper()
	s, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// The time of the package's other Shared must have no effect.
func TestCompactionsFollowTheConfirmedTime(t *testing.T) {
	s := sharedWithoutTime(t)
	enginetest.Time(t, openWith(rocks.Options{Shared: s}), s.SetTime)
}

func TestFilesAgeByTheConfirmedTime(t *testing.T) {
	sh, dir := sharedWithoutTime(t), t.TempDir()
	past := time.Now().AddDate(-1, 0, 0)
	sh.SetTime(past.UnixMicro(), true)
	s := mustOpen(t, dir, rocks.Options{Shared: sh})
	defer s.Close()
	var b engine.BatchBuilder
	key := engine.AppendKey(nil, []byte("h"), nil)
	b.Put(key, engine.EpochSeconds(past.Add(time.Hour).UnixMicro()), 0, nil)
	if err := s.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}

	// RocksDB looks for old files after a flush. By the system's clock this one is new.
	sh.SetTime(past.AddDate(0, 0, 31).UnixMicro(), true)
	putOne(t, s, 2, steadyKey(0), nil)
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a compaction of the old file to drop its expired record", func() bool {
		var get engine.GetBatch
		get.Add(key)
		s.MultiGet(&get, engine.TierAll)
		return get.Outcome(0) == engine.NotFound
	})
}
