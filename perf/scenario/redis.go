package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/perf"
)

// Databases 1 and 2. Database 0 is benchTable, which gets the slot layout.
const (
	plainTable  = "plain"
	singleTable = "single"
)

// idleWorkers is the number of blocked clients whose CPU use is measured.
const idleWorkers = 200

var idleHead = fmt.Sprintf("%% of a core for %d idle", idleWorkers)

// rival is a Redis or Kvrocks. If it is optional, a missing program is only noted.
func (s *session) rival(name string, start func(context.Context, string) (*perf.RedisServer, error), optional bool) contender {
	return func() []*target {
		t, err := s.redisServer(name, start)
		switch missing := errors.Is(err, exec.ErrNotFound); {
		case missing && optional:
			s.footnote("not measured: " + err.Error())
		case missing:
			s.check(fmt.Errorf("%w; Debian's package redis-server brings both programs", err))
		case s.check(err):
			return []*target{t}
		}
		return nil
	}
}

// redisStages runs redis-benchmark against servers that sync one copy, and against each layout.
func redisStages(s *session) []stage {
	st := stage{contenders: []contender{
		s.rival("Redis, appendfsync always", perf.StartSyncingRedis, false),
		s.rival("the same with 2 replicas", perf.StartSyncingRedises, false),
		s.rival("Kvrocks, synced", perf.StartSyncingKvrocks, true),
		func() []*target { return redisLayouts(s) },
	}}
	if s.withFloor {
		st.contenders = append(st.contenders, func() []*target { return redisFloor(s) })
	}
	st.loads = []load{{name: "BLPOP", once: true, measure: s.bind(measureWakeUps), columns: []column{
		contenderName("BLPOP"), extra("RPUSH ms", 2), extra("then p50 ms", 2), extra("then p99 ms", 2), extra(idleHead, 1),
	}}}
	c := &s.config
	s.footnote(fmt.Sprintf("redis-benchmark -c %d -r %d -d %d", c.Conns, c.Work.Records, c.Work.ValueSize))
	s.footnote("the rows for slots are valid only with a redis-benchmark before 7.4: later versions read keys that do not exist")
	for _, command := range perf.RedisCommands {
		for _, pipeline := range slices.Compact([]int{1, c.Depth}) {
			l := perf.RedisLoad{Command: command, Conns: c.Conns, Pipeline: pipeline, Records: int(c.Work.Records), ValueSize: c.Work.ValueSize}
			rates := map[*target]float64{} // of the last run
			st.loads = append(st.loads, load{name: command.Name(), preload: pipeline == 1, measure: func(t *target, c perf.Config) *sample {
				if c.Preload {
					s.check(t.redis.Fill(s.ctx, l))
				}
				if t.name == redisFloorName && !command.Writes() {
					return nil
				}
				if s.round == 0 && (c.Ops == 0 || c.Warmup > 0) { // calibration is also the warm-up
					rates[t] = calibrate(s, t.redis, l, c.Warmup)
				}
				m := redisBenchmark(s, t.redis, l, cmp.Or(int(c.Ops), max(int(rates[t]*c.Duration.Seconds()), calibrationOps)))
				rates[t] = m.PerSec
				if c.Ops > 0 { // redis-benchmark fails at the first error reply
					_, _ = fmt.Fprintf(c.Progress, "%d operations succeeded, 0 failed\n", m.Ops)
				}
				return m
			}})
		}
	}
	return []stage{st}
}

const redisFloorName = "floor with RocksDB"

// redisFloor is three C programs that log, sync and store the records of the commands that write.
func redisFloor(s *session) []*target {
	group, err := perf.StartFloorGroup(s.ctx, perf.FloorGroupOptions{Dir: s.tempDir(), Rows: &perf.FloorRows{
		CXXFlags: strings.Fields(s.floorCXX), LDFlags: strings.Fields(s.floorLD), CacheMiB: 256, SortKeys: 1,
	}})
	if !s.check(err) {
		return nil
	}
	s.onStop(group.Close)
	return []*target{{name: redisFloorName, config: s.config, redis: group.RedisTarget()}}
}

