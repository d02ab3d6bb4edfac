package scenario

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The loops scenario counts the work per operation as servers get more event loops. Counts depend
// far less than times on whether the machine has a core for each loop.
//
// At constant total load, every cluster has the partitions and the requests in flight of the
// largest one. At constant load per loop, both are proportional to the number of loops.

const (
	maxLoops     = 64
	perLoopTable = "per_loop"
)

func parseLoops(text string) ([]int, error) {
	counts, err := parseCounts(text)
	if err != nil || slices.Max(counts) > maxLoops {
		return nil, fmt.Errorf("want numbers of event loops from 1 to %d, by commas", maxLoops)
	}
	return counts, nil
}

// kernelEvents are the columns that need the kernel's cooperation.
var kernelEvents = []struct {
	name string
	open func([]perf.Process) (*perf.KernelCounter, error)
}{{"instructions", perf.CountInstructions}, {"system calls", perf.CountSystemCalls}}

// loopsRun collects the results of the scenario.
type loopsRun struct {
	o           *options
	most        int // loops of the largest cluster
	loaded      map[string][][]any
	idle        [][]any
	unavailable map[string]error // by kernel event
}

// The loads, in the order of the output.
const (
	loadPerLoop = "constant load per loop"
	loadTotal   = "constant total load"
	loadSingle  = "one request at a time"
)

func runLoops(ctx context.Context, o *options, start starter, stdout io.Writer) error {
	l := &loopsRun{o: o, most: slices.Max(o.loops), loaded: map[string][][]any{}, unavailable: map[string]error{}}
	for _, loops := range o.loops {
		change := func(c *onebox.Options) {
			c.Metas, c.Shards, c.NoShardPorts = 1, loops, o.noShardPorts
			c.Tables = []onebox.Table{ // a primary for each loop of each server
				{Name: benchTable, Partitions: o.servers * l.most, Replicas: o.servers},
				{Name: perLoopTable, Partitions: o.servers * loops, Replicas: o.servers},
			}
		}
		if err := start.with(ctx, change, func(c *onebox.Cluster) error { return l.measure(ctx, c, loops) }); err != nil {
			return fmt.Errorf("%d loops: %w", loops, err)
		}
	}
	return l.write(stdout)
}

// measure runs all loads on one cluster, and then leaves it idle.
func (l *loopsRun) measure(ctx context.Context, cluster *onebox.Cluster, loops int) error {
	base, err := l.o.onReplicaServers(ctx, cluster)
	if err != nil {
		return err
	}
	if err := whole(ctx, cluster, perLoopTable, l.o.servers); err != nil {
		return err
	}
	counters := make([]*perf.KernelCounter, len(kernelEvents))
	for i, event := range kernelEvents {
		if counters[i], err = event.open(base.Processes); err != nil {
			l.unavailable[event.name] = err
			continue
		}
		defer counters[i].Close()
	}
	for _, load := range []struct {
		name, table  string
		conns, depth int
		preload      bool
	}{
		{loadPerLoop, perLoopTable, base.Conns, max(1, base.Depth*loops/l.most), true},
		{loadTotal, benchTable, base.Conns, base.Depth, true},
		{loadSingle, benchTable, 1, 1, false},
	} {
		c := base
		c.Driver, c.Table, c.Conns, c.Depth, c.Preload = nil, load.table, load.conns, load.depth, load.preload
		for _, kind := range []perf.Kind{perf.Get, perf.Put} {
			c.Work.Mix = perf.Mix{kind: 1}
			cells, err := countLoad(ctx, c, counters)
			if err != nil {
				return fmt.Errorf("%s, %v: %w", load.name, kind, err)
			}
			l.loaded[load.name] = append(l.loaded[load.name], append([]any{kind, loops, c.Conns * c.Depth}, cells...))
			c.Preload = false
		}
	}
	return l.measureIdle(ctx, base, loops)
}

