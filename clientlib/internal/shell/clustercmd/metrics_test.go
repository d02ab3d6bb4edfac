package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib/internal/shell/cli"
)

func TestMeanIsTheRatioOfTwoCounters(t *testing.T) {
	s := sums{"busy": {"us": {1000, 9000}, "waits": {10, 14}}, "idle": {"us": {1000, 1000}, "waits": {10, 10}}}
	mean := column{metrics: []string{"us"}, rate: true, per: "waits", scale: 1e-3}
	if busy, idle := s.figure("busy", mean, 2), s.figure("idle", mean, 2); busy != 2.0 || idle != 0.0 {
		t.Errorf("busy %v, idle %v", busy, idle)
	}
}

// Rates are the difference of two readings, by the servers' own clock.
func TestRates(t *testing.T) {
	reading := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/metrics" || !strings.Contains(r.URL.Query().Get("metrics"), "get_requests") {
			http.NotFound(w, r)
			return
		}
		reading++
		fmt.Fprintf(w, `{"role":"replica","timestamp_ns":%d,"entities":[
			{"type":"replica","id":"replica@1.0","attributes":{"table_id":"1","partition_id":"0"},
			 "metrics":[{"name":"get_requests","value":%d},{"name":"rdb_memtable_mem_usage_bytes","value":1048576}]},
			{"type":"replica","id":"replica@1.1","attributes":{"table_id":"1","partition_id":"1"},
			 "metrics":[{"name":"get_requests","value":%d},{"name":"rdb_memtable_mem_usage_bytes","value":1048576}]},
			{"type":"server","id":"replica","metrics":[{"name":"get_latency_ns","p99":5}]}]}`,
			reading*2_000_000_000, 100*reading, 1000-reading)
	}))
	defer s.Close()
	address := strings.TrimPrefix(s.URL, "http://")
	c := &cli.Call{Shell: cli.New(cli.Options{}), Ctx: context.Background()}
	c.Timeout = time.Minute
	columns := []column{rateOf("gets", "get_requests"), {name: "mem", metrics: []string{"rdb_memtable_mem_usage_bytes"}, scale: mebi},
		rateOf("none", "nothing")}
	f, err := ReadFigures(c, []string{address}, columns, 1)
	if err != nil {
		t.Fatal(err)
	}
	// 100 gets more in two seconds on one replica; the other was restarted and has fewer, of which the sum loses one.
	if got := f.of(address, columns[0]); got != 49.5 {
		t.Errorf("gets %v", got)
	}
	if got := f.of(address, columns[1]); got != 2.0 {
		t.Errorf("memory %v", got)
	}
	if got := f.of(address, columns[2]); got != nil {
		t.Errorf("a metric that is not there: %v", got)
	}
	if _, err := ReadTwice(c, []string{address}, []string{"other"}, false, 0); !errors.Is(err, errNoPage) {
		t.Errorf("a server without metrics: %v", err)
	}
}
