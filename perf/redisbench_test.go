package perf

import (
	"strings"
	"testing"
	"time"
)

func TestRequestCountIsWholePipelines(t *testing.T) {
	for ops, want := range map[int]string{1: "16", 16: "16", 17: "32"} {
		if got := requestCount(ops, 16); got != want {
			t.Errorf("%d operations: -n %s, want %s", ops, got, want)
		}
	}
}

// The table that redis-benchmark 7.0.15 prints.
func TestReadBenchmark(t *testing.T) {
	const head = `"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"` + "\n"
	got, err := readBenchmark(strings.NewReader(head + `"GET","50847.46","0.018","0.000","0.015","0.023","0.095","3.759"` + "\n"))
	if err != nil || got != (BenchmarkLine{PerSec: 50847.46, P50: 15 * time.Microsecond, P99: 95 * time.Microsecond}) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, bad := range []string{"", head, head + "\"GET\",\"x\"\n", "a,b\n1,2\n", head + `"GET","0","0","0","0","0","0","0"` + "\n"} {
		if got, err := readBenchmark(strings.NewReader(bad)); err == nil {
			t.Errorf("%q: %+v", bad, got)
		}
	}
}