// redisLayouts is a cluster with a table, and so a target, for each layout.
func redisLayouts(s *session) (targets []*target) {
	started := s.cluster("", func(c *onebox.Options) {
		c.Redis = true
		for _, name := range []string{plainTable, singleTable} {
			c.Tables = append(c.Tables, onebox.Table{Name: name, Partitions: 8, Replicas: s.servers})
		}
	})()
	if !s.ok() {
		return nil
	}
	t := started[0]
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		for _, spec := range []clientlib.TableSpec{
			{Name: benchTable, Partitions: 8, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSlots}},
			{Name: singleTable, Partitions: 1, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle}},
		} {
			spec.Replicas = int32(s.servers)
			s.check(client.DropTable(ctx, spec.Name))
			_, err := client.CreateTable(ctx, spec)
			s.check(err)
			s.check(client.WaitHealthy(ctx, spec.Name, s.servers))
		}
		ports, errPorts := t.cluster.Redis()
		single, err := client.QueryConfig(ctx, singleTable)
		if err := errors.Join(errPorts, err); err != nil {
			return err
		}
		primary := slices.Index(t.cluster.Replicas(), single.Partitions[0].Primary.String())
		if primary < 0 {
			return fmt.Errorf("table %s has no primary", singleTable)
		}
		add := func(name string, redis perf.RedisTarget) {
			redis.Processes = t.config.Processes
			targets = append(targets, &target{name: name, config: t.config, redis: redis})
		}
		add("Pegasus, 3 synced copies", perf.RedisTarget{Address: ports[0], Database: 1})
		add("Pegasus by slots, --cluster", perf.RedisTarget{Address: ports[0], Servers: s.servers})
		add("Pegasus single, at the primary", perf.RedisTarget{Address: ports[primary], Database: 2})
		return nil
	})
	return targets
}

func measureWakeUps(s *session, t *target, c perf.Config) *sample {
	if t.redis.Servers > 0 || t.name == redisFloorName { // the measuring client does not follow MOVED, and the floor does not block
		return nil
	}
	// The worker is one connection, so it gets one connection's share of the operations.
	f, err := t.redis.MeasureWakeUps(s.ctx, idleWorkers, int(c.Ops)/c.Conns, c.Duration)
	s.check(err)
	return &sample{extra: values{
		"RPUSH ms": 1000 * f.Push.Seconds(), "then p50 ms": 1000 * f.P50.Seconds(), "then p99 ms": 1000 * f.P99.Seconds(), idleHead: 100 * f.IdleCores,
	}}
}

// redisBenchmark runs redis-benchmark once.
func redisBenchmark(s *session, t perf.RedisTarget, l perf.RedisLoad, ops int) *sample {
	f, err := t.Measure(s.ctx, l, ops)
	s.check(err)
	return &sample{Report: perf.Report{
		Conns: l.Conns, Depth: l.Pipeline, Ops: int64(f.Ops), PerSec: f.PerSec, ServerUSPerOp: f.ServerUSPerOp, All: perf.Latencies{P50: f.P50, P99: f.P99},
	}}
}

// calibrationOps is the size of the first run, which estimates a server's speed: redis-benchmark
// takes a number of operations, not a duration.
const calibrationOps = 1024

// calibrate returns a server's rate, from growing runs until one lasts at least so long. Short runs
// are useless with --cluster, where redis-benchmark counts time in steps of 250 ms.
func calibrate(s *session, t perf.RedisTarget, l perf.RedisLoad, least time.Duration) float64 {
	for ops := calibrationOps; ; ops *= 4 {
		if m := redisBenchmark(s, t, l, ops); !s.ok() || float64(ops) >= m.PerSec*least.Seconds() {
			return m.PerSec
		}
	}
}
