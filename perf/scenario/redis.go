package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/perf"
)

// The Redis scenario runs redis-benchmark against the Redis port and against servers that sync one
// copy. All run throughout and are measured in turn; ratios are computed within a round.

var redisRounds = 3

// contender is a server of the comparison.
type contender struct {
	name string
	perf.RedisTarget
}

// rivals lists the other servers, starting with the baseline.
var rivals = []struct {
	name     string
	start    func(context.Context, string) (*perf.RedisServer, error)
	optional bool
}{
	{"Redis, appendfsync always", perf.StartSyncingRedis, false},
	{"the same with 2 replicas", perf.StartSyncingRedises, false},
	{"Kvrocks, synced", perf.StartSyncingKvrocks, true},
}

func runRedis(ctx context.Context, o *options, start starter, stdout io.Writer) error {
	var all []contender
	for _, r := range rivals {
		dir, err := os.MkdirTemp("", "pegasus-bench-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		s, err := r.start(ctx, dir)
		switch missing := errors.Is(err, exec.ErrNotFound); {
		case missing && r.optional:
			_, _ = fmt.Fprintf(stdout, "not measured: %v\n", err)
			continue
		case missing:
			return fmt.Errorf("%w; Debian's package redis-server brings both programs", err)
		case err != nil:
			return err
		}
		defer s.Close()
		_, _ = fmt.Fprintln(stdout, s.Version(ctx))
		all = append(all, contender{r.name, s.Target()})
	}
	return start.with(ctx, func(c *onebox.Options) {
		c.Redis = true
		for _, name := range []string{plainTable, singleTable} {
			c.Tables = append(c.Tables, onebox.Table{Name: name, Partitions: 8, Replicas: o.servers})
		}
	}, func(cluster *onebox.Cluster) error {
		own, err := layoutContenders(ctx, cluster, o.servers)
		if err != nil {
			return err
		}
		all = append(all, own...)
		if err := compareWakeUps(ctx, &o.config, all, stdout); err != nil {
			return err
		}
		return compareRedis(ctx, &o.config, all, stdout)
	})
}

// Databases 1 and 2. Database 0 is benchTable, which gets the slot layout.
const (
	plainTable  = "plain"
	singleTable = "single"
)

// layoutContenders prepares a table of each layout.
func layoutContenders(ctx context.Context, cluster *onebox.Cluster, servers int) ([]contender, error) {
	client, err := cluster.Client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for _, spec := range []clientlib.TableSpec{
		{Name: benchTable, Partitions: 8, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSlots}},
		{Name: singleTable, Partitions: 1, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle}},
	} {
		if err := client.DropTable(ctx, spec.Name); err != nil {
			return nil, err
		}
		spec.Replicas = int32(servers)
		if _, err := client.CreateTable(ctx, spec); err != nil {
			return nil, err
		}
	}
	for _, table := range []string{benchTable, plainTable, singleTable} {
		if err := whole(ctx, cluster, table, servers); err != nil {
			return nil, err
		}
	}
	ports, errPorts := cluster.Redis()
	processes, errProcesses := perf.ProcessesOf(cluster.Dir)
	single, err := client.QueryConfig(ctx, singleTable)
	if err := errors.Join(errPorts, errProcesses, err); err != nil {
		return nil, err
	}
	primary := slices.Index(cluster.Replicas(), single.Partitions[0].Primary.String())
	if primary < 0 {
		return nil, fmt.Errorf("table %s has no primary", singleTable)
	}
	return []contender{
		{"Pegasus, 3 synced copies", perf.RedisTarget{Address: ports[0], Processes: processes, Database: 1}},
		{"Pegasus by slots, --cluster", perf.RedisTarget{Address: ports[0], Processes: processes, Servers: servers}},
		{"Pegasus single, at the primary", perf.RedisTarget{Address: ports[primary], Processes: processes, Database: 2}},
	}, nil
}

// idleWorkers is the number of blocked clients whose CPU use is measured.
const idleWorkers = 200

