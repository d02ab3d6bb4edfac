package scenario

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/conf"
	"pegasus/conf/version"
	"pegasus/perf"
)

// options are the parsed command line.
type options struct {
	config perf.Config
	json   bool
	repeat int

	profile            string // folder for profiles
	gateBase, gateHead string // folders of the programs of two builds
	gateOnly           string // a part of the names of the loads
	gateRuns           int
	gateRecords        uint64

	suite string  // folder for the report of the suite
	scale []int32 // numbers of partitions of the scale scenario
	data  []int   // numbers of records of the scenario of import and export
	cold  []int   // how many times the data is as large as the block cache, in the scenario of cold data

	loops        []int         // numbers of event loops of the loops scenario
	noShardPorts bool          // in the loops scenario
	soak         string        // file for the chart of the soak scenario
	deadline     time.Duration // of a scenario, not counting the duration of a soak

	fullScan bool   // of the table, nothing else
	burn     bursts // of processor time, nothing else

	groups, learn, limit, scans, tails, peak, secure, redis bool

	blockCache        conf.Size // of each server, for data that is larger; 0: the default of the scenario
	shards            int
	steady            bool   // long leases
	servers           int    // of the cluster, 1 or 3, and so members of its table
	floorCXX, floorLD string // flags of the compiler and linker that find RocksDB for the floor
	bin               string // folder of the daemons
	replicaExtra      string // configuration of the replica servers
	size              int64  // bytes of values that the learn scenario fills in
}

// usage stands above the list of flags.
const usage = `pegasus-bench [flags] generates load on a running store and reports throughput, latency and CPU:

  pegasus-bench --metas HOST:PORT,... --table temp --preload --workload ycsb-a --conns 4 --depth 16
  pegasus-bench --metas HOST:PORT,... --rate 20000 --workload get     open loop
  pegasus-bench --store redis --address HOST:PORT --pids PID          Redis, or etcd, for comparison

or starts clusters of its own from the daemons beside it, for one of the scenarios:
  --suite DIR, --peak, --secure, --redis, --scans, --tails, --scale N,..., --cold N,..., --data N,..., --groups, --learn, --limit,
  --loops N,..., --soak CHART.svg

or compares two builds: --gate-base DIR --gate-head DIR (make perf does both builds).

flags:
`

