package scenario

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/perf"
)

// The aims of the scenario spread, as ratios of server CPU.
const (
	mostSingleKeyCPU = 1.1 // of the table without a layout; the margin is for noise
	mostMultiCPU     = 3.0 // of the same commands in a plain pipeline
	mostMultiGrowth  = 1.2 // per key, from smallMulti to largeMulti; the margin is for noise
	mostMGetCPU      = 2.0 // of the table without a layout
)

const (
	spreadPartitions = 16
	smallMulti       = 1000
	largeMulti       = 10_000
	mgetKeys         = 100

	// The targets, and their tables.
	noLayout     = "none"
	spreadLayout = proto.LayoutSpread

	keysHead = "keys/op"
)

// Loads whose results are compared.
var (
	singleKeyLoads = []string{"GET", "GET, pipelined", "SET", "SET, pipelined"}
	mgetLoad       = fmt.Sprintf("MGET of %d keys", mgetKeys)
)

func pipelineLoad(sets int) string { return fmt.Sprintf("%d SETs, pipeline", sets) }
func multiLoad(sets int) string    { return fmt.Sprintf("%d SETs, MULTI", sets) }

var spreadColumns = []column{
	loadName("load"), contenderName("layout"), inFlight("clients"), extra(keysHead, 0), opsPerSecond,
	millis("p50 ms", p50), millis("p99 ms", p99), median("servers us/key", 2, cpuPerKey),
	ratio("times none", serverCPU), median("mutations/op", 2, mutations),
}

func cpuPerKey(m *sample) float64 { return serverCPU(m) / m.extra[keysHead] }

// redisOperation is a group of commands that a client sends at once.
type redisOperation struct {
	name          string
	clients, keys int
	spreadOnly    bool // a table without a layout refuses it
	compose       func(turn int) [][]string
}

// spreadStages runs the reads in their own cluster, whose logs get no late writes of other loads.
func spreadStages(s *session) []stage {
	c := &s.config
	records := max(int(c.Work.Records), largeMulti)
	keys := func(prefix string, n int) []string { return numberedKeys(prefix, rand.N(records), n, records) }
	gets := func(n int) func(int) [][]string {
		return func(int) [][]string { return forEachKey(keys("key:", n), "GET") }
	}
	sets := func(n int) func(int) [][]string {
		return func(int) [][]string { return forEachKey(keys("key:", n), "SET", perf.RedisValue) }
	}
	reads := []redisOperation{
		{name: singleKeyLoads[0], clients: c.Conns, keys: 1, compose: gets(1)},
		{name: singleKeyLoads[1], clients: c.Conns, keys: c.Depth, compose: gets(c.Depth)},
		{name: mgetLoad, clients: c.Conns, keys: mgetKeys, compose: func(int) [][]string {
			return [][]string{append([]string{"MGET"}, keys("key:", mgetKeys)...)}
		}},
	}
	writes := []redisOperation{
		{name: singleKeyLoads[2], clients: c.Conns, keys: 1, compose: sets(1)},
		{name: singleKeyLoads[3], clients: c.Conns, keys: c.Depth, compose: sets(c.Depth)},
		{name: "RPUSH, pipelined", clients: c.Conns, keys: c.Depth, compose: func(turn int) [][]string {
			return forEachKey(keys("list:", c.Depth), "RPUSH", strconv.Itoa(turn))
		}},
		{name: "RENAME, one hash tag", clients: 1, keys: 2, compose: renames("{tag}")},
		{name: "RENAME, two hash tags", clients: 1, keys: 2, compose: renames("name:"), spreadOnly: true},
	}
	for _, n := range []int{smallMulti, largeMulti} {
		multi := func(turn int) [][]string {
			return slices.Concat([][]string{{"MULTI"}}, sets(n)(turn), [][]string{{"EXEC"}})
		}
		writes = append(writes,
			redisOperation{name: pipelineLoad(n), clients: 1, keys: n, compose: sets(n)},
			redisOperation{name: multiLoad(n), clients: 1, keys: n, compose: multi, spreadOnly: true})
	}
	stageOf := func(operations []redisOperation, judge func(*session)) stage {
		st := stage{
			contenders: []contender{func() []*target { return spreadTargets(s) }},
			before:     func(t *target) { fillStrings(s, t, records) },
			script:     func(*target) { judge(s) },
		}
		for _, o := range operations {
			st.loads = append(st.loads, load{name: o.name, measure: s.bind(o.measure)})
		}
		return st
	}
	return []stage{stageOf(reads, judgeSpreadReads), stageOf(writes, judgeSpreadWrites)}
}

// numberedKeys returns n successive keys of a ring. Their hashes are unrelated.
func numberedKeys(prefix string, first, n, ring int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = prefix + strconv.Itoa((first+i)%ring)
	}
	return keys
}