func compareWakeUps(ctx context.Context, c *perf.Config, all []contender, stdout io.Writer) error {
	t := newTable(stdout)
	t.row("BLPOP", "RPUSH ms", "then p50 ms", "then p99 ms", fmt.Sprintf("%% of a core for %d idle", idleWorkers))
	ms := func(d time.Duration) string { return fmt.Sprintf("%.2f", 1000*d.Seconds()) }
	for _, s := range all {
		if s.Servers > 0 { // the measuring client does not follow MOVED
			continue
		}
		// The worker is one connection, so it gets one connection's share of the operations.
		f, err := s.MeasureWakeUps(ctx, idleWorkers, int(c.Ops)/c.Conns, c.Duration)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		t.row(s.name, ms(f.Push), ms(f.P50), ms(f.P99), fmt.Sprintf("%.1f", 100*f.IdleCores))
	}
	return t.w.Flush()
}

func compareRedis(ctx context.Context, c *perf.Config, all []contender, stdout io.Writer) error {
	load := perf.RedisLoad{Conns: c.Conns, Records: int(c.Work.Records), ValueSize: c.Work.ValueSize}
	_, _ = fmt.Fprintf(stdout, "redis-benchmark -c %d -r %d -d %d, medians of %d rounds\n", load.Conns, load.Records, load.ValueSize, redisRounds)
	t := newTable(stdout)
	t.row("op", "-P", "server", "ops/s", "times Redis", "server us/op", "times Redis", "p50 ms", "p99 ms")
	for _, load.Command = range perf.RedisCommands {
		for _, s := range all {
			if err := s.Fill(ctx, load); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
		for _, load.Pipeline = range slices.Compact([]int{1, c.Depth}) {
			runs, err := redisRuns(ctx, c, all, load)
			if err != nil {
				return err
			}
			for i, s := range all {
				median := func(of func(own, redis perf.RedisFigures) float64) float64 {
					var list []float64
					for round, own := range runs[i] {
						list = append(list, of(own, runs[0][round]))
					}
					return perf.MedianOf(list)
				}
				cells := []any{load.Command.Name(), load.Pipeline, s.name}
				for _, column := range redisColumns {
					cells = append(cells, fmt.Sprintf("%.*f", column.digits, median(column.of)))
				}
				t.row(cells...)
			}
		}
	}
	return t.w.Flush()
}

var redisColumns = []struct {
	digits int
	of     func(own, redis perf.RedisFigures) float64
}{
	{0, func(own, _ perf.RedisFigures) float64 { return own.PerSec }},
	{2, func(own, redis perf.RedisFigures) float64 { return own.PerSec / redis.PerSec }},
	{2, func(own, _ perf.RedisFigures) float64 { return own.ServerUSPerOp }},
	{2, func(own, redis perf.RedisFigures) float64 { return own.ServerUSPerOp / redis.ServerUSPerOp }},
	{2, func(own, _ perf.RedisFigures) float64 { return 1000 * own.P50.Seconds() }},
	{2, func(own, _ perf.RedisFigures) float64 { return 1000 * own.P99.Seconds() }},
}

// calibrationOps is the size of the first run, which estimates a server's speed: redis-benchmark takes a
// number of operations, not a duration.
const calibrationOps = 1024

// calibrate returns a server's rate, from growing runs until one lasts at least so long. Short runs
// are useless with --cluster, where redis-benchmark counts time in steps of 250 ms.
func calibrate(ctx context.Context, t perf.RedisTarget, load perf.RedisLoad, least time.Duration) (perSec float64, err error) {
	for ops := calibrationOps; ; ops *= 4 {
		f, err := t.Measure(ctx, load, ops)
		if err != nil || float64(ops) >= f.PerSec*least.Seconds() {
			return f.PerSec, err
		}
	}
}

// redisRuns returns the rounds of each server.
func redisRuns(ctx context.Context, c *perf.Config, all []contender, load perf.RedisLoad) (_ [][]perf.RedisFigures, err error) {
	runs, rates := make([][]perf.RedisFigures, len(all)), make([]float64, len(all))
	for i, s := range all {
		if c.Ops > 0 && c.Warmup == 0 { // calibration is also the warm-up
			break
		}
		if rates[i], err = calibrate(ctx, s.RedisTarget, load, c.Warmup); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	for range redisRounds {
		for i, s := range all {
			f, err := s.Measure(ctx, load, cmp.Or(int(c.Ops), max(int(rates[i]*c.Duration.Seconds()), calibrationOps)))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", s.name, err)
			}
			if c.Ops > 0 { // redis-benchmark fails at the first error reply
				_, _ = fmt.Fprintf(c.Progress, "%d operations succeeded, 0 failed\n", f.Ops)
			}
			runs[i], rates[i] = append(runs[i], f), f.PerSec
		}
	}
	return runs, nil
}