func parse(args []string, stdout, stderr io.Writer) (*options, error) {
	var o options
	c := &o.config
	var metas, user, password, pids, dir, dist, preset, store, address string
	f := flag.NewFlagSet("pegasus-bench", flag.ContinueOnError)
	f.SetOutput(io.Discard) // a mistake needs no list of all flags
	const defaultMetas = "127.0.0.1:34601,127.0.0.1:34602,127.0.0.1:34603"
	f.StringVar(&metas, "metas", defaultMetas, "addresses of the meta servers, separated by commas")
	f.StringVar(&metas, "meta", defaultMetas, "the same as --metas")
	f.StringVar(&user, "user", "", "user to log in as (default PEGASUS_USER)")
	f.StringVar(&password, "password-file", "", "file with the user's password as its only line (default PEGASUS_PASSWORD_FILE)")
	f.StringVar(&c.Table, "table", "temp", "table to use")
	f.IntVar(&c.Conns, "conns", 1, "clients, each with one connection to every server")
	f.IntVar(&c.Depth, "depth", 64, "requests that each client has in flight")
	f.Uint64Var(&c.Work.Records, "records", 100000, "number of records")
	f.IntVar(&c.Work.KeySize, "key-size", 16, "bytes of a key")
	f.IntVar(&c.Work.ValueSize, "value-size", 100, "bytes of a value")
	f.Float64Var(&c.Work.ReadShare, "read", 1, "share of reads, 0 to 1; the rest are writes")
	f.StringVar(&dist, "distribution", "", "which records: uniform, zipfian, latest, hot, sequential or growing (default uniform, or the workload's)")
	f.StringVar(&preset, "workload", "", "a named workload in place of --read: "+strings.Join(perf.PresetNames(), ", "))
	f.IntVar(&c.Work.SortKeys, "sort-keys", 1, "records per hash key")
	f.IntVar(&c.Work.Batch, "batch", 1, "records of a multi_get, multi_put, scan or request of a full scan")
	f.Float64Var(&c.Rate, "rate", 0, "open loop: operations per second, with latency counted from when each was due; 0: closed loop")
	f.StringVar(&store, "store", "pegasus", "store to measure: pegasus, redis or etcd")
	f.StringVar(&address, "address", "", "address of the redis or etcd server")
	f.BoolVar(&c.Preload, "preload", false, "write every record once before measuring")
	f.BoolVar(&c.Apart, "apart", false, "pin this program to one CPU and the measured servers to the others, as if clients had their own machines")
	f.DurationVar(&c.Warmup, "warmup", 2*time.Second, "time under load before measuring; 0 for none")
	f.DurationVar(&c.Duration, "duration", 0, "how long to measure (default 10s, unless --ops is given)")
	f.Int64Var(&c.Ops, "ops", 0, "number of operations to measure, in place of --duration")
	f.Uint64Var(&c.Seed, "seed", 1, "seed of keys and values")
	f.StringVar(&pids, "pids", "", "server processes whose CPU time is reported, separated by commas")
	f.StringVar(&dir, "onebox-dir", "", "directory of the local cluster whose CPU time is reported")
	f.IntVar(&o.repeat, "repeat", 1, "number of runs; the one with the median throughput is reported")
	f.BoolVar(&o.json, "json", false, "print JSON")
	f.StringVar(&o.profile, "profile", "", "directory for CPU, allocation, block and wall (off-CPU) profiles of every daemon with a debug port")
	f.BoolVar(&o.groups, "groups", false, "scenario: puts at depths 1, 16, 64 and 256 with one and with three replicas")
	f.BoolVar(&o.learn, "learn", false, "scenario: a replica server loses its data and copies it again under load")
	f.BoolVar(&o.limit, "limit", false, "scenario: CPU cost of gets and sets, compared with that of their parts in C and C++ (needs gcc and g++)")
	f.StringVar(&o.floorCXX, "floor-cxxflags", "", "flags that find the headers of RocksDB for --limit and --cold")
	f.StringVar(&o.floorLD, "floor-ldflags", "", "flags that link RocksDB for --limit and --cold (default -lrocksdb)")
	f.StringVar(&o.gateBase, "gate-base", "", "gate: directory of the programs to compare with")
	f.StringVar(&o.gateHead, "gate-head", "", "gate: directory of the programs that must not be slower")
	f.StringVar(&o.gateOnly, "gate-only", "", "gate: measure only the loads whose names contain this, such as scan")
	f.IntVar(&o.gateRuns, "gate-runs", 7, "gate: runs of each load on each side, at least 7")
	f.StringVar(&o.suite, "suite", "", "scenario: every workload at rising depths and rates; report.html and report.json are written to this directory")
	f.Func("scale", "scenario: gets and puts on tables with these numbers of partitions, by commas, such as 8,64,1024", func(text string) (err error) {
		o.scale, err = parseScale(text)
		return err
	})
	f.Func("cold", "scenario: gets and other reads of data that is so many times as large as the block cache, by commas, such as 4,20; best with --records 3000000 "+
		"--key-size 32", func(text string) (err error) {
		o.cold, err = parseCold(text)
		return err
	})
	f.Func("data", "scenario: import and export of so many records with pegasus-shell, by commas, such as 1000000,10000000", func(text string) (err error) {
		o.data, err = parseCounts(text)
		return err
	})
	f.Func("loops", "scenario: counts per get and put with these numbers of event loops per server, by commas, such as 1,2,4,8,16; best with --depth 128",
		func(text string) (err error) {
			o.loops, err = parseLoops(text)
			return err
		})
	f.BoolVar(&o.noShardPorts, "no-shard-ports", false, "with --loops: clients and peers use only the node port, as without node.shard_port_base")
	f.StringVar(&o.soak, "soak", "", "scenario: mixed load at 70 % of the peak on growing data for --duration; the chart is written to this SVG file")
	f.DurationVar(&o.deadline, "deadline", 2*time.Hour, "time after which a scenario or the gate fails; the duration of --soak is added")
	f.BoolVar(&o.peak, "peak", false, "scenario: gets, puts and incrs in turn, on clusters with one and with two event loops per server; best with --conns 16 --depth 32")
	f.BoolVar(&o.secure, "secure", false, "scenario: server CPU per get and put in turn on clusters without protection, with TLS, logins and encryption at rest")
	f.BoolVar(&o.redis, "redis", false, "scenario: redis-benchmark against the Redis port, a Redis that syncs, and Kvrocks if it is installed; "+
		"best with --conns 64 --depth 16")
	f.BoolVar(&o.scans, "scans", false, "scenario: gets at --rate (default: one that leaves half of the processors free), alone and beside full scans of the table")
	f.BoolVar(&o.tails, "tails", false, "scenario: gets at 70 % of what is possible, beside puts that make stores flush and compact; best with --value-size 1000")
	f.Func("block-cache", "block cache of each server of --tails (default 256MiB) and of cold-get in --suite (default 4MiB), such as 8MiB; the row cache has an "+
		"eighth of it; smaller than the data makes most gets touch storage", func(text string) (err error) {
		if o.blockCache, err = conf.ParseSize(text); err == nil && o.blockCache < conf.MiB {
			err = errors.New("want at least 1MiB")
		}
		return err
	})
	f.BoolVar(&o.fullScan, "full-scan", false, "scan the whole table repeatedly, for --duration or for at least --ops requests, and print the number of records as JSON")
	f.Var(&o.burn, "burn", "only burn CPU for --duration, as BURSTSxMICROSECONDS: bursts per second, and the length of each")
	f.IntVar(&o.shards, "shards", 1, "event loops per server of the scenarios' cluster")
	f.IntVar(&o.servers, "servers", 3, "replica servers of the cluster of --tails, --scans, --peak or --data: 3, or 1 for a server by itself")
	f.BoolVar(&o.steady, "steady", false, "give the scenarios' clusters leases of about a minute, so that a busy machine causes no fail-over")
	f.StringVar(&o.bin, "bin", "", "directory of the daemons that scenarios start; default: that of this program")
	f.StringVar(&o.replicaExtra, "replica-extra", "", "TOML text that is added to the configuration of the scenarios' replica servers")
	f.Func("size", "MiB of values that --learn fills in (default 1024)", func(text string) error {
		n, err := strconv.ParseInt(text, 10, 32)
		o.size = n << 20
		if err == nil && n < 1 {
			err = errors.New("want at least 1")
		}
		return err
	})
	about := f.Bool("version", false, "print the version and exit")
	err := f.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		_, _ = fmt.Fprint(stdout, usage)
		f.SetOutput(stdout)
		f.PrintDefaults()
		return nil, err
	case err == nil && *about:
		_, err = fmt.Fprintln(stdout, version.Line("pegasus-bench"))
		return nil, errors.Join(flag.ErrHelp, err)
	case err == nil && f.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", f.Arg(0))
	case err == nil:
		err = o.fits(f)
	}
	if err != nil {
		return nil, fmt.Errorf("%w (pegasus-bench -h explains all flags)", err)
	}
	if o.servers != 1 && o.servers != 3 {
		return nil, fmt.Errorf("%d servers: want 1 or 3", o.servers)
	}
	if o.repeat < 1 || o.repeat > maxRepeat {
		return nil, fmt.Errorf("repeat %d: want 1 to %d", o.repeat, maxRepeat)
	}
	c.Metas = strings.Split(metas, ",")
	if err := logIn(user, password); err != nil {
		return nil, err
	}
	c.Work.Distribution = perf.Uniform
	if preset != "" {
		if err := c.Work.Preset(preset); err != nil {
			return nil, err
		}
	}
	if dist != "" {
		c.Work.Distribution = perf.Distribution(dist)
	}
	if c.Driver, err = driver(store, address); err != nil {
		return nil, err
	}
	if c.Ops == 0 && c.Duration == 0 {
		c.Duration = 10 * time.Second
	}
	c.Progress = stderr
	o.gateRecords = gateRecords
	if err := o.checkGate(); err != nil {
		return nil, err
	}
	if o.size == 0 {
		o.size = 1 << 30
	}
	if c.Processes, err = perf.NamedProcesses(dir, pids); err != nil {
		return nil, err
	}
	if o.profile != "" {
		if o.plannedDuration() < minProfile {
			return nil, fmt.Errorf("--profile needs a --duration, or --ops at a --rate, of at least %v", minProfile)
		}
		if !slices.ContainsFunc(c.Processes, func(p perf.Process) bool { return p.Debug != "" }) {
			return nil, errors.New("--profile needs daemons with debug ports: the --onebox-dir of a cluster that was started by pegasus-onebox --debug")
		}
	}
	return &o, c.Validate()
}

