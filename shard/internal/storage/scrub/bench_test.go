package scrub_test

import (
	"runtime"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/scrub"
)

// BenchmarkDigestMemory computes the digests of a small and a 100 times larger partition. It
// reports all that each allocates on the Go heap, which bounds what it holds, and what RocksDB
// caches for it.
func BenchmarkDigestMemory(b *testing.B) {
	const small, large = 10_000, 1_000_000
	shared := newShared(b, rocks.SharedOptions{})
	measure := func(count int) (allocated, cached, seconds float64) {
		store, _ := openStore(b, rocks.Options{Shared: shared}, count)
		if err := store.Compact(engine.CompactOptions{}); err != nil {
			b.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		cache, began := shared.BlockCacheUsage(), time.Now()
		records, err := store.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
		if err != nil {
			b.Fatal(err)
		}
		defer records.Close()
		snapshot := scrub.Snapshot{Records: records, Version: engine.DataV1, Table: engine.TableOptions{PartitionVersion: -1}}
		if d, err := snapshot.Digest(b.Context(), &proto.IntegrityOrder{Time: time.Now().Unix()}, 0); err != nil || d.Records != int64(count) {
			b.Fatalf("%d records of %d: %v", d.Records, count, err)
		}
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc), float64(shared.BlockCacheUsage()) - float64(cache), time.Since(began).Seconds()
	}
	for b.Loop() {
		few, _, _ := measure(small)
		many, cached, seconds := measure(large)
		b.ReportMetric(few, "small-B")
		b.ReportMetric(many, "large-B")
		b.ReportMetric(many/few, "large/small")
		b.ReportMetric(cached, "large-cached-B")
		b.ReportMetric(large/seconds, "records/s")
	}
}
