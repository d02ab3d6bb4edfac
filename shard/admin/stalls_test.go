package admin

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/shard/internal/observability/loopstall"
)

func TestStallsPageShowsASeries(t *testing.T) {
	slowAfter := new(atomic.Int64)
	slowAfter.Store(int64(time.Millisecond))
	s := &Server{Stalls: loopstall.New(loopstall.Config{SlowAfter: slowAfter}, 1)}
	stall := loopstall.Stall{Total: 75 * time.Millisecond, Causes: loopstall.Breakdown{loopstall.Throttled: 75 * time.Millisecond}}
	s.Stalls.Add(stall)
	stall.Series = &loopstall.Series{
		Count: 100, Total: 7 * time.Second, Causes: loopstall.Breakdown{loopstall.Throttled: 7 * time.Second}, Window: 10 * time.Second,
	}
	s.Stalls.Add(stall)

	const single = `"total_us":75000,"cause":"throttled","causes_us":{"throttled":75000}`
	const series = `"series":{"count":100,"total_us":7000000,"window_us":10000000,"causes_us":{"throttled":7000000}}`
	if page := string(s.stallsPage("", "").Body); !strings.Contains(page, single+","+series+"},") || !strings.Contains(page, single+"}]") {
		t.Errorf("page: %s", page)
	}
}
