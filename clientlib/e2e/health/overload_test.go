package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// floodWithScripts has many clients call an endless script on a table until stop is called.
func (o *operator) floodWithScripts(table string) (stop func()) {
	o.t.Helper()
	addresses, err := o.Cluster.Redis()
	o.Cluster.Must(err)
	ctx, cancel := context.WithCancel(o.t.Context())
	var clients sync.WaitGroup
	stop = func() {
		cancel()
		clients.Wait()
	}
	o.t.Cleanup(stop)
	for range 64 {
		c, err := (&redisconn.Server{Network: "tcp", Address: addresses[0]}).Dial(ctx)
		o.Cluster.Must(err)
		testenv.Succeeds(o.t, "SELECT", func() error {
			_, err := c.Do(wholekey.Words("SELECT", table))
			return err
		})
		clients.Go(func() {
			defer c.Close()
			for ctx.Err() == nil {
				if _, err := c.Do(wholekey.Words("EVAL_RO", "while true do end", "1", "k")); errors.Is(err, redisconn.ErrLost) {
					return
				}
			}
		})
	}
	return stop
}

// awaitSeries waits until the first replica server has a series that matches a pattern and whose
// value is at least least.
func (o *operator) awaitSeries(pattern string, least float64) {
	o.t.Helper()
	testenv.Succeeds(o.t, fmt.Sprintf("%s to reach %v", pattern, least), func() error {
		found := regexp.MustCompile(`(?m)^`+pattern+` (\S+)$`).FindAllStringSubmatch(o.replicaMetrics(), -1)
		for _, m := range found {
			if value, err := strconv.ParseFloat(m[1], 64); err == nil && value >= least {
				return nil
			}
		}
		return fmt.Errorf("found %q", found)
	})
}

func (o *operator) replicaMetrics() string {
	o.t.Helper()
	r, err := (&http.Client{Timeout: testenv.Timeout}).Get("http://" + o.Cluster.Replicas()[0] + "/metrics")
	o.Cluster.Must(err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	o.Cluster.Must(err)
	return string(body)
}

func TestHealthNamesTheTableThatOverloadsAServer(t *testing.T) {
	t.Parallel()
	testcluster.DefaultLimits(t)
	o := &operator{t: t, World: fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Shards: 1, Redis: true,
		Tables: []onebox.Table{{Name: "quiet", Partitions: 1, Replicas: 1}, {Name: "noisy", Partitions: 1, Replicas: 1}},
	})}
	o.await("health")
	stop := o.floodWithScripts("noisy")
	o.awaitEverywhere("overloaded", "table noisy uses")
	o.awaitSeries(`pegasus_table_busy_seconds_total\{place="lane",table="noisy"\}`, 1)
	o.awaitSeries(`pegasus_table_requests_queued\{table="noisy"\}`, 1)
	o.awaitSeries(`pegasus_table_queue_delay_seconds_total\{table="noisy"\}`, 1)
	o.awaitSeries(`pegasus_lane_jobs_total\{lane="eval.*"\}`, 1)
	testenv.Succeeds(t, "the console to show the queue", func() error {
		page, err := o.metaPage("/api/v1/table?name=noisy")
		var p struct {
			Table  struct{ Queue struct{ Delay int64 } }
			Queues []struct{ Node string }
		}
		if err != nil || json.Unmarshal([]byte(page), &p) != nil || len(p.Queues) != 1 || p.Table.Queue.Delay == 0 {
			return fmt.Errorf("%v: %s", err, page)
		}
		return nil
	})

	stop()
	o.awaitSeries(`pegasus_table_requests_shed_total\{reason="(?:expired|abandoned)",table="noisy"\}`, 1)
	o.await("health")

	o.await("drop noisy --yes")
	testenv.Eventually(t, "the series of the dropped table disappear", func() bool {
		return !strings.Contains(o.replicaMetrics(), `table="noisy"`)
	})
}
