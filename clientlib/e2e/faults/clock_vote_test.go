package faults

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/testenv"
)

// awaitSkewed waits until health lists clock_skew for exactly these servers.
func (w *world) awaitSkewed(servers ...string) {
	w.t.Helper()
	testenv.Succeeds(w.t, "clock_skew in health", func() error {
		text, _ := w.Shell().Try(w.t, "pegasus-shell health") // it fails if there is a warning
		if !strings.Contains(text, "[summary]") {
			return fmt.Errorf("no list:\n%s", text)
		}
		var lines string
		for line := range strings.Lines(text) {
			if strings.Contains(line, problem.ClockSkew.Name) {
				lines += line
			}
		}
		for _, n := range w.Nodes {
			if strings.Contains(lines, n.Address) != slices.Contains(servers, n.Name) {
				return fmt.Errorf("the entry of %s is wrong:\n%s", n.Name, text)
			}
		}
		return nil
	})
}

// expectLive checks that every partition shows the records of writeWithTTL with their lifetime.
func (w *world) expectLive() {
	w.t.Helper()
	ctx := testcluster.Context(w.t)
	tb, err := w.client.OpenTable(ctx, table)
	w.Must(err)
	for i := range 8 * partitions {
		if ttl, err := tb.TTL(ctx, fmt.Append(nil, i), nil); err != nil || ttl < 1200 || ttl > 1801 {
			w.t.Fatalf("record %d lives for %d s, error %v; want about 1800 s", i, ttl, err)
		}
	}
}

func (w *world) writeWithTTL() {
	w.t.Helper()
	ctx := testcluster.Context(w.t)
	tb, err := w.client.OpenTable(ctx, table)
	w.Must(err)
	for i := range 8 * partitions {
		w.Must(tb.SetTTL(ctx, fmt.Append(nil, i), nil, []byte("v"), 30*time.Minute))
	}
}

func TestClusterTimeOutlastsTheMetaServers(t *testing.T) {
	t.Parallel()
	w := open(t, onebox.Options{})
	w.writeWithTTL()
	leader, replica := w.metaLeader().Name, w.busiest()
	for _, n := range w.Nodes {
		w.AwaitClockOffset(n.Name, 0, true)
	}
	w.ShiftClock(leader, -oneYear)
	w.ShiftClock(replica, oneYear)
	w.AwaitClockOffset(leader, -oneYear, true)
	w.AwaitClockOffset(replica, oneYear, true)
	w.awaitSkewed(leader, replica)
	w.expectLive()

	// Without the meta servers nothing confirms a step, even of all clocks.
	w.Must(w.Kill(w.Names(onebox.Meta)...))
	for _, name := range w.Names(onebox.Replica) {
		w.ShiftClock(name, time.Hour)
	}
	for _, name := range w.Names(onebox.Replica) {
		w.AwaitClockOffset(name, time.Hour, true)
	}
	w.expectLive()
}

func TestColdStartWithWrongClocks(t *testing.T) {
	testcluster.ShortLeases(t)
	w := open(t, onebox.Options{Metas: 1, Replicas: 4})
	w.writeWithTTL()
	meta, replica := w.Names(onebox.Meta)[0], w.busiest()
	w.Must(w.Stop())
	w.ShiftClock(meta, oneYear)
	w.ShiftClock(replica, oneYear)

	// The two wrong clocks agree, but are no majority of the five.
	w.Must(w.RestartProcess(meta))
	w.Must(w.RestartProcess(replica))
	w.AwaitClockOffset(meta, 0, false)
	w.AwaitClockOffset(replica, 0, false)

	right := slices.DeleteFunc(w.Names(onebox.Replica), func(name string) bool { return name == replica })
	w.Must(w.Start(right...))
	for _, name := range right { // the first to start may have taken the provisional time
		w.AwaitClockOffset(name, 0, true)
	}
	w.AwaitClockOffset(meta, oneYear, true)
	w.AwaitClockOffset(replica, oneYear, true)
	w.expectLive()

	w.ShiftClock(meta, 0)
	w.awaitSkewed(replica)
}
