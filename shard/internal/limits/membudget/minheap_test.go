package membudget

import (
	"context"
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"

	"pegasus/netcore/testenv"
)

func TestMinHeapFitsTheMemory(t *testing.T) {
	for _, c := range []struct{ limit, budget, want int64 }{
		{9400, 2560, 256}, // 16 GiB
		{395, 195, 50},    // 1 GiB
		{96, 96, 0},       // the budget takes the whole heap
		{64, 96, 0},       // a small GOMEMLIMIT
		{9400, 64, 32},    // a small budget on a large machine
	} {
		if got := MinHeap(c.limit*mib, c.budget*mib); got != c.want*mib {
			t.Errorf("limit %d MiB, budget %d MiB: %d MiB, want %d", c.limit, c.budget, got/mib, c.want)
		}
	}
}

// heapModel is the runtime's rule for starting a collection.
type heapModel struct {
	gcPacer
	heapSample
	heap int64
}

type heapCounts struct {
	collections, changes int
	peak                 int64
}

func (m *heapModel) run(seconds int, live, perSecond int64) (c heapCounts) {
	const steps = 1000
	adjust := func() {
		if m.adjust(m.heapSample) {
			c.changes++
		}
	}
	for range seconds {
		for range steps {
			m.heap += perSecond / steps
			m.heapSample.allocated += perSecond / steps
			c.peak = max(c.peak, m.heap)
			if percent := int64(m.percent); m.heap >= max(m.live+m.live*percent/100, runtimeMinHeap*percent/100) {
				m.heap, m.live = live, live
				c.collections++
				adjust()
			}
		}
		m.tick(m.heapSample)
		adjust()
	}
	return c
}

func TestCollectionsFollowTheLoad(t *testing.T) {
	const live, minHeap = 13 * mib, 256 * mib
	paced := heapModel{gcPacer: gcPacer{minHeap: minHeap, percent: defaultGCPercent}}
	plain := heapModel{gcPacer: gcPacer{percent: defaultGCPercent}}
	both := func(seconds int, live, perSecond int64) (got, usual heapCounts) {
		return paced.run(seconds, live, perSecond), plain.run(seconds, live, perSecond)
	}
	if got, usual := both(300, live, mib/2); got != usual {
		t.Errorf("idle: %+v, by default %+v", got, usual)
	}
	if got, usual := both(10, live, 120*mib); got.collections > 10 || usual.collections < 90 || got.peak > minHeap || got.changes > 4 {
		t.Errorf("busy: %+v, by default %+v", got, usual)
	}
	both(recentSeconds+1, live, mib/2)
	if got, _ := both(60, live, mib/2); got.peak > 2*live+mib || got.changes > 0 {
		t.Errorf("idle again: %+v", got)
	}
	both(10, live, 120*mib)
	if got, _ := both(20, 500*mib, 120*mib); got.peak > 1001*mib || paced.percent != defaultGCPercent {
		t.Errorf("with a large live heap: %+v, GOGC %d", got, paced.percent)
	}
}

var garbage []byte

func TestPacedRuntimeCollectsRarely(t *testing.T) {
	read := func(name string) uint64 {
		s := []metrics.Sample{{Name: name}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	const minHeap, total = 64 * mib, 512 * mib
	ctx, cancel := context.WithCancel(t.Context())
	var pacer sync.WaitGroup
	defer pacer.Wait()
	defer cancel()
	pacer.Go(func() { PaceCollector(ctx, minHeap) })
	testenv.Eventually(t, "the heap goal has grown", func() bool {
		garbage = make([]byte, 4*mib)
		return read("/gc/heap/goal:bytes") >= minHeap/2
	})
	before := read("/gc/cycles/total:gc-cycles")
	for range total >> 16 {
		garbage = make([]byte, 1<<16)
	}
	if n := read("/gc/cycles/total:gc-cycles") - before; n > 4*total/minHeap {
		t.Errorf("%d collections for %d MiB", n, total/mib)
	}
	garbage = make([]byte, minHeap)
	runtime.GC()
	testenv.Eventually(t, "a large live heap gets the default", func() bool { return read("/gc/gogc:percent") == defaultGCPercent })
	garbage = nil
}
