package scenario

import (
	"slices"
	"testing"
	"time"

	"pegasus/perf"
)

func TestSlowDiskVerdict(t *testing.T) {
	seconds := func(count int, millis time.Duration) []perf.Latencies {
		return slices.Repeat([]perf.Latencies{{P90: millis * time.Millisecond, P99: millis * time.Millisecond}}, count)
	}
	for name, c := range map[string]struct {
		slow []perf.Latencies
		want verdict
	}{
		"quick recovery":   {slices.Concat(seconds(15, 320), seconds(10, 10)), met},
		"late recovery":    {slices.Concat(seconds(16, 320), seconds(9, 5)), missed},
		"partial recovery": {slices.Concat(seconds(8, 320), seconds(17, 11)), missed},
		"relapse":          {slices.Concat(seconds(8, 320), seconds(14, 5), seconds(1, 320), seconds(2, 5)), missed},
		"no fault":         {seconds(25, 5), inconclusive},
	} {
		if f := judgeSlowDisk(300*time.Millisecond, seconds(5, 5), c.slow); f.verdict != c.want {
			t.Errorf("%s: %+v, want %s", name, f, c.want)
		}
	}
}
