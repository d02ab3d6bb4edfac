package rocks

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"pegasus/engine"
)

// profiles generates JSON user profiles of about 880 bytes, from a vocabulary of 2,000 words.
type profiles struct {
	r     *rand.Rand
	words []string
}

func newProfiles() *profiles {
	p := &profiles{r: rand.New(rand.NewPCG(1, 1))}
	for range 2000 {
		word := make([]byte, 3+p.r.IntN(7))
		for i := range word {
			word[i] = "etaoinshrdlucmfwyp"[p.r.IntN(18)]
		}
		p.words = append(p.words, string(word))
	}
	return p
}

func profileKey(id int) []byte { return engine.AppendKey(nil, fmt.Append(nil, "user:", id), nil) }

func (p *profiles) value(id int) []byte {
	r := p.r
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	var w, orders []string
	for range 14 {
		w = append(w, pick(p.words...))
	}
	for range 6 {
		orders = append(orders, fmt.Sprintf(`{"order_id": %d, "status": %q, "currency": "EUR", "amount": %d}`,
			r.IntN(1<<24), pick("paid", "shipped", "returned"), r.IntN(1<<13)))
	}
	return fmt.Appendf(nil, `{"id": %d, "name": "%s %s", "email": "%[2]s@example.com", "session": "%016[4]x%016x", "created_at": %d, `+
		`"bio": %q, "tags": ["%s"], "address": {"city": %q, "postal_code": %d, "country": %q}, `+
		`"settings": {"newsletter": %v, "theme": %q, "language": "en-US"}, "orders": [%s]}`,
		id, w[0], w[1], r.Uint64(), r.Uint64(), 1700000000+r.IntN(1<<26), strings.Join(w[2:10], " "), strings.Join(w[10:13], `", "`),
		w[13], r.IntN(1<<16), pick("DE", "US", "CN", "BR"), id%3 == 0, pick("dark", "light"), strings.Join(orders, ", "))
}

// write stores the profiles from first to before end, and returns the size of their keys and
// values.
func (p *profiles) write(t testing.TB, s *Store, first, end int, expire uint32) (size int) {
	t.Helper()
	var b engine.BatchBuilder
	for id := first; id < end; id++ {
		key, value := profileKey(id), p.value(id)
		b.Put(key, expire, engine.Timetag(1.8e15+p.r.Int64N(3e7), 0, false), value)
		size += len(key) + len(value)
	}
	if err := s.Apply(s.AppliedDecree()+1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	return size
}

// processTime returns the CPU time that all threads spend while f runs.
func processTime(t testing.TB, f func()) time.Duration {
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			t.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	f()
	return used() - before
}

// BenchmarkCompression reports the size of 25,000 profiles in the last level, and the CPU time for
// each of them: to rewrite it, to get it from the page cache, and to get it from the block cache.
// Run it with -benchtime 1x.
func BenchmarkCompression(b *testing.B) {
	const records = 25_000
	zstd := func(level, dictionary, sample int) compression {
		return compression{upper: lz4Codec, last: zstdCodec, level: level, dictionary: dictionary, sample: sample}
	}
	for _, c := range []struct {
		name  string
		block int
		compression
	}{
		{"none", 0, compressions["none"]},
		{"snappy", 0, compressions["snappy"]},
		{"lz4", 0, compressions["lz4"]},
		{"lz4-dictionary", 0, compression{upper: lz4Codec, last: lz4Codec, level: defaultLevel, dictionary: 16 << 10}},
		{"zstd1", 0, zstd(1, 0, 0)},
		{"zstd3", 0, zstd(3, 0, 0)},
		{"zstd1-16KiB-blocks", 16 << 10, zstd(1, 0, 0)},
		{"zstd1-dictionary", 0, compressions["zstd"]},
		{"zstd3-dictionary", 0, zstd(3, 8<<10, 128<<10)},
		{"zstd1-32KiB-dictionary", 0, zstd(1, 32<<10, 512<<10)},
	} {
		b.Run(c.name, func(b *testing.B) {
			compressions["measured"] = c.compression
			defer delete(compressions, "measured")
			shared, err := NewShared(SharedOptions{})
			if err != nil {
				b.Fatal(err)
			}
			defer shared.Close()
			s, err := Open(b.TempDir(), Options{Shared: shared, Compression: "measured", BlockBytes: c.block})
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			size := newProfiles().write(b, s, 0, records, 0)
			compact := func() {
				if err := s.Compact(engine.CompactOptions{}); err != nil {
					b.Fatal(err)
				}
			}
			report := func(unit string, f func()) {
				f()
				least := min(processTime(b, f), processTime(b, f), processTime(b, f))
				b.ReportMetric(float64(least.Microseconds())/records, unit)
			}
			report("µs/rewrite", compact)
			b.ReportMetric(float64(s.DiskBytes())/float64(size), "size")
			var keys [][]byte
			for _, id := range rand.Perm(records) {
				keys = append(keys, profileKey(id))
			}
			var g engine.GetBatch
			get := func(keys [][]byte) {
				for _, key := range keys {
					g.Reset()
					g.Add(key)
					s.MultiGet(&g, engine.TierAll)
					if g.Outcome(0) != engine.Found {
						b.Fatalf("%q: %v", key, g.Err(0))
					}
				}
			}
			get(keys[:300]) // caches the index, the filters and the dictionary
			s.SetTableOptions(engine.TableOptions{PartitionVersion: -1, NoFillCache: true})
			report("µs/cold-get", func() { get(keys) })
			s.SetTableOptions(engine.TableOptions{PartitionVersion: -1})
			report("µs/cached-get", func() { get(keys) })
			b.ReportMetric(0, "ns/op")
		})
	}
}