// countLoad measures one load and returns its counts per operation. A nil counter yields a dash.
func countLoad(ctx context.Context, c perf.Config, counters []*perf.KernelCounter) (cells []any, err error) {
	var before, after []uint64
	c.During = func(ctx context.Context) (err error) {
		if before, err = readAll(counters); err != nil {
			return err
		}
		<-ctx.Done()
		after, err = readAll(counters)
		return err
	}
	r, err := perf.Run(ctx, c)
	if err != nil {
		return nil, err
	}
	if r.Ops == 0 {
		return nil, fmt.Errorf("%w: %v", errNothing, r.Errors)
	}
	perOp := func(n uint64) string { return fmt.Sprintf("%.2f", float64(n)/float64(r.Ops)) }
	for i, counter := range counters {
		cell := "-"
		if counter != nil {
			cell = perOp(after[i] - before[i])
		}
		cells = append(cells, cell)
	}
	return append(cells, perOp(r.Counter("log_syncs")), perOp(r.Wakeups()), perOp(r.Counter("cross_loop_messages")),
		fmt.Sprintf("%.2f", r.AllocsPerOp), fmt.Sprintf("%.1f", r.ServerUSPerOp), r.Failed), nil
}

func readAll(counters []*perf.KernelCounter) (values []uint64, err error) {
	values = make([]uint64, len(counters))
	for i, counter := range counters {
		if counter == nil {
			continue
		}
		if values[i], err = counter.Read(); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// measureIdle adds the row of a cluster without clients. The warm-up lets the last writes settle.
func (l *loopsRun) measureIdle(ctx context.Context, c perf.Config, loops int) error {
	pause := func(d time.Duration) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := pause(c.Warmup); err != nil {
		return err
	}
	r, err := perf.Observe(c.Processes, func() error { return pause(c.Duration) })
	if err != nil {
		return err
	}
	threads, err := perf.Threads(c.Processes)
	if err != nil {
		return err
	}
	var connections uint64
	for _, p := range c.Processes {
		values, err := p.DebugCounters()
		if err != nil {
			return err
		}
		connections += values["connections"]
	}
	servers := len(c.Processes)
	perSecond := func(n uint64) string { return fmt.Sprintf("%.0f", float64(n)/r.Elapsed.Seconds()/float64(servers)) }
	l.idle = append(l.idle, []any{loops, perSecond(r.Wakeups()), perSecond(r.Counter("log_syncs")), int(connections) / servers, len(threads) / servers})
	return nil
}

func (l *loopsRun) write(stdout io.Writer) error {
	t := newTable(stdout)
	for _, load := range []string{loadPerLoop, loadTotal, loadSingle} {
		_, _ = fmt.Fprintf(t.w, "%s; all replica servers, per operation\n", load)
		t.row("op", "loops", "in flight", "instructions", "system calls", "log syncs", "wake-ups", "cross-loop", "allocations", "CPU us", "failed")
		rows := l.loaded[load]
		slices.SortStableFunc(rows, func(a, b []any) int { return strings.Compare(fmt.Sprint(a[0]), fmt.Sprint(b[0])) })
		for _, row := range rows {
			t.row(row...)
		}
		t.row()
	}
	_, _ = fmt.Fprintln(t.w, "idle; per server")
	t.row("loops", "wake-ups/s", "log syncs/s", "connections", "threads")
	for _, row := range l.idle {
		t.row(row...)
	}
	for _, event := range kernelEvents {
		if err := l.unavailable[event.name]; err != nil {
			_, _ = fmt.Fprintf(t.w, "%s are not counted: %v\n", event.name, err)
		}
	}
	return t.w.Flush()
}

// onReplicaServers is onBenchTable without the meta servers among the watched processes.
func (o *options) onReplicaServers(ctx context.Context, cluster *onebox.Cluster) (perf.Config, error) {
	c, err := o.onBenchTable(ctx, cluster)
	if err != nil {
		return c, err
	}
	c.Processes = slices.DeleteFunc(c.Processes, func(p perf.Process) bool { return !strings.HasPrefix(p.Name, onebox.Replica.String()) })
	if len(c.Processes) != o.servers {
		return c, errors.New("a replica server is not running")
	}
	return c, nil
}
