package extsort

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"pegasus/netcore/proto"
)

// Whatever order records come in, each partition has its keys in order and once, with the value
// that came last in the last source.
func TestRecordsAreSortedAndTheLastDuplicateWins(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 7))
	for round := range 60 {
		const memory, sources = 64 << 10, 3
		partitions, parallel := 1+rnd.IntN(5), rnd.IntN(4)
		s := New(Options{Dir: t.TempDir(), Memory: memory, Parallel: parallel, Partitions: partitions})
		type winner struct {
			source uint32
			value  string
		}
		want := make([]map[string]winner, partitions)
		for p := range want {
			want[p] = map[string]winner{}
		}
		added := make([]int64, partitions)
		keys := 1 + rnd.IntN(400)
		begin := []string{"", "the same beginning of all "}[round%2]
		for i := range rnd.IntN(1500) {
			key := begin + string(bytes.Repeat([]byte{byte(rnd.IntN(256))}, rnd.IntN(3))) + strconv.Itoa(rnd.IntN(keys))
			part, source := uint32(proto.KeyHash([]byte(key))%uint64(partitions)), uint32(rnd.IntN(sources))
			value := fmt.Sprint(i, string(make([]byte, rnd.IntN(100))))
			if err := s.Add(source, part, []byte(key), []byte("head"), []byte(value)); err != nil {
				t.Fatal(err)
			}
			added[part]++
			if source >= want[part][key].source {
				want[part][key] = winner{source, "head" + value}
			}
		}
		concurrency, err := s.Finish()
		if err != nil || concurrency < 1 || concurrency > max(1, parallel) {
			t.Fatalf("%d at a time: %v", concurrency, err)
		}
		for p := range want {
			m, err := s.Merge(p, concurrency)
			if err != nil {
				t.Fatal(err)
			}
			for _, key := range slices.Sorted(maps.Keys(want[p])) {
				if more, err := m.Next(); err != nil || !more || string(m.Key) != key || string(m.Value) != want[p][key].value {
					t.Fatalf("round %d, partition %d: %v %v %q %q, want %q %q", round, p, more, err, m.Key, m.Value, key, want[p][key].value)
				}
			}
			if more, err := m.Next(); more || err != nil {
				t.Fatalf("round %d, partition %d: there is more: %q, %v", round, p, m.Key, err)
			}
			if n := added[p] - int64(len(want[p])); m.Replaced != n {
				t.Fatalf("round %d, partition %d: %d replaced, want %d", round, p, m.Replaced, n)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyStrictMemoryLimitsTheRuns(t *testing.T) {
	for strict, want := range map[bool]error{true: ErrMemory, false: nil} {
		s := New(Options{Dir: t.TempDir(), Memory: 8 << 10, Parallel: 1, Partitions: 1, StrictMemory: strict})
		var err error
		for i := 0; err == nil && i < 1000; i++ {
			err = s.Add(0, 0, []byte("key"), nil, make([]byte, 100))
		}
		if err = errors.Join(err, s.Close()); !errors.Is(err, want) {
			t.Errorf("strict %v: got %v, want %v", strict, err, want)
		}
	}
}

func TestOnlyAFullChunkNeedsTheFolder(t *testing.T) {
	for records, want := range map[int]error{0: nil, 10: nil, 1000: fs.ErrNotExist} {
		s := New(Options{Dir: filepath.Join(t.TempDir(), "missing"), Memory: 8 << 10, Partitions: 1})
		var err error
		for i := 0; err == nil && i < records; i++ {
			err = s.Add(0, 0, []byte("key"), nil, make([]byte, 100))
		}
		if err == nil {
			_, err = s.Finish()
		}
		if err = errors.Join(err, s.Close()); !errors.Is(err, want) {
			t.Errorf("%d records: got %v, want %v", records, err, want)
		}
	}
}