// plannedDuration returns the length of a measurement, or 0 if that depends on the store's speed.
func (o *options) plannedDuration() time.Duration {
	if c := &o.config; c.Ops > 0 && c.Rate > 0 {
		return time.Duration(float64(c.Ops) / c.Rate * float64(time.Second))
	}
	return o.config.Duration
}

// logIn has all clients of this program log in: they find in the environment what they are not
// told.
func logIn(user, passwordFile string) error {
	if user != "" {
		if err := os.Setenv("PEGASUS_USER", user); err != nil {
			return err
		}
	}
	if passwordFile == "" {
		return nil
	}
	return errors.Join(os.Setenv("PEGASUS_PASSWORD_FILE", passwordFile), os.Unsetenv("PEGASUS_PASSWORD"))
}

const maxRepeat = 1000

// minProfile is the shortest measurement that has room for profiles.
const minProfile = 2 * time.Second

// fits says which of the flags that were given would do nothing beside the others, or nil.
func (o *options) fits(f *flag.FlagSet) error {
	given := map[string]bool{}
	f.Visit(func(f *flag.Flag) { given[f.Name] = true })
	var chosen []string
	for _, name := range []string{"groups", "learn", "limit", "suite", "scale", "scans", "tails", "peak", "secure", "redis", "cold", "data", "loops", "soak", "gate-base", "gate-head", "full-scan", "burn"} {
		if given[name] && !(name == "gate-head" && given["gate-base"]) {
			chosen = append(chosen, name)
		}
	}
	if len(chosen) > 1 {
		return fmt.Errorf("--%s and --%s: one at a time", chosen[0], chosen[1])
	}
	for _, rule := range []struct {
		name  string
		needs []string // one of them
	}{
		{"size", []string{"learn"}}, {"block-cache", []string{"tails", "suite"}}, {"floor-cxxflags", []string{"limit", "cold"}},
		{"floor-ldflags", []string{"limit", "cold"}}, {"gate-runs", []string{"gate-base"}}, {"gate-head", []string{"gate-base"}}, {"address", []string{"store"}},
		{"bin", scenarioNames}, {"replica-extra", scenarioNames}, {"shards", scenarioNames}, {"servers", []string{"tails", "scans", "peak", "data"}},
		{"steady", scenarioNames}, {"no-shard-ports", []string{"loops"}}, {"deadline", append([]string{"gate-base"}, scenarioNames...)},
		{"apart", append([]string{"onebox-dir", "pids"}, scenarioNames...)},
	} {
		if given[rule.name] && !slices.ContainsFunc(rule.needs, func(n string) bool { return given[n] }) {
			return fmt.Errorf("--%s does nothing without --%s", rule.name, strings.Join(rule.needs, " or --"))
		}
	}
	for _, rule := range []struct {
		name    string
		clashes []string
	}{
		{"json", chosen}, {"repeat", chosen}, {"profile", chosen}, {"store", chosen}, {"workload", chosen}, {"read", append(chosen, "workload")},
		{"pids", chosen}, {"onebox-dir", chosen}, {"preload", chosen}, {"shards", []string{"peak", "loops"}},
		{"rate", []string{"data", "suite", "tails", "peak", "secure", "redis", "cold", "scale", "learn", "groups", "limit", "loops", "soak"}},
		{"steady", []string{"learn"}},
		{"ops", []string{"loops", "soak"}}, {"apart", []string{"redis"}}, {"key-size", []string{"redis"}}, {"distribution", []string{"redis", "soak"}},
	} {
		for _, other := range rule.clashes {
			if given[rule.name] && given[other] {
				return fmt.Errorf("--%s does nothing beside --%s", rule.name, other)
			}
		}
	}
	return nil
}

// scenarioNames are the flags of scenarios.
var scenarioNames = []string{"groups", "learn", "limit", "suite", "scale", "scans", "tails", "peak", "secure", "redis", "cold", "data", "loops", "soak"}

// scenario tells whether one is asked for.
func (o *options) scenario() bool {
	return o.groups || o.learn || o.limit || o.suite != "" || len(o.scale) > 0 || o.scans || o.tails || o.peak || o.secure || o.redis || len(o.cold) > 0 || len(o.data) > 0 ||
		len(o.loops) > 0 || o.soak != ""
}

// driver is nil for a cluster, whose addresses are in the configuration.
func driver(store, address string) (perf.Driver, error) {
	switch {
	case store == "pegasus":
		return nil, nil
	case store != "redis" && store != "etcd":
		return nil, fmt.Errorf("store %q: want pegasus, redis or etcd", store)
	case address == "":
		return nil, fmt.Errorf("--store %s needs an --address", store)
	case store == "redis":
		return &perf.Redis{Address: address}, nil
	}
	return &perf.Etcd{Address: address}, nil
}
