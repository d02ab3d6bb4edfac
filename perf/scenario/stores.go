package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"pegasus/conf/onebox"
	"pegasus/perf"
	"pegasus/perf/chart"
)

// The stores scenario compares the cluster of `make onebox` with stores of the same durability, and
// with Redis and Kvrocks as they come. One load generator drives them all.

const (
	oneboxName  = "Pegasus"
	waitingName = "Redis, 2 replicas, WAITAOF"
	etcdName    = "etcd, 3 members"
)

func storesStages(s *session) []stage {
	// A pipeline covers consecutive records, which must all exist.
	pipeline := uint64(s.config.Depth)
	s.config.Work.Records = (s.config.Work.Records + pipeline - 1) / pipeline * pipeline
	st := stage{
		contenders: []contender{
			s.cluster(oneboxName, func(c *onebox.Options) { c.Tables, c.SpreadDatabase, c.Debug = onebox.DefaultTables, true, false }),
			s.rival(waitingName, perf.StartSyncingRedises, true),
			s.etcdGroup(etcdName),
			s.rival("Redis, in memory only", perf.StartRedis, true),
			s.rival("Kvrocks, default settings", func(ctx context.Context, dir string) (*perf.RedisServer, error) {
				return perf.StartKvrocks(ctx, dir)
			}, true),
		},
		before: func(t *target) {
			if t.cluster != nil {
				for _, server := range (&perf.Pegasus{Metas: t.config.Metas, Table: t.config.Table}).Servers(s.ctx) {
					s.footnote("Pegasus " + server.Version)
				}
			}
			s.preload(storeLoad(s, t, t.config, true, t.config.Depth))
		},
	}
	for _, command := range []string{"GET", "SET"} {
		for _, keys := range slices.Compact([]int{1, s.config.Depth}) {
			name := command
			if keys > 1 {
				name = fmt.Sprintf("%s, %d in a pipeline", command, keys)
			}
			st.loads = append(st.loads, load{name: name, measure: func(t *target, c perf.Config) *sample {
				m := s.perform(storeLoad(s, t, c, command == "SET", keys))
				m.PerSec, m.ServerUSPerOp = m.PerSec*float64(keys), m.ServerUSPerOp/float64(keys)
				return m
			}})
		}
	}
	return []stage{st}
}

// storeLoad configures --conns clients that each send so many keys at once and await the replies.
// For etcd, several keys are one transaction.
func storeLoad(s *session, t *target, c perf.Config, writes bool, keys int) perf.Config {
	kind := perf.Get
	switch {
	case writes && keys > 1:
		kind = perf.MultiPut
	case writes:
		kind = perf.Put
	case keys > 1:
		kind = perf.MultiGet
	}
	c.Work.Mix, c.Work.SortKeys, c.Work.Batch = perf.Mix{kind: 1}, c.Depth, keys
	c.Conns, c.Depth = 1, c.Conns
	pool := &perf.RedisPool{Addresses: []string{t.redis.Address}, Timeout: time.Minute}
	var err error
	switch {
	case t.etcd != nil:
		c.Driver, err = t.etcd.Leader(s.ctx)
		s.check(err)
		return c
	case t.cluster != nil:
		pool.Addresses, err = t.cluster.Redis()
		s.check(err)
	case t.name == waitingName && writes:
		// A replica of Redis reports its offsets when asked, which may be before its sync, and
		// otherwise once a second. After WAIT, WAITAOF asks again, which spares Redis those pauses.
		pool.Then = [][]string{{"WAIT", "2", "0"}, {"WAITAOF", "1", "2", "0"}}
	}
	pool.Database, c.Driver = "0", pool
	return c
}

// recordStores writes the file from which `make docs` draws the chart.
func recordStores(s *session) {
	c, first := &s.config, s.results[0].rounds[0]
	run := chart.Run{
		Date:    first.Started.Format(time.DateOnly),
		Machine: strings.TrimSpace(fmt.Sprintf("%d cores %s", first.Machine.CPUs, first.Machine.Model)),
		Method: fmt.Sprintf("Keys per second of %d clients on %d keys with values of %d bytes; medians of %d rounds",
			c.Conns, c.Work.Records, c.Work.ValueSize, s.rounds),
		Versions: s.footnotes,
	}
	for _, r := range s.results {
		medianOf := func(of figure) float64 { return math.Round(100*perf.MedianOf(r.values(of))) / 100 }
		rounds := r.values(func(m *sample) float64 { return math.Round(m.PerSec) })
		run.Results = append(run.Results, chart.Result{
			Load: r.load.name, Store: r.target.name, Durable: slices.Contains([]string{oneboxName, waitingName, etcdName}, r.target.name),
			KeysPerSecond: perf.MedianOf(rounds), Rounds: rounds, ServerMicros: medianOf(serverCPU),
			P50Millis: medianOf(func(m *sample) float64 { return p50(m) / 1000 }),
			P99Millis: medianOf(func(m *sample) float64 { return p99(m) / 1000 }),
		})
	}
	s.writeFile(s.output, func(w io.Writer) error {
		out := json.NewEncoder(w)
		out.SetIndent("", " ")
		return out.Encode(run)
	})
	s.printf("the record is in %s", s.output)
}
