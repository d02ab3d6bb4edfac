package main

import (
	"os"
	"runtime/debug"

	"pegasus/conf"
	"pegasus/shard/internal/limits/membudget"
)

// minHeapOf returns the minimum heap of a busy server in bytes, or 0 if the user has set GOGC. It
// must be called before membudget.LimitHeap, while the runtime's limit is still GOMEMLIMIT.
func minHeapOf(c *conf.Replica) int64 {
	if os.Getenv("GOGC") != "" {
		return 0
	}
	limit := min(int64(c.HeapLimit(conf.Memory())), debug.SetMemoryLimit(-1))
	return membudget.MinHeap(limit, int64(c.Limits.MaxMemory))
}
