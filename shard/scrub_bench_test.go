package shard

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/scrub"
	"pegasus/shard/nodetest/fixture"
)

// BenchmarkGetDuringScrub compares the p99 of gets over TCP while the server is otherwise idle,
// while it scrubs, and while it computes a periodic digest, both at the default rate. The phases
// alternate, so that all of them see the same machine, and a second idle phase shows the noise. Use
// -benchtime 100x.
func BenchmarkGetDuringScrub(b *testing.B) {
	const (
		records = 100_000
		rate    = 16 << 20
	)
	c := newCluster(b, 1, quickly)
	c.Table(1, 1, nil)
	client, g := c.Dial(), proto.GPID{App: 1}
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 500)
	for i := 0; i < records; i += 100 {
		for k := range 100 {
			random.Read(value)
			client.Add(proto.CodePut, g, 0, fixture.PutArgs(strconv.Itoa(i+k), "", string(value)))
		}
		client.Flush()
		for range 100 {
			client.Recv()
		}
	}
	store := onPartition(c.Node, g, func(p *partition) engine.Store { return p.settled() })
	if err := store.Compact(engine.CompactOptions{}); err != nil {
		b.Fatal(err)
	}
	phases := []struct {
		name      string
		work      func(context.Context)
		latencies []time.Duration
	}{
		{name: "idle", work: func(context.Context) {}},
		{name: "scrub", work: func(ctx context.Context) {
			var s scrub.Scrubber
			s.Track(g, b.TempDir(), store.(engine.Scrubbable))
			s.Start(ctx, scrub.Options{Period: time.Millisecond, Rate: rate, Logger: zap.NewNop(), Report: func(*proto.IntegrityReport) {}})
			s.Wait()
		}},
		{name: "control", work: func(context.Context) {}},
		{name: "digest", work: func(ctx context.Context) {
			all, err := store.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
			if err != nil {
				b.Error(err)
				return
			}
			defer all.Close()
			snapshot := scrub.Snapshot{Records: all, Version: engine.DataV1, Table: engine.TableOptions{PartitionVersion: -1}}
			_, err = snapshot.Digest(ctx, &proto.IntegrityOrder{Time: time.Now().Unix()}, rate)
			if ctx.Err() == nil {
				b.Errorf("the digest ended before its phase: %v", err)
			}
		}},
	}
	keys := rand.New(random)
	for b.Loop() {
		for i := range phases {
			phase := &phases[i]
			ctx, stop := context.WithTimeout(b.Context(), 200*time.Millisecond)
			done := make(chan struct{})
			go func() { phase.work(ctx); close(done) }()
			for ctx.Err() == nil {
				began := time.Now()
				if _, ok := client.Get(1, 1, strconv.Itoa(keys.IntN(records)), ""); !ok {
					b.Fatal("a record is missing")
				}
				phase.latencies = append(phase.latencies, time.Since(began))
			}
			stop()
			<-done
		}
	}
	p99 := func(list []time.Duration) float64 {
		slices.Sort(list)
		return float64(list[len(list)*99/100])
	}
	b.ReportMetric(p99(phases[0].latencies)/1e3, "idle-p99-us")
	for _, phase := range phases[1:] {
		b.ReportMetric(p99(phase.latencies)/p99(phases[0].latencies), phase.name+"/idle-p99")
	}
}
