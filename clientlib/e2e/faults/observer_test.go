package faults

import (
	"context"
	"slices"
	"sync"
	"time"

	"pegasus/netcore/proto"
)

// queryTimeout covers the time that `health` waits for unreachable servers.
const queryTimeout = 10 * time.Second

// observer polls the meta servers in the background, so that a test also learns of passing states.
type observer struct {
	mu       sync.Mutex
	configs  []observedConfig
	problems []proto.Problem // the first sighting of each name and server
	latest   []proto.Problem // those of the last answer
	reports  int             // answers of `health`
}

type observedConfig struct {
	at time.Time
	proto.PartitionConfiguration
}

// observe starts an observer with its own client, whose queries do not refresh the routes of the
// traffic.
func (w *world) observe(interval time.Duration) *observer {
	o, client := &observer{}, w.Connect()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	poll := func(interval time.Duration, query func(context.Context)) {
		running.Go(func() {
			for ; ctx.Err() == nil; hold(interval) {
				ctx, cancel := context.WithTimeout(ctx, queryTimeout)
				query(ctx)
				cancel()
			}
		})
	}
	poll(interval, func(ctx context.Context) {
		if config, err := client.QueryConfig(ctx, table); err == nil {
			o.addConfigs(config.Partitions)
		}
	})
	poll(max(interval, 500*time.Millisecond), func(ctx context.Context) {
		if health, err := w.admin().Health(ctx); err == nil {
			o.addProblems(health.Problems)
		}
	})
	w.t.Cleanup(func() {
		cancel()
		running.Wait()
		if w.t.Failed() {
			for _, c := range o.configs {
				w.t.Logf("%s %v: ballot %d, %v %v", c.at.Format(clockFormat), c.PID, c.Ballot, c.Primary, c.Secondaries)
			}
			for _, p := range o.problems {
				w.t.Logf("health has listed %s %s %s: %s", p.Name, p.Server, p.Subject, p.Detail)
			}
		}
	})
	return o
}

func (o *observer) addConfigs(configs []proto.PartitionConfiguration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range configs {
		if !slices.ContainsFunc(o.configs, func(known observedConfig) bool { return known.PID == c.PID && known.Ballot == c.Ballot }) {
			o.configs = append(o.configs, observedConfig{time.Now(), c})
		}
	}
}

func (o *observer) addProblems(problems []proto.Problem) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reports++
	o.latest = problems
	for _, p := range problems {
		if !slices.ContainsFunc(o.problems, func(known proto.Problem) bool { return known.Name == p.Name && known.Server == p.Server }) {
			o.problems = append(o.problems, p)
		}
	}
}

// configsSince returns the configurations that were first seen after a time, oldest first.
func (o *observer) configsSince(from time.Time) []observedConfig {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.configs), func(c observedConfig) bool { return c.at.Before(from) })
}

// current returns the problems of the last answer of `health`, or false before the first answer.
func (o *observer) current() ([]proto.Problem, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.latest, o.reports > 0
}

// listed returns the problems of one name that `health` has ever listed, and the number of its
// answers.
func (o *observer) listed(name string) (problems []proto.Problem, reports int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.problems), func(p proto.Problem) bool { return p.Name != name }), o.reports
}
