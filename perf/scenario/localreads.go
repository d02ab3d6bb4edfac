package scenario

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/netcore/proto"
	"pegasus/perf"
)

// The aims of the scenario local-reads.
const (
	mostLocalCPU      = 1.1  // times that of the same reads at the primaries
	leastLocalPercent = 95.0 // of uniform reads
	mostHotPercent    = 40.0 // of the servers' CPU
	mostWritePause    = 0.6  // seconds after the kill of a secondary
	failOverNoise     = 0.05 // seconds
)

const (
	// The targets. The first two are also tables, and the third is the baseline on tableOff.
	tableOff, tableOn, atPrimaries = "off", "on", "primaries"

	localPartitions = 6 // each server leads as many
	hashPrefix      = "hash:"
	metricsLag      = 1100 * time.Millisecond // servers collect their metrics once a second

	localHead, busiestHead, pauseHead = "local %", "busiest %", "pause s"
)

var (
	localReadColumns = []column{
		loadName("load"), contenderName("local reads"), opsPerSecond, median("servers us/key", 2, cpuPerKey),
		ratio("times primaries", serverCPU), extra(localHead, 1), extra(busiestHead, 0),
		noted("CPU % by server"), p50us, p99us,
	}
	killColumns = []column{
		loadName("load"), contenderName("local reads"), extra(pauseHead, 2),
		{head: "each round", cell: func(r *result) string { return fmt.Sprintf("%.2f", r.values(extraOf(pauseHead))) }},
	}
)

func extraOf(head string) figure { return func(m *sample) float64 { return m.extra[head] } }

func localReadStages(s *session) []stage {
	return []stage{readCostStage(s), zoneStage(s), killStage(s)}
}

// localTargets is a cluster with a table, and so a target, for each value of the setting.
func localTargets(s *session, partitions int32) (targets []*target) {
	started := s.cluster("", func(c *onebox.Options) {
		c.Redis, c.Debug, c.Tables[0].Partitions = true, false, 1
		c.MetaExtra = "[cluster]\nprobation = \"no\"" // a server may be killed several times
	})()
	if !s.ok() {
		return nil
	}
	t := started[0]
	watchReplicasOnly(t)
	for _, name := range []string{tableOff, tableOn} {
		s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
			_, err := client.CreateTable(ctx, clientlib.TableSpec{
				Name: name, Partitions: partitions, Replicas: int32(s.servers),
				Envs: map[string]string{proto.EnvLocalReads: strconv.FormatBool(name == tableOn)},
			})
			return err
		})
		s.awaitHealthy(t, name, s.servers)
		t.config.Table = name
		targets = append(targets, &target{name: name, config: t.config, cluster: t.cluster})
	}
	return targets
}

// membersOf returns each partition's servers as indexes of Cluster.Replicas, the primary first.
func (s *session) membersOf(t *target) (members [][]int) {
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		config, err := client.QueryConfig(ctx, t.config.Table)
		if err != nil {
			return err
		}
		for _, p := range config.Partitions {
			var servers []int
			for _, address := range append([]proto.RPCAddress{p.Primary}, p.Secondaries...) {
				servers = append(servers, slices.Index(t.cluster.Replicas(), address.String()))
			}
			members = append(members, servers)
		}
		return nil
	})
	return members
}

// redisReads is a load of Redis commands through all servers.
type redisReads struct {
	name, command, prefix string
	depth                 int // 0 means one command, on the key that the distribution chooses
	distribution          perf.Distribution
	writeShare            float64
}

