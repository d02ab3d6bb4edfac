package rocks_test

import (
	"fmt"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

const (
	queueRows = 100_000
	queueLeft = 1000
)

func queueKey(i int) []byte {
	return engine.AppendKey(nil, []byte("queue"), fmt.Appendf(nil, "%08d", i))
}

// applyRows applies rows from to end in batches of a thousand.
func applyRows(t testing.TB, s *rocks.Store, from, end int, add func(b *engine.BatchBuilder, i int)) {
	t.Helper()
	var b engine.BatchBuilder
	for i := from; i < end; i++ {
		add(&b, i)
		if b.Count() == 1000 || i == end-1 {
			if err := engineApply(s, &b); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// countRows walks over a hash key.
func countRows(t testing.TB, s *rocks.Store, hashKey string, reverse bool) (n int) {
	t.Helper()
	it, err := s.NewIterator(engine.IterOptions{Lower: engine.AppendKey(nil, []byte(hashKey), nil),
		Upper: engine.AppendNextHashKey(nil, []byte(hashKey)), Tier: engine.TierAll, Reverse: reverse})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	for more := true; more; n += rows.Len() {
		var o engine.Outcome
		if more, o, err = it.Next(&rows, engine.SliceLimit{MaxRows: 1000, KeysOnly: true}); o != engine.Found {
			t.Fatal(o, err)
		}
	}
	return n
}

// shrinks waits until the files of a store, of a size before, take no more than that.
func shrinks(t testing.TB, s *rocks.Store, size, to uint64) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%d bytes shrink to %d", size, to), func() bool { return s.DiskBytes() <= to })
}

// queueStore has a queue, and records beside it that are to stay.
func queueStore(t testing.TB, expire uint32) (s *rocks.Store, size uint64) {
	t.Helper()
	s = mustOpen(t, t.TempDir(), rocks.Options{})
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	value := make([]byte, 100)
	applyRows(t, s, 0, queueRows, func(b *engine.BatchBuilder, i int) {
		if i >= queueRows-queueLeft {
			expire = 0
		}
		b.Put(queueKey(i), expire, 0, value)
		if i%100 == 0 {
			b.Put(slotKey(int64(i)), 0, 0, value)
		}
	})
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	return s, s.DiskBytes()
}

// checkQueue finds what was to stay.
func checkQueue(t testing.TB, s *rocks.Store) {
	t.Helper()
	for _, reverse := range []bool{false, true} {
		if n := countRows(t, s, "queue", reverse); n != queueLeft {
			t.Errorf("%d rows are left of the queue, want %d", n, queueLeft)
		}
	}
	n := 0
	for i := range 7 {
		n += countRows(t, s, fmt.Sprint("h", i), false)
	}
	if n != queueRows/100 {
		t.Errorf("%d rows are left beside the queue, want %d", n, queueRows/100)
	}
}

// TestDeletedRows: where most records of a hash key have been deleted, they are gone from the files
// soon, and no read has to be slow first.
func TestDeletedRows(t *testing.T) {
	s, size := queueStore(t, 0)
	applyRows(t, s, 0, queueRows-queueLeft, func(b *engine.BatchBuilder, i int) { b.Delete(queueKey(i)) })
	shrinks(t, s, size, size/10)
	checkQueue(t, s)
}

// TestExpiredRows checks that expired records are swept, also from the last level, after a scan in
// either direction has skipped them.
func TestExpiredRows(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		if testing.Short() && reverse {
			continue // slow; make test-system runs it
		}
		t.Run(fmt.Sprint("reverse=", reverse), func(t *testing.T) {
			// The rows reach the last level an hour before they expire.
			s, size := queueStore(t, uint32(time.Now().Add(time.Hour).Unix()-engine.EpochOffset))
			shared.SetTime(time.Now().Add(2*time.Hour).UnixMicro(), true)
			defer func() { shared.SetTime(time.Now().UnixMicro(), true) }()
			if n := countRows(t, s, "queue", reverse); n != queueRows {
				t.Fatalf("%d rows", n)
			}
			shrinks(t, s, size, size/10)
			checkQueue(t, s)
		})
	}
}

// BenchmarkPastDeleted counts the thousand rows that are left of a million, at once and after the
// others were swept away.
func BenchmarkPastDeleted(b *testing.B) {
	const all = 1_000_000
	s := mustOpen(b, b.TempDir(), rocks.Options{})
	defer s.Close()
	value := make([]byte, benchValue)
	applyRows(b, s, 0, all, func(b *engine.BatchBuilder, i int) { b.Put(queueKey(i), 0, 0, value) })
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		b.Fatal(err)
	}
	size := s.DiskBytes()
	applyRows(b, s, 0, all-queueLeft, func(b *engine.BatchBuilder, i int) { b.Delete(queueKey(i)) })
	began := time.Now()
	count := func(b *testing.B) {
		for b.Loop() {
			if n := countRows(b, s, "queue", false); n != queueLeft {
				b.Fatal(n)
			}
		}
	}
	b.Run("at once", count)
	shrinks(b, s, size, size/10)
	b.Logf("swept after %v", time.Since(began))
	b.Run("swept", count)
}
