package shard

import (
	"testing"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/nodetest/fixture"
)

// What is counted in a replica comes out of the snapshot that ends a period, once.
func TestHotKeysOfAPeriod(t *testing.T) {
	t.Parallel()
	h := newHot(t, proto.CodeGet, fixture.KeyArgs("hash", "k"), 16)
	g := proto.GPID{App: 1}
	back := make(chan *monitor.Snapshot, 1)
	s := monitor.NewSnapshot(0, back)
	ask := newSnapshotAsked()
	ask.to = s
	period := func(last bool) []proto.HotKey {
		s.Renew(last)
		h.do(func() { ask.deliver(h.sh) })
		<-back
		return s.Replicas[g].HotReads.Hottest(false, 10)
	}
	h.do(func() {
		for range 100 {
			h.serve()
			h.replied()
		}
	})
	if hot := period(false); hot != nil {
		t.Errorf("before the end of the period: %v", hot)
	}
	if hot := period(true); len(hot) != 1 || hot[0].HashKey != "hash" || hot[0].Percent != 100 || hot[0].PerSec != 160 {
		t.Errorf("hot keys %v", hot)
	}
	if hot := period(true); len(hot) != 0 {
		t.Errorf("in a period without requests: %v", hot)
	}
}
