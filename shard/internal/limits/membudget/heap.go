package membudget

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// LimitHeap keeps the soft memory limit of the Go runtime at a number of bytes until ctx ends, so
// that garbage does not double the memory that the budget allows.
func LimitHeap(ctx context.Context, bytes int64) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/metadata/other:bytes"},
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for set := int64(0); ; {
		metrics.Read(samples)
		live := int64(0)
		for _, s := range samples {
			live += int64(s.Value.Uint64())
		}
		if limit := heapLimit(bytes, live); limit != set {
			set = limit
			debug.SetMemoryLimit(limit)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// heapLimit raises the limit when the live memory comes close to it. The collector would otherwise
// run all the time and free nothing.
func heapLimit(wanted, live int64) int64 { return max(wanted, live+live/4) }
