package scenario

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The loops scenario counts the work per operation as servers get more event loops. Counts depend
// far less than times on whether the machine has a core for each loop.
//
// At constant total load, every cluster has the partitions and the requests in flight of the
// largest one. At constant load per loop, both are proportional to the number of loops.

const perLoopTable = "per_loop"

// kernelEvents are the columns that need the kernel's cooperation.
var kernelEvents = []struct {
	name string
	open func([]perf.Process) (*perf.KernelCounter, error)
}{{"instructions", perf.CountInstructions}, {"system calls", perf.CountSystemCalls}}

var idleColumns = []column{
	loadName("per server"), contenderName("loops"), extra("wake-ups/s", 0), extra("log syncs/s", 0), extra("connections", 0), extra("threads", 0),
}

func loopsStages(s *session) (stages []stage) {
	most := slices.Max(s.counts)
	for _, loops := range s.counts {
		st := stage{before: watchReplicasOnly, contenders: []contender{s.cluster(strconv.Itoa(loops), func(c *onebox.Options) {
			c.Metas, c.Shards, c.NoShardPorts = 1, loops, s.noShardPorts
			c.Tables = []onebox.Table{ // a primary for each loop of each server
				{Name: benchTable, Partitions: s.servers * most, Replicas: s.servers},
				{Name: perLoopTable, Partitions: s.servers * loops, Replicas: s.servers},
			}
		})}}
		for _, l := range []struct {
			name, table  string
			conns, depth int
			preload      bool
		}{
			{"constant load per loop", perLoopTable, s.config.Conns, max(1, s.config.Depth*loops/most), true},
			{"constant total load", benchTable, s.config.Conns, s.config.Depth, true},
			{"one request at a time", benchTable, 1, 1, false},
		} {
			for _, kind := range []perf.Kind{perf.Get, perf.Put} {
				st.loads = append(st.loads, load{
					name: fmt.Sprint(l.name, ", ", kind), preload: l.preload && kind == perf.Get, measure: s.bind(countEvents),
					set: func(c *perf.Config) {
						c.Table, c.Conns, c.Depth, c.Work.Mix = l.table, l.conns, l.depth, perf.Mix{kind: 1}
					},
				})
			}
		}
		st.loads = append(st.loads, load{name: "idle", measure: s.bind(observeIdle), columns: idleColumns})
		stages = append(stages, st)
	}
	return stages
}

// countEvents measures a load with the kernel events that can be counted.
func countEvents(s *session, _ *target, c perf.Config) *sample {
	counters, counts := map[string]*perf.KernelCounter{}, values{}
	for _, event := range kernelEvents {
		if counter, err := event.open(c.Processes); err != nil {
			s.footnote(fmt.Sprintf("%s are not counted: %v", event.name, err))
		} else {
			counters[event.name] = counter
			defer counter.Close()
		}
	}
	add := func(sign float64) {
		for name, counter := range counters {
			n, err := counter.Read()
			s.check(err)
			counts[name] += sign * float64(n)
		}
	}
	c.During = func(ctx context.Context) error {
		add(-1)
		<-ctx.Done()
		add(1)
		return nil
	}
	m := s.perform(c)
	for name, n := range counts {
		m.extra[name] = n / float64(m.Ops)
	}
	return m
}

// observeIdle measures a cluster without clients. The warm-up lets the last writes settle.
func observeIdle(s *session, _ *target, c perf.Config) *sample {
	s.sleep(c.Warmup)
	r, err := perf.Observe(c.Processes, func() error { s.sleep(c.Duration); return nil })
	s.check(err)
	threads, err := perf.Threads(c.Processes)
	s.check(err)
	servers, connections := float64(len(c.Processes)), 0.0
	for _, p := range c.Processes {
		counters, err := p.DebugCounters()
		s.check(err)
		connections += float64(counters["connections"])
	}
	perSecond := func(n uint64) float64 { return float64(n) / r.Elapsed.Seconds() / servers }
	return &sample{extra: values{
		"wake-ups/s": perSecond(r.Wakeups()), "log syncs/s": perSecond(r.Counter("log_syncs")),
		"connections": connections / servers, "threads": float64(len(threads)) / servers,
	}}
}
