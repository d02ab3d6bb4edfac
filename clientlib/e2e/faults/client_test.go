package faults

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// tellTale counts the questions about tables that a client asks metas.
type tellTale struct{ asked atomic.Int64 }

func (o *tellTale) Observe(e clientlib.Event) {
	if e.Kind == clientlib.EventAsked && e.Op == proto.CodeCMQueryPartitionConfigByIndex {
		o.asked.Add(1)
	}
}

// maxQueries bounds the route queries that package route allows for one table in a given time. Its
// usual pause is 0.2 s, spread from half of that; during an election a round asks each meta server.
// Pauses start shorter after each change of a route. Neither term depends on the number of callers.
func maxQueries(took time.Duration) int64 {
	const shortestPause, metas, perChange = 100 * time.Millisecond, 3, 5
	return perChange*partitions + metas*int64(1+took/shortestPause)
}

// counters are many callers of one client, each of which increments a counter of its own.
type counters struct {
	t     *testing.T
	tb    *clientlib.Table
	stop  atomic.Bool
	wg    sync.WaitGroup
	acked []atomic.Int64
	doubt []atomic.Int64
	good  atomic.Int64
}

func startCounters(t *testing.T, tb *clientlib.Table, callers int) *counters {
	c := &counters{t: t, tb: tb, acked: make([]atomic.Int64, callers), doubt: make([]atomic.Int64, callers)}
	for i := range callers {
		c.wg.Go(func() {
			for !c.stop.Load() {
				c.increment(i)
			}
		})
	}
	return c
}

// increment checks that an operation ends in time, and in a class that fits.
func (c *counters) increment(i int) {
	ctx, cancel := context.WithTimeout(context.Background(), opTimeout)
	defer cancel()
	from := time.Now()
	_, err := c.tb.Incr(ctx, fmt.Appendf(nil, "counter%d", i), sortKey, 1)
	if took := time.Since(from); took > opTimeout+testcluster.Timeout {
		c.t.Errorf("an operation with a deadline of %v took %v: %v", opTimeout, took, err)
	}
	switch {
	case err == nil:
		c.acked[i].Add(1)
		c.good.Add(1)
	case errors.Is(err, clientlib.ErrUnknownOutcome):
		if unknownBeforeDeadline(err) {
			c.t.Errorf("increment: %v", err)
		}
		c.doubt[i].Add(1)
	case !errors.Is(err, clientlib.ErrRetriable):
		c.t.Errorf("increment: %v", err)
	}
}

// progress waits until each caller could have had success since.
func (c *counters) progress() error {
	want := c.good.Load() + int64(len(c.acked))
	return testenv.Poll(testcluster.Timeout, func() error {
		if now := c.good.Load(); now < want {
			return fmt.Errorf("%d operations succeed, of which %d are wanted", now, want)
		}
		return nil
	})
}

// check compares the counters with what was acknowledged.
func (c *counters) check() {
	c.stop.Store(true)
	c.wg.Wait()
	doubts := int64(0)
	for i := range c.acked {
		value, err := c.tb.Get(testcluster.Context(c.t), fmt.Appendf(nil, "counter%d", i), sortKey)
		n, perr := strconv.ParseInt(string(value), 10, 64)
		acked, doubt := c.acked[i].Load(), c.doubt[i].Load()
		if err != nil || perr != nil || n < acked || n > acked+doubt {
			c.t.Errorf("counter %d is %q, %v; %d increments were acknowledged, %d are in doubt", i, value, err, acked, doubt)
		}
		doubts += doubt
	}
	c.t.Logf("%d increments acknowledged, %d in doubt", c.good.Load(), doubts)
}

// TestClientThroughFaults is about the client: under two hundred callers a server is killed, another stands still, the leader of
// the metas is killed, the table is dropped and made again. No operation hangs or ends in the wrong class, no counter is wrong,
// and the metas are asked a few times, not a few times for each caller.
func TestClientThroughFaults(t *testing.T) { simulate(t, 5*time.Millisecond, testClientThroughFaults) }

func testClientThroughFaults(t *testing.T) {
	testcluster.ShortLeases(t)
	w := open(t, onebox.Options{})
	const name, callers = "counters", 200
	create := func() {
		t.Helper()
		_, err := w.client.CreateTable(testcluster.Context(t), clientlib.TableSpec{Name: name, Partitions: partitions, Replicas: replicas, IfMissing: true})
		w.Must(err)
		w.Must(w.client.WaitHealthy(testcluster.Context(t), name, replicas))
	}
	create()
	tale := &tellTale{}
	client, err := clientlib.Dial(w.options(clientlib.Options{Observer: tale}))
	w.Must(err)
	t.Cleanup(func() { _ = client.Close() })
	tb, err := client.OpenTable(testcluster.Context(t), name)
	w.Must(err)
	c := startCounters(t, tb, callers)
	defer c.stop.Store(true)
	w.Must(c.progress())

	phase := func(what string, do func()) {
		t.Helper()
		before, from := tale.asked.Load(), time.Now()
		do()
		w.Must(c.progress())
		if n, took := tale.asked.Load()-before, time.Since(from); n > maxQueries(took) {
			t.Errorf("%s: the metas were asked %d times in %v", what, n, took)
		}
	}
	victim := w.busiest()
	phase("a server killed", func() { w.Must(w.Kill(victim)) })
	phase("and started", func() {
		w.Must(w.Start(victim))
		w.Must(w.client.WaitHealthy(testcluster.Context(t), name, replicas))
	})
	phase("a server paused", func() {
		w.Must(w.Pause(victim))
		hold(outage)
		w.Must(c.progress())
		w.Must(w.Resume(victim))
	})
	leader := w.metaLeader()
	phase("the leader of the metas killed", func() {
		w.Must(w.Kill(leader.Name))
		w.metaLeader()
		w.Must(w.Start(leader.Name))
	})
	w.Must(w.client.WaitHealthy(testcluster.Context(t), name, replicas))
	c.check()

	before, from := tale.asked.Load(), time.Now()
	w.Must(w.client.DropTable(testcluster.Context(t), name))
	w.Must(testenv.Poll(testcluster.Timeout, func() error {
		if _, err := tb.Get(testcluster.Context(t), []byte("counter0"), sortKey); !errors.Is(err, clientlib.ErrNoTable) || !errors.Is(err, clientlib.ErrRefused) {
			return fmt.Errorf("get from a table that was dropped: %v", err)
		}
		return nil
	}))
	create()
	if value, err := tb.Get(testcluster.Context(t), []byte("counter0"), sortKey); err != nil || value != nil {
		t.Errorf("a new table holds %q, %v", value, err)
	}
	if n, err := tb.Incr(testcluster.Context(t), []byte("counter0"), sortKey, 1); err != nil || n != 1 {
		t.Errorf("increment in the new table: %d, %v", n, err)
	}
	if n, took := tale.asked.Load()-before, time.Since(from); n > maxQueries(took) {
		t.Errorf("the table dropped and made again: the metas were asked %d times in %v", n, took)
	}
}
