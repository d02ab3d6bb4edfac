package bulkfiles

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
		s, err := newSorter(b.TempDir(), records*15, runtime.GOMAXPROCS(0), partitions)
		if err != nil {
			b.Fatal(err)
		}
		key, value := make([]byte, 32), make([]byte, 112)
		for range records {
			binary.BigEndian.PutUint64(key[20:], rnd.Uint64())
			if err := s.add(0, rnd.Uint32N(partitions), key, nil, value); err != nil {
				b.Fatal(err)
			}
		}
		atATime, err := s.sorted()
		if err != nil {
			b.Fatal(err)
		}
		for p := range partitions {
			m, err := s.merge(p, atATime)
			if err != nil {
				b.Fatal(err)
			}
			for more := true; more; {
				if more, err = m.Next(); err != nil {
					b.Fatal(err)
				}
			}
		}
		if err := s.close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(records)*float64(b.N)/b.Elapsed().Seconds(), "records/s")
}