func readCostStage(s *session) stage {
	costs := []redisReads{
		{name: "GET", command: "GET", depth: 1},
		{name: "GET, pipelined", command: "GET", depth: s.config.Depth},
		{name: "HGETALL", command: "HGETALL", prefix: hashPrefix, depth: 1},
		{name: "HGETALL, pipelined", command: "HGETALL", prefix: hashPrefix, depth: s.config.Depth},
	}
	uniform := redisReads{name: "95 % reads, uniform", command: "GET", writeShare: 0.05}
	zipfian := redisReads{name: "95 % reads, Zipfian", command: "GET", writeShare: 0.05, distribution: perf.Zipfian}
	hot := redisReads{name: "hot key, Redis", command: "GET", distribution: perf.Hot}
	hotNative := load{name: "hot key, Go", measure: func(t *target, c perf.Config) *sample {
		if t.name == atPrimaries {
			return nil
		}
		c.Driver, c.Conns, c.Work.Distribution = fromAllMembers(c), 1, perf.Hot
		return withShares(s.perform(c), 1)
	}}
	st := stage{
		contenders: []contender{func() []*target {
			targets := localTargets(s, localPartitions)
			if !s.ok() {
				return nil
			}
			for _, t := range targets {
				c, pool := t.config, redisPool(s, t)
				pool.Command = []string{"SET", perf.RedisKey, perf.RedisValue}
				pool.Then = [][]string{{"HSET", hashPrefix + perf.RedisKey, "field", perf.RedisValue}}
				c.Driver, c.Conns = pool, 1
				s.preload(c)
			}
			return slices.Insert(targets, 0, &target{name: atPrimaries, config: targets[0].config, cluster: targets[0].cluster})
		}},
		script: func(*target) {
			for _, l := range costs {
				if r := s.measured(l.name, tableOn); r != nil {
					x := r.ratio(r.baseline, serverCPU)
					s.judge(l.name, fmt.Sprint(mostLocalCPU, " times the CPU at the primary"), number(2, x), x <= mostLocalCPU)
				}
			}
			judge := func(name, head, aim string, holds func(float64) bool) {
				if r := s.measured(name, tableOn); r != nil {
					x := perf.MedianOf(r.values(extraOf(head)))
					s.judge(name, aim, number(1, x)+" %", holds(x))
				}
			}
			judge(uniform.name, localHead, fmt.Sprint(leastLocalPercent, " % of the reads are local"),
				func(x float64) bool { return x >= leastLocalPercent })
			for _, name := range []string{hot.name, hotNative.name} {
				judge(name, busiestHead, fmt.Sprint(mostHotPercent, " % of the CPU on one server"),
					func(x float64) bool { return x <= mostHotPercent })
			}
		},
	}
	for _, l := range append(slices.Clip(costs), uniform, zipfian, hot) {
		st.loads = append(st.loads, load{name: l.name, measure: s.bind(l.measure)})
	}
	st.loads = append(st.loads, hotNative)
	return st
}

func redisPool(s *session, t *target) *perf.RedisPool {
	ports, err := t.cluster.Redis()
	s.check(err)
	return &perf.RedisPool{Addresses: ports, Database: t.config.Table, Timeout: time.Minute}
}

func fromAllMembers(c perf.Config) perf.Driver {
	admit := func(o *clientlib.Options) { o.ReadFrom = clientlib.ReadFromAll }
	return &perf.Pegasus{Metas: c.Metas, Table: c.Table, Admit: admit}
}

func (l redisReads) measure(s *session, t *target, c perf.Config) *sample {
	members := s.membersOf(t)
	if !s.ok() || t.name == atPrimaries && l.depth == 0 {
		return nil
	}
	primaryOf := func(key string) int { return members[proto.KeyHash([]byte(key))%uint64(len(members))][0] }
	keys := make([][]string, s.servers) // by the server that gets them
	for n := range c.Work.Records {
		key := fmt.Sprintf("%s%0*d", l.prefix, c.Work.KeySize, n)
		for server := range keys {
			if t.name != atPrimaries || server == primaryOf(key) {
				keys[server] = append(keys[server], key)
			}
		}
	}
	if slices.ContainsFunc(keys, func(list []string) bool { return len(list) == 0 }) {
		s.check(fmt.Errorf("a server leads no key of the table %s", c.Table))
		return nil
	}
	var reads, readsAtPrimary atomic.Int64
	pool := redisPool(s, t)
	pool.ComposeFor = func(server int, op *perf.Op) (commands [][]string) {
		if rand.Float64() < l.writeShare {
			return [][]string{{"SET", perf.RedisKey, perf.RedisValue}}
		}
		for range max(l.depth, 1) {
			key := string(op.HashKey)
			if l.depth > 0 {
				key = keys[server][rand.N(len(keys[server]))]
			}
			reads.Add(1)
			if primaryOf(key) == server {
				readsAtPrimary.Add(1)
			}
			commands = append(commands, []string{l.command, key})
		}
		return commands
	}
	c.Driver, c.Conns, c.Depth, c.Work.Mix = pool, 1, c.Conns, perf.Mix{perf.Put: 1}
	c.Work.Distribution = cmp.Or(l.distribution, perf.Uniform)
	if l.writeShare == 0 {
		return withShares(s.perform(c), max(l.depth, 1))
	}
	answered := func() float64 {
		if t.name == tableOn {
			s.sleep(metricsLag)
		}
		return s.secondaryReads(t)
	}
	// The share includes the warm-up, and so the reads that precede the first leases.
	before := answered()
	m := withShares(s.perform(c), 1)
	m.extra[localHead] = 100 * (float64(readsAtPrimary.Load()) + answered() - before) / float64(reads.Load())
	return m
}

// withShares adds the keys of an operation, and the servers' shares of their CPU time.
func withShares(m *sample, keys int) *sample {
	var shares []string
	m.extra[keysHead] = float64(keys)
	for _, p := range m.Processes {
		share := 100 * p.USPerOp / m.ServerUSPerOp
		shares, m.extra[busiestHead] = append(shares, number(0, share)), max(m.extra[busiestHead], share)
	}
	m.note = strings.Join(shares, "/")
	return m
}