func forEachKey(keys []string, command string, args ...string) [][]string {
	commands := make([][]string, len(keys))
	for i, key := range keys {
		commands[i] = append([]string{command, key}, args...)
	}
	return commands
}

// renames passes a value from key to key.
func renames(prefix string) func(int) [][]string {
	return func(turn int) [][]string {
		rename := append([]string{"RENAME"}, numberedKeys(prefix, turn, 2, math.MaxInt)...)
		if turn == 0 {
			return [][]string{{"SET", rename[1], perf.RedisValue}, rename}
		}
		return [][]string{rename}
	}
}

// spreadTargets is a cluster with a table, and so a target, for each of the two layouts.
func spreadTargets(s *session) (targets []*target) {
	started := s.cluster("", func(c *onebox.Options) {
		c.Redis = true
		c.Tables = []onebox.Table{
			{Name: noLayout, Partitions: spreadPartitions, Replicas: s.servers},
			{Name: spreadLayout, Partitions: 1, Replicas: s.servers},
		}
	})()
	if !s.ok() {
		return nil
	}
	t := started[0]
	watchReplicasOnly(t)
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		s.check(client.DropTable(ctx, spreadLayout))
		_, err := client.CreateTable(ctx, clientlib.TableSpec{
			Name: spreadLayout, Partitions: spreadPartitions, Replicas: int32(s.servers),
			Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSpread},
		})
		return err
	})
	s.awaitHealthy(t, spreadLayout, s.servers)
	for _, name := range []string{noLayout, spreadLayout} {
		targets = append(targets, &target{name: name, config: t.config, cluster: t.cluster})
	}
	return targets
}

// fillStrings writes the keys that the loads read and overwrite.
func fillStrings(s *session, t *target, records int) {
	c := t.config
	c.Warmup, c.Duration, c.Ops = 0, 0, int64((records+smallMulti-1)/smallMulti)
	fill := redisOperation{clients: 1, compose: func(turn int) [][]string {
		return forEachKey(numberedKeys("key:", turn*smallMulti, smallMulti, records), "SET", perf.RedisValue)
	}}
	if m := fill.measure(s, t, c); m.Failed > 0 {
		s.check(fmt.Errorf("the keys of %s: %v", t.name, m.Errors))
	}
}

func (o redisOperation) measure(s *session, t *target, c perf.Config) *sample {
	if o.spreadOnly && t.name != spreadLayout {
		return nil
	}
	ports, err := t.cluster.Redis()
	s.check(err)
	c.Driver = &perf.RedisPool{Addresses: ports, Database: t.name, Compose: o.compose, Timeout: time.Minute}
	c.Conns, c.Depth, c.Work.Mix = 1, o.clients, perf.Mix{perf.Put: 1}
	m := s.perform(c)
	m.extra[keysHead] = float64(o.keys)
	return m
}

// judgeSpread compares a load on the spread table with a baseline, if --only has selected both.
func judgeSpread(s *session, name string, base *result, of figure, most float64, aim string) {
	if r := s.measured(name, spreadLayout); r != nil && base != nil {
		x := r.ratio(base, of)
		s.judge(name, fmt.Sprint(most, " times the ", aim), number(2, x), x <= most)
	}
}

func judgeAgainstNoLayout(s *session, most float64, names ...string) {
	for _, name := range names {
		judgeSpread(s, name, s.measured(name, noLayout), serverCPU, most, "CPU of the layout none")
	}
}

func judgeSpreadReads(s *session) {
	judgeAgainstNoLayout(s, mostSingleKeyCPU, singleKeyLoads[:2]...)
	judgeAgainstNoLayout(s, mostMGetCPU, mgetLoad)
	if r := s.measured(mgetLoad, spreadLayout); r != nil {
		var reads int64
		var logged uint64
		for _, m := range r.rounds {
			reads, logged = reads+m.Ops, logged+m.Counter("mutations")
		}
		s.judge(mgetLoad, "no log write", fmt.Sprintf("%d in %d reads", logged, reads), logged == 0)
	}
}

func judgeSpreadWrites(s *session) {
	judgeAgainstNoLayout(s, mostSingleKeyCPU, singleKeyLoads[2:]...)
	for _, n := range []int{smallMulti, largeMulti} {
		judgeSpread(s, multiLoad(n), s.measured(pipelineLoad(n), spreadLayout), serverCPU,
			mostMultiCPU, "CPU of the pipeline")
	}
	judgeSpread(s, multiLoad(largeMulti), s.measured(multiLoad(smallMulti), spreadLayout), cpuPerKey,
		mostMultiGrowth, fmt.Sprintf("CPU per key of %d SETs", smallMulti))
}
