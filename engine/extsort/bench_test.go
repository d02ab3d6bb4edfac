package extsort

import (
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"testing"
)

// Records of 32 and 100 bytes, sorted in a tenth of the memory that they have.
func BenchmarkSorter(b *testing.B) {
	const records, partitions = 500_000, 8
	rnd := rand.New(rand.NewPCG(1, 1))
	for b.Loop() {
		s := New(Options{Dir: b.TempDir(), Memory: records * 15, Parallel: runtime.GOMAXPROCS(0), Partitions: partitions})
		key, value := make([]byte, 32), make([]byte, 112)
		for range records {
			binary.BigEndian.PutUint64(key[20:], rnd.Uint64())
			if err := s.Add(0, rnd.Uint32N(partitions), key, nil, value); err != nil {
				b.Fatal(err)
			}
		}
		concurrency, err := s.Finish()
		if err != nil {
			b.Fatal(err)
		}
		for p := range partitions {
			m, err := s.Merge(p, concurrency)
			if err != nil {
				b.Fatal(err)
			}
			for more := true; more; {
				if more, err = m.Next(); err != nil {
					b.Fatal(err)
				}
			}
		}
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(records)*float64(b.N)/b.Elapsed().Seconds(), "records/s")
}
