package health

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/netcore/metric/metrictest"
	"pegasus/netcore/testenv"
)

// watchCounters scrapes a page until the test ends, and fails it if a counter falls.
func watchCounters(t *testing.T, url string) {
	ctx, cancel := context.WithCancel(t.Context())
	var scraper sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		scraper.Wait()
	})
	scraper.Go(func() {
		seen, client := metrictest.Counters{}, &http.Client{Timeout: testenv.Timeout}
		for tick := time.Tick(250 * time.Millisecond); ctx.Err() == nil; <-tick {
			r, err := client.Get(url)
			if err != nil {
				t.Error(err)
				return
			}
			page, err := io.ReadAll(r.Body)
			_ = r.Body.Close()
			if fallen := seen.Advance(metrictest.Parse(string(page))); err != nil || len(fallen) > 0 {
				t.Errorf("%s: %v: %q", url, err, fallen)
			}
		}
		if len(seen) == 0 {
			t.Errorf("%s has no counters", url)
		}
	})
}

func TestNoCounterFallsWhileTablesChange(t *testing.T) {
	simulated.Run(t, testNoCounterFallsWhileTablesChange)
}

func testNoCounterFallsWhileTablesChange(t *testing.T) {
	o := &operator{t: t, World: fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 2, Shards: 2, MetaExtra: "[cluster]\nprobe_interval = \"1s\"\n",
		Tables: []onebox.Table{{Name: "a", Partitions: 4, Replicas: 1}, {Name: "b", Partitions: 1, Replicas: 1}},
	})}
	watchCounters(t, "http://"+o.Cluster.Metas()[0]+"/metrics")
	for _, server := range o.Cluster.Replicas() {
		watchCounters(t, "http://"+server+"/metrics/partitions")
	}
	// Each step ends when the first server shows its effect, so that the scrapers have seen it too.
	replicas := func(table string, count int) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprintf("%d replicas of %s on the first server", count, table), func() bool {
			return seriesValue(o.replicaMetrics(), fmt.Sprintf(`pegasus_table_replicas{table=%q}`, table)) == fmt.Sprint(count)
		})
	}
	first, second := o.Cluster.Replicas()[0], o.Cluster.Replicas()[1]
	o.put("a", "k", 100)
	o.awaitSeries(`pegasus_table_request_bytes_total\{op="put",table="a"\}`, 1)

	for part, members := range o.Cluster.Members("a") {
		if members[0].Address == first {
			o.await(fmt.Sprintf("balance --yes -g %d.%d -p copy_pri -f %s -t %s", o.tableID("a"), part, first, second))
			break
		}
	}
	replicas("a", 1)
	o.await("split a --yes --wait")
	replicas("a", 2)
	o.put("a", "k", 10)
	o.await("rename a c")
	o.await("rename b a")
	replicas("c", 2)
	o.await("drop a --yes")
	o.await("rename c a")
	replicas("a", 2)
}

func (o *operator) tableID(name string) int32 {
	o.t.Helper()
	client := o.Cluster.Connect()
	config, err := client.QueryConfig(o.t.Context(), name)
	o.Cluster.Must(err)
	return config.AppID
}

// seriesValue returns the value of a series on a page of metrics, or "".
func seriesValue(page, series string) string {
	_, rest, _ := strings.Cut(page, "\n"+series+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}
