package membudget

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// By default the collector runs whenever the heap has doubled, which with little live data is many
// times per second, and each cycle takes time from the loops. So a busy server raises GOGC until
// the heap goal reaches a minimum. The heap may grow only by a multiple of the recent allocations,
// which keeps an idle server small.
//
// Rejected: a fixed GOGC, which would multiply a large live heap too; a ballast, which counts
// against the memory limit.

const (
	mostMinHeap = 256 << 20
	// The heap may grow by growthFactor times the allocations of the last recentSeconds.
	growthFactor  = 3
	recentSeconds = 4

	defaultGCPercent = 100
	// runtimeMinHeap is the runtime's own minimum heap at the default GOGC, with which it scales.
	runtimeMinHeap = 4 << 20
)

// MinHeap returns the heap size in bytes up to which a busy server may put off collections. It
// leaves most of the room between the budget and the limit of the heap unused.
func MinHeap(heapLimit, budget int64) int64 {
	return max(min((heapLimit-budget)/4, budget/2, mostMinHeap), 0)
}

// heapSample holds figures of the runtime, in bytes.
type heapSample struct {
	live, roots int64 // the collector paces itself by their sum
	allocated   int64 // so far
}

// gcPacer chooses GOGC. It reads no clock.
type gcPacer struct {
	minHeap   int64
	percent   int
	allocated [recentSeconds]int64 // at the last ticks, the oldest first
}

// tick ends a second.
func (p *gcPacer) tick(s heapSample) {
	copy(p.allocated[:], p.allocated[1:])
	p.allocated[recentSeconds-1] = s.allocated
}

// adjust updates percent, and reports whether it has changed. Small changes are skipped, because
// setting GOGC stops the world.
func (p *gcPacer) adjust(s heapSample) bool {
	goal := min(p.minHeap, s.live+growthFactor*(s.allocated-p.allocated[0]))
	want := int(min(100*(goal-s.live)/max(s.live+s.roots, 1), 100*goal/runtimeMinHeap))
	switch {
	case want < 2*defaultGCPercent:
		want = defaultGCPercent
	case want >= p.percent && want <= 2*p.percent:
		want = p.percent
	default:
		want -= want / 4
	}
	changed := want != p.percent
	p.percent = want
	return changed
}

// PaceCollector adjusts GOGC until ctx ends, so that a busy server collects no heap that is much
// smaller than minHeap bytes.
func PaceCollector(ctx context.Context, minHeap int64) {
	defer debug.SetGCPercent(defaultGCPercent)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	collected := make(chan struct{}, 1)
	signalCollection(collected)
	p := gcPacer{minHeap: minHeap, percent: defaultGCPercent}
	for s := sampleHeap(); p.allocated[0] < s.allocated; { // earlier allocations do not count
		p.tick(s)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			p.tick(sampleHeap())
		case <-collected: // the live heap may have grown
			signalCollection(collected)
		}
		if p.adjust(sampleHeap()) {
			debug.SetGCPercent(p.percent)
		}
	}
}

// signalCollection sends to a buffered channel after the next collection.
func signalCollection(collected chan<- struct{}) {
	runtime.AddCleanup(new(*byte), func(c chan<- struct{}) { c <- struct{}{} }, collected)
}

func sampleHeap() heapSample {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}, {Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(s)
	at := func(i int) int64 { return int64(s[i].Value.Uint64()) }
	return heapSample{live: at(0), roots: at(1) + at(2), allocated: at(3)}
}
