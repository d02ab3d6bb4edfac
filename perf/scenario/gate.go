package scenario

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"pegasus/perf"
)

// The gate compares two builds: that of a base commit and that of the working tree. Both serve at
// the same time, each in a cluster of its own, and are put under the same load in turn. The load is
// made by this program for both; the daemons, and the onebox that writes configurations which they
// understand, are each build's own.

// gateCase is one load of the fixed set.
type gateCase struct {
	name     string
	preset   string
	depth    int
	valueLen int
}

// gateCases cover what users do most: one request at a time, where waking up costs; many, where
// work does; reads, writes, both, and the operations that read before they write.
var gateCases = []gateCase{
	{"get, 1 in flight", "get", 1, 100},
	{"get, 64 in flight", "get", 64, 100},
	{"set, 1 in flight", "put", 1, 100},
	{"set, 64 in flight", "put", 64, 100},
	{"incr, 64 in flight", "incr", 64, 100},
	{"zipfian 1 KiB, 1:1, 64 in flight", "published-1-1", 64, 1024},
	{"multi_get of 10, 16 in flight", "multi-get", 16, 100},
	{"scan of 1 to 100, 16 in flight", "scan", 16, 100},
	{"full scan in batches of 100, 8 in flight", "full-scan", 8, 100},
	{"multi_set of 100 rows that are there, 16 in flight", "bulk", 16, 100},
	{"scan of rows that are written again and again, 16 in flight", "hot-rows", 16, 100},
}

// gateCold has 100 MB of files on each server, of which clients read a third from that server.
var gateCold = gateCase{"get of data 8 times the cache, 64 in flight", "get", 64, 1024}

// gateRecords is the number of records of every load.
var gateRecords = 100_000

const (
	gateTable    = "temp" // every onebox has it
	gateHeadName = "working tree"
	// gateCaches are the cache sizes of each side for gateCold.
	gateCaches = "block_cache = \"4MiB\"\nrow_cache = \"0B\"\n"
	// Redis loads are pipelined, so that system calls do not hide the cost of a command.
	gateRedisConns, gateRedisPipeline = 16, 16
	// cpuThreshold and wallThreshold are the slow-downs that fail the gate when noise does not
	// explain them. Processor time per operation is steady; throughput depends on what else the
	// machine does.
	cpuThreshold  = 0.05
	wallThreshold = 0.15
	// gateStart bounds the start of a cluster.
	gateStart = 90 * time.Second
)

// The verdicts that fail the gate.
var (
	errSlower = errors.New("the working tree is slower than the base")
	errAged   = errors.New("the working tree is slower on an aged key than on a fresh one")
)

// gateStages gives each load clusters of its own. The contents of memtables after earlier loads
// differ between the sides, and change the CPU time of a multi_get by up to a third.
func gateStages(s *session) (stages []stage) {
	add := func(loads []load, flags ...string) {
		stages = append(stages, stage{loads: loads, contenders: []contender{
			func() []*target {
				_, _ = fmt.Fprintln(s.stderr, "measuring", loads[0].name)
				return serve(s, "base", s.gateBase, flags)
			},
			func() []*target { return serve(s, gateHeadName, s.gateHead, flags) },
		}})
	}
	for _, g := range append(slices.Clip(gateCases), gateCold) {
		set := func(c *perf.Config) {
			c.Conns, c.Depth, c.Warmup, c.Seed = 1, g.depth, c.Duration/4, uint64(s.round)
			c.Work = perf.Workload{Records: uint64(gateRecords), KeySize: 32, ValueSize: g.valueLen, Distribution: perf.Uniform}
			s.check(c.Work.Preset(g.preset))
		}
		add([]load{{name: g.name, set: set, preload: g != gateCold, measure: func(t *target, c perf.Config) *sample {
			return gateRun(s, t, g.name, c)
		}}})
		if g == gateCold {
			stages[len(stages)-1].before = func(t *target) { set(&t.config); makeCold(s, t) }
		}
	}
	for _, command := range perf.RedisCommands {
		l := perf.RedisLoad{Command: command, Conns: gateRedisConns, Pipeline: gateRedisPipeline, Records: gateRecords, ValueSize: 100}
		add([]load{{
			name: fmt.Sprintf("Redis %s, %d in flight", command.Name(), l.Conns*l.Pipeline), preload: true,
			measure: func(t *target, c perf.Config) *sample { return meanOfPorts(s, t, c, l) },
		}}, "--redis")
	}
	add(agedLoads(s), "--redis") // each has keys of its own
	return stages
}

// gateRun measures a load in which no operation may fail.
func gateRun(s *session, t *target, name string, c perf.Config) *sample {
	m := s.perform(c)
	if m.Failed > 0 {
		s.check(fmt.Errorf("%s: operations failed on the %s: %v", name, t.name, m.Errors))
	}
	return m
}

// served is a cluster that the pegasus-onebox of a build runs.
type served struct {
	bin, dir string
	redis    []string // the Redis port of each replica server, if they have any
}

