package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

func testRecord(key int, value []byte) copiedRecord {
	raw, _ := clientlib.RawKey(nil, fmt.Append(nil, key), nil)
	return copiedRecord{key: raw, value: value, deleted: value == nil}
}

func TestCopyWriterKeepsTheLastChangeOfEachRecord(t *testing.T) {
	const partitions, changes = 4, 50000
	var mu sync.Mutex
	var busy [partitions]atomic.Bool
	got, want, requests := map[string]string{}, map[string]string{}, 0
	store := func(table map[string]string, r copiedRecord) {
		table[string(r.key)] = string(r.value)
		if r.deleted {
			delete(table, string(r.key))
		}
	}
	w := newCopyWriter(partitions, func(records []copiedRecord) error {
		part := proto.RawKeyHash(records[0].key) % partitions
		if busy[part].Swap(true) {
			t.Error("a partition has two requests in flight")
		}
		defer busy[part].Store(false)
		runtime.Gosched()
		mu.Lock()
		defer mu.Unlock()
		requests++
		seen := map[string]bool{}
		for _, r := range records {
			if seen[string(r.key)] || proto.RawKeyHash(r.key)%partitions != part {
				t.Errorf("key %q is repeated, or in the batch of another partition", r.key)
			}
			seen[string(r.key)] = true
			store(got, r)
		}
		return nil
	})
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range changes {
		r := testRecord(rng.IntN(20000), fmt.Appendf(nil, "%100d", i))
		if rng.IntN(5) == 0 {
			r.value, r.deleted = nil, true
		}
		store(want, r)
		if err := w.add(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.flush(t.Context()); err != nil || !maps.Equal(got, want) {
		t.Errorf("the copy differs: %d records, want %d; %v", len(got), len(want), err)
	}
	if requests > changes/1000 {
		t.Errorf("%d requests for %d changes", requests, changes)
	}
}

// The context has ended, so add fails exactly when it would wait.
func TestCopyWriterBoundsItsMemoryAndLosesNothingToADeadline(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	value := make([]byte, 1000)
	for partitions, limit := range map[int32]int{1: 2 * batchBytes, 1024: maxHeldBytes} {
		var written atomic.Int64
		release := make(chan struct{})
		w := newCopyWriter(partitions, func(records []copiedRecord) error {
			<-release
			written.Add(int64(len(records)))
			return nil
		})
		added := 0
		for err := error(nil); err == nil; added++ {
			err = w.add(ended, testRecord(added, value))
			if added*len(value) > limit {
				t.Fatalf("%d partitions: it holds more than %d bytes", partitions, limit)
			}
		}
		close(release)
		if err := w.flush(t.Context()); err != nil || written.Load() != int64(added) {
			t.Errorf("%d partitions: %d of %d records written, %v", partitions, written.Load(), added, err)
		}
	}
}

func TestCopyWriterStopsAtTheFirstError(t *testing.T) {
	refused, requests := errors.New("refused"), 0
	w := newCopyWriter(1, func([]copiedRecord) error { requests++; return refused })
	for range 2 {
		_ = w.add(t.Context(), testRecord(1, nil)) // flush reports it too
		if err := w.flush(t.Context()); !errors.Is(err, refused) || requests != 1 {
			t.Errorf("got %v after %d requests", err, requests)
		}
	}
}
