package main

import (
	"runtime/debug"
	"testing"

	"pegasus/conf"
)

func TestMinHeapRespectsTheEnvironment(t *testing.T) {
	c := &conf.Replica{}
	c.Limits.MaxMemory = 64 * conf.MiB
	t.Setenv("GOGC", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(96 * conf.MiB)))
	if got := conf.Size(minHeapOf(c)); got != 8*conf.MiB {
		t.Errorf("with 32 MiB between the budget and GOMEMLIMIT: %v", got)
	}
	t.Setenv("GOGC", "100")
	if got := minHeapOf(c); got != 0 {
		t.Errorf("with GOGC: %d bytes", got)
	}
}
