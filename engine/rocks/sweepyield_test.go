package rocks

import (
	"fmt"
	"testing"

	"pegasus/engine"
)

func TestDeletionsAmongManyLiveRecordsAreNotWorthASweep(t *testing.T) {
	shared, err := NewShared(SharedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	s, err := Open(t.TempDir(), Options{Shared: shared})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	key := func(i int) []byte { return engine.AppendKey(nil, []byte("k"), fmt.Appendf(nil, "%05d", i)) }
	put := func(b *engine.BatchBuilder, key []byte) { b.Put(key, 0, 0, nil) }
	for _, step := range []struct {
		change   func(*engine.BatchBuilder, []byte)
		from, to int
		flush    bool
		counts   recordCounts
		worth    bool
	}{
		{put, 0, 1000, true, recordCounts{1000, 0}, false},
		{put, 5000, 9000, true, recordCounts{1000, 0}, false}, // a file outside the range
		{(*engine.BatchBuilder).Delete, 0, 200, true, recordCounts{1200, 200}, false},
		{(*engine.BatchBuilder).Delete, 200, 499, false, recordCounts{1499, 499}, false},
		{(*engine.BatchBuilder).Delete, 499, 500, false, recordCounts{1500, 500}, true},
	} {
		var b engine.BatchBuilder
		for i := step.from; i < step.to; i++ {
			step.change(&b, key(i))
		}
		if err = s.Apply(s.AppliedDecree()+1, b.Bytes()); err == nil && step.flush {
			_, err = s.Flush()
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, worth := s.recordsToSweep(key(0), key(1000)), s.worthSweeping(key(0), key(1000)); got != step.counts || worth != step.worth {
			t.Errorf("after %d to %d: %+v, worth %v; want %+v, %v", step.from, step.to, got, worth, step.counts, step.worth)
		}
	}
}