// serve starts a cluster with the programs in a folder. Older builds must understand every
// argument.
func serve(s *session, name, bin string, flags []string) []*target {
	const hold = `echo "$PEGASUS_METAS/$PEGASUS_REDIS $PEGASUS_ONEBOX_DIR"; exec cat >/dev/null`
	cmd := exec.CommandContext(s.ctx, filepath.Join(bin, "pegasus-onebox"), slices.Concat(flags, []string{"--bin", bin, "run", "--", "sh", "-c", hold})...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = s.stderr
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		s.check(err)
		return nil
	}
	s.onStop(func() error { return errors.Join(stdin.Close(), cmd.Wait()) })
	defer s.limit(gateStart, ": the cluster of the "+name+" did not start")()
	line, err := bufio.NewReader(stdout).ReadString('\n')
	metas, dir, ok := strings.Cut(strings.TrimSpace(line), " ")
	if err != nil || !ok {
		s.check(fmt.Errorf("the cluster of the %s did not start: %q", name, line))
	}
	metas, redis, _ := strings.Cut(metas, "/")
	t := &target{name: name, served: served{bin, dir, strings.Split(redis, ",")}}
	t.config = perf.Config{Metas: strings.Split(metas, ","), Table: gateTable, Duration: s.config.Duration, Ops: s.config.Ops}
	t.config.Processes, err = perf.ProcessesOf(dir)
	s.check(err)
	return []*target{t}
}

// makeCold writes the records, compacts them, and restarts the replica servers with small caches.
func makeCold(s *session, t *target) {
	s.preload(t.config)
	s.compact(t)
	files, err := filepath.Glob(filepath.Join(t.served.dir, "*", "replica.toml"))
	s.check(err)
	for _, file := range files {
		if text, err := os.ReadFile(file); s.check(err) && s.check(os.WriteFile(file, []byte(withCaches(string(text))), 0o644)) {
			s.check(child(s.ctx, filepath.Join(t.served.bin, "pegasus-onebox"), nil, nil,
				"--bin", t.served.bin, "--dir", t.served.dir, "restart", filepath.Base(filepath.Dir(file))))
		}
	}
	t.config.Processes, err = perf.ProcessesOf(t.served.dir)
	s.check(err)
}

// withCaches replaces the caches in a configuration that has a table [store], as every onebox
// writes one.
func withCaches(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "block_cache") || strings.HasPrefix(line, "row_cache") {
			continue
		}
		if out.WriteString(line); strings.TrimSpace(line) == "[store]" {
			out.WriteString(gateCaches)
		}
	}
	return out.String()
}

// meanOfPorts returns the mean over the Redis ports of all servers, because the two sides may have
// the primary of a key on different servers.
func meanOfPorts(s *session, t *target, c perf.Config, l perf.RedisLoad) *sample {
	redis, ports := perf.RedisTarget{Address: t.served.redis[0], Processes: c.Processes}, len(t.served.redis)
	if c.Preload {
		s.check(redis.Fill(s.ctx, l))
	}
	ops := int(c.Ops) / ports
	if c.Ops == 0 {
		ops = max(int(calibrate(s, redis, l, c.Duration/16)*c.Duration.Seconds())/ports, calibrationOps)
	}
	mean := &sample{}
	for _, redis.Address = range t.served.redis {
		m := redisBenchmark(s, redis, l, ops)
		mean.ServerUSPerOp += m.ServerUSPerOp / float64(ports)
		mean.PerSec += m.PerSec / float64(ports)
	}
	return mean
}

func wallTime(m *sample) float64 { return 1e6 / m.PerSec }

// seemsSlower reports whether a ratio is above its threshold, whatever its error. Seven pairs
// estimate the error too roughly: they both hide regressions and raise false alarms.
func seemsSlower(r *result) bool {
	exceeds := func(figure func(*sample) float64, threshold float64) bool {
		v, err := perf.Judge(r.baseline.values(figure), r.values(figure), threshold)
		return err == nil && v.Ratio > 1+threshold
	}
	return r.baseline != nil && (exceeds(serverCPU, cpuThreshold) || exceeds(wallTime, wallThreshold))
}

// printVerdicts prints two figures for each load, and fails if the working tree is slower in any. A
// load on an aged key has a third, whose base is a fresh key on the working tree.
func printVerdicts(s *session) {
	lines := [][]string{{"load", "figure", "base", gateHeadName, "ratio", "+-", ""}}
	var verdict error
	for _, r := range s.results {
		if r == r.baseline {
			continue
		}
		row := func(name string, v perf.Verdict, err, slower error) {
			word := ""
			if err != nil {
				s.check(fmt.Errorf("%s, %s: %w", r.load.name, name, err))
			} else if v.Slower {
				word, verdict = "SLOWER", cmp.Or(verdict, slower)
			}
			lines = append(lines, []string{r.load.name, name, number(2, v.Base), number(2, v.Head), number(3, v.Ratio), number(3, v.Error), word})
		}
		v, err := perf.Judge(r.baseline.values(serverCPU), r.values(serverCPU), cpuThreshold)
		row("server cpu us/op", v, err, errSlower)
		v, err = perf.Judge(r.baseline.values(wallTime), r.values(wallTime), wallThreshold)
		row("wall us/op", v, err, errSlower)
		if _, aged := r.rounds[0].extra[freshCPU]; aged {
			v, err = judgeAged(r)
			row("cpu, base: a fresh key", v, err, errAged)
		}
	}
	s.printTable(lines)
	s.check(verdict)
}