// secondaryReads returns the number of reads that the secondaries of a table have answered.
func (s *session) secondaryReads(t *target) (sum float64) {
	series := `pegasus_secondary_reads_total{outcome="answered",table="` + t.config.Table + `"} `
	for _, address := range t.cluster.Replicas() {
		response, err := (&http.Client{Timeout: patience}).Get("http://" + address + "/metrics")
		if err != nil {
			s.check(err)
			return math.NaN()
		}
		page, err := io.ReadAll(response.Body)
		s.check(cmp.Or(err, response.Body.Close()))
		if _, rest, found := bytes.Cut(page, []byte(series)); found {
			var n float64
			_, err = fmt.Sscan(string(rest), &n)
			s.check(err)
			sum += n
		}
	}
	return sum
}

// zoneStage runs a test, because only tests can have hosts with a delay between them.
func zoneStage(s *session) stage {
	const name, test = "zones", "TestMedianReadCrossesNoZone"
	return stage{loads: []load{{name: name}}, script: func(*target) {
		var out bytes.Buffer
		err := child(s.ctx, "env", &out, &out, "PEGASUS_FAULTS_SECONDS=1", onebox.EnvBin+"="+s.bin,
			"go", "test", "-count=1", "-v", "-run", "^"+test+"$", "pegasus/clientlib/e2e/faults")
		figures := regexp.MustCompile("figure: "+test+": (.*)").FindAllStringSubmatch(out.String(), -1)
		const aim = "the median read crosses no zone"
		for _, match := range figures {
			s.judge(name, aim, match[1], err == nil)
		}
		if len(figures) == 0 { // such as without network namespaces
			_, _ = s.stderr.Write(out.Bytes())
			s.findings = append(s.findings, finding{name, aim, "not measured", inconclusive})
		}
	}}
}

func killStage(s *session) stage {
	kill := func(name string, member int) load {
		return load{name: name, columns: killColumns, measure: func(t *target, c perf.Config) *sample {
			return killMember(s, t, c, member)
		}}
	}
	secondary, primary := kill("secondary killed", 1), kill("primary killed", 0)
	pauses := func(l load, target string) []float64 { return s.measured(l.name, target).values(extraOf(pauseHead)) }
	return stage{
		contenders: []contender{func() []*target { return localTargets(s, 1) }},
		loads:      []load{secondary, primary},
		script: func(*target) {
			if s.selects(secondary) {
				worst := slices.Max(pauses(secondary, tableOn))
				s.judge(secondary.name, fmt.Sprint("writes wait at most ", mostWritePause, " s"),
					fmt.Sprintf("%.2f s, the worst of %d", worst, s.rounds), worst <= mostWritePause)
			}
			if s.selects(primary) {
				on, off := perf.MedianOf(pauses(primary, tableOn)), perf.MedianOf(pauses(primary, tableOff))
				s.judge(primary.name, "no longer than without the setting",
					fmt.Sprintf("%.2f s against %.2f s", on, off), on <= off+failOverNoise)
			}
		},
	}
}

// killMember kills a member of the only partition under reads, and then restarts it.
func killMember(s *session, t *target, c perf.Config, member int) *sample {
	const readsPerSecond = 2000
	m, members := &sample{extra: values{}}, s.membersOf(t)
	if !s.ok() {
		return m
	}
	victim := fmt.Sprint("replica", 1+members[0][member])
	c.Driver, c.Conns = fromAllMembers(c), 1
	during, stop := context.WithCancel(s.ctx)
	reading := make(chan error)
	go func() { reading <- s.background(c, readsPerSecond)(during) }()
	s.withTable(t, func(table *clientlib.Table) error {
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		defer cancel()
		s.check(awaitPrimaries(ctx, table))
		answered := s.secondaryReads(t)
		// The random part varies the age of the victim's leases.
		s.sleep(metricsLag + rand.N(500*time.Millisecond))
		for t.name == tableOn && s.secondaryReads(t) <= answered {
			if !s.sleep(metricsLag) || ctx.Err() != nil {
				return errors.New("no secondary answers reads")
			}
		}
		began := time.Now()
		s.check(t.cluster.Kill(victim))
		err := awaitPrimaries(ctx, table)
		m.extra[pauseHead] = time.Since(began).Seconds()
		return err
	})
	stop()
	if s.check(<-reading) && s.check(t.cluster.Start(victim)) {
		for _, table := range []string{tableOff, tableOn} {
			s.awaitHealthy(t, table, s.servers)
		}
	}
	return m
}
