package scenario

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/conf"
	"pegasus/conf/version"
	"pegasus/perf"
)

// options are the parsed command line. The usage of each flag in define explains its field.
type options struct {
	program    Program
	row        *scenario
	config     perf.Config
	ownCluster bool // a scenario was named, and --metas was not given

	counts, callers   []int // counts: the argument of --cold, --data, --factors, --loops, --scale or --storage
	kinds             []perf.Kind
	deadline, timeout time.Duration
	settle            time.Duration
	blockCache        conf.Size
	burn              bursts
	others            uint64

	repeat, rounds, shards, servers, sizeMiB                    int
	json, steady, noShardPorts, withFloor, withRedis            bool
	profile, only, output, bin, replicaExtra, apache, otherBin  string
	gateBase, gateHead, rocksDB, floorCXX, floorLD              string
	metas, user, password, pids, dir, dist, preset, store, addr string
}

// usage stands above the list of flags.
const usage = `pegasus-bench [flags] generates load on a running store and reports throughput, latency and CPU:

  pegasus-bench --metas HOST:PORT,... --table temp --preload --workload ycsb-a --conns 4 --depth 16
  pegasus-bench --metas HOST:PORT,... --rate 20000 --workload get     open loop
  pegasus-bench --store redis --address HOST:PORT --pids PID          Redis, or etcd, for comparison

or compares two builds: --gate-base DIR --gate-head DIR (make perf does both builds),

or starts clusters of its own from the daemons beside it. These flags run a scenario with the general defaults:
  --suite DIR, --peak, --secure, --redis, --scans, --tails, --scale N,..., --cold N,..., --data N,..., --groups, --learn, --limit,
  --loops N,..., --soak CHART.svg, --storage KIB,..., --peers FOLDER

--scenario NAME runs it with its own defaults:

`

// Groups of flags, for scenario.takes and scenario.ignores.
const (
	singleLoadFlags = "json repeat profile store workload read pids onebox-dir preload rate"
	clusterFlags    = "bin rocksdb replica-extra shards steady"
	floorFlags      = "floor-cxxflags floor-ldflags"
)

const maxRepeat = 1000 // also of rounds

// define returns the flags. Two of them have another meaning in the rows that measure callers,
// which is why the row must be known.
func (o *options) define(row *scenario) *flag.FlagSet {
	c := &o.config
	f := flag.NewFlagSet(o.program.Name, flag.ContinueOnError)
	f.SetOutput(io.Discard) // a mistake needs no list of all flags
	const defaultMetas = "127.0.0.1:34601,127.0.0.1:34602,127.0.0.1:34603"
	f.StringVar(&o.metas, "metas", defaultMetas, "addresses of the meta servers, separated by commas")
	f.StringVar(&o.metas, "meta", defaultMetas, "the same as --metas")
	f.StringVar(&o.user, "user", "", "user to log in as (default PEGASUS_USER)")
	f.StringVar(&o.password, "password-file", "", "file with the user's password as its only line (default PEGASUS_PASSWORD_FILE)")
	f.StringVar(&c.Table, "table", "temp", "table to use")
	f.IntVar(&c.Conns, "conns", 1, "clients, each with one connection to every server")
	f.IntVar(&c.Depth, "depth", 64, "requests that each client has in flight")
	f.Uint64Var(&c.Work.Records, "records", 100000, "number of records")
	f.IntVar(&c.Work.KeySize, "key-size", 16, "bytes of a key")
	f.IntVar(&c.Work.ValueSize, "value-size", 100, "bytes of a value")
	f.Float64Var(&c.Work.ReadShare, "read", 1, "share of reads, 0 to 1; the rest are writes")
	f.StringVar(&o.dist, "distribution", "", "which records: uniform, zipfian, latest, hot, sequential, scattered or growing (default uniform, or the workload's)")
	f.StringVar(&o.preset, "workload", "", "a named workload in place of --read: "+strings.Join(perf.PresetNames(), ", "))
	f.IntVar(&c.Work.SortKeys, "sort-keys", 1, "records per hash key")
	f.IntVar(&c.Work.Batch, "batch", 1, "records of a multi_get, multi_put, scan or request of a full scan")
	f.Float64Var(&c.Rate, "rate", 0, "open loop: operations per second, with latency counted from when each was due; 0: closed loop")
	f.StringVar(&o.store, "store", "pegasus", "store to measure: pegasus, redis or etcd")
	f.StringVar(&o.addr, "address", "", "address of the redis or etcd server")
	f.BoolVar(&c.Preload, "preload", false, "write every record once before measuring")
	f.BoolVar(&c.Apart, "apart", false, "pin this program to one CPU and the measured servers to the others, as if clients had their own machines")
	f.DurationVar(&c.Warmup, "warmup", 2*time.Second, "time under load before measuring; 0 for none")
	f.DurationVar(&c.Duration, "duration", 0, "how long to measure (default 10s, unless --ops is given)")
	if has(row.takes, "callers") {
		f.Func("ops", "operations to measure, separated by commas: get, put (or set), incr", o.setKinds)
	} else {
		f.Int64Var(&c.Ops, "ops", 0, "number of operations to measure, in place of --duration")
	}
	f.Uint64Var(&c.Seed, "seed", 1, "seed of keys and values")
	f.StringVar(&o.pids, "pids", "", "server processes whose CPU time is reported, separated by commas")
	f.StringVar(&o.dir, "onebox-dir", "", "directory of the local cluster whose CPU time is reported")
	f.IntVar(&o.repeat, "repeat", 1, "number of runs; the one with the median throughput is reported")
	f.BoolVar(&o.json, "json", false, "print JSON")
	f.StringVar(&o.profile, "profile", "", "directory for CPU, allocation, block and wall (off-CPU) profiles of every daemon with a debug port; "+
		"clients: start of the file names of the clients' CPU profiles")
	f.Bool("version", false, "print the version and exit")

	f.String("scenario", "", "name of a scenario to run with its defaults")
	f.IntVar(&o.rounds, "rounds", 0, "how often a scenario measures each load; medians are reported (default: the scenario's)")
	f.DurationVar(&o.deadline, "deadline", 2*time.Hour, "time after which a scenario or the gate fails; the duration of --soak is added")
	f.StringVar(&o.bin, "bin", "", "directory of the daemons that scenarios start; default: that of this program")
	f.StringVar(&o.replicaExtra, "replica-extra", "", "TOML text that is added to the configuration of the scenarios' replica servers")
	f.IntVar(&o.shards, "shards", 1, "event loops per server of the scenarios' cluster")
	f.BoolVar(&o.steady, "steady", false, "give the scenarios' clusters leases of about a minute, so that a busy machine causes no fail-over")
	f.IntVar(&o.servers, "servers", 3, "replica servers of the cluster of --tails, --scans, --peak, --data, --storage or overload: 3, or 1 for a server by itself")
	f.StringVar(&o.only, "only", "", "overload, peers, storage, transactions, gate: measure only the loads whose names contain this, such as scan")
	f.StringVar(&o.rocksDB, "rocksdb", "", "cold, limit, peers: folder of the release build of RocksDB, for the C++ programs; default: the system's library")
	f.StringVar(&o.floorCXX, "floor-cxxflags", "", "flags that find the headers of RocksDB, in place of --rocksdb")
	f.StringVar(&o.floorLD, "floor-ldflags", "", "flags that link RocksDB, in place of --rocksdb (default -lrocksdb)")
	f.Func("block-cache", "block cache of each server of --tails (default 256MiB) and of cold-get in --suite (default 4MiB), such as 8MiB; the row cache has an "+
		"eighth of it; smaller than the data makes most gets touch storage", func(text string) (err error) {
		if o.blockCache, err = conf.ParseSize(text); err == nil && o.blockCache < conf.MiB {
			err = errors.New("want at least 1MiB")
		}
		return err
	})
	f.IntVar(&o.sizeMiB, "size", 1024, "MiB of values that --learn, --storage and the scenario reshape fill in")
	f.DurationVar(&o.settle, "settle", defaultSettle, "storage: flushes and compactions count as finished when no file has changed for this time")
	f.Uint64Var(&o.others, "others", 100_000, "load: number of records that clients get and put meanwhile")
	f.Func("factors", "overload: offered rates as multiples of the capacity, such as 2,5", setList(&o.counts, 100))
	f.DurationVar(&o.timeout, "timeout", time.Second, "overload: how long clients wait for a reply")
	f.BoolVar(&o.noShardPorts, "no-shard-ports", false, "with --loops: clients and peers use only the node port, as without node.shard_port_base")
	f.Func("callers", "clients, official: numbers of callers, separated by commas", setList(&o.callers, perf.MaxDepth))
	f.BoolVar(&o.withFloor, "floor", false, "official, redis: also measure three C programs that only carry, log, sync and acknowledge")
	f.StringVar(&o.output, "record", "", "stores: JSON file for the results")
	f.StringVar(&o.apache, "apache", "", "peers: folder with the pegasus_server of Apache Pegasus, which is measured too")
	f.StringVar(&o.otherBin, "beside", "", "peers: folder with another build of the programs, which is measured too")

	f.StringVar(&o.gateBase, "gate-base", "", "gate: directory of the programs to compare with")
	f.StringVar(&o.gateHead, "gate-head", "", "gate: directory of the programs that must not be slower")
	f.StringVar(&o.only, "gate-only", "", "gate: the same as --only")
	f.IntVar(&o.rounds, "gate-runs", 0, "gate: runs of each load on each side, at least 7, and three times as many if it seems slower (default 7)")
	f.Func("cold", "scenario: ratios of data to block cache, such as 4,20", setList(&o.counts, 1000))
	f.Func("data", "scenario: numbers of records, such as 1000000,10000000", setList(&o.counts, math.MaxInt32))
	f.Func("loops", "scenario: numbers of event loops per server, such as 1,2,4,8,16", setList(&o.counts, 64))
	f.Func("scale", "scenario: numbers of partitions, such as 8,64,1024", setList(&o.counts, 1<<14))
	f.Func("storage", "scenario: sizes of values in KiB, such as 1,32,1024", setList(&o.counts, 1024))
	f.StringVar(&o.output, "suite", "", "scenario: directory for report.html and report.json")
	f.StringVar(&o.output, "soak", "", "scenario: SVG file for the chart")
	f.StringVar(&o.bin, "peers", "", "scenario: directory of the daemons")
	f.Bool("full-scan", false, "scan the whole table repeatedly, for --duration or for at least --ops requests, and print the number of records as JSON")
	f.Var(&o.burn, "burn", "only burn CPU for --duration, as BURSTSxMICROSECONDS: bursts per second, and the length of each")
	if row.name == "official" {
		f.BoolVar(&o.withRedis, "redis", false, "at the end, compare gets by one caller with redis-benchmark -c 1 GET, if Redis is installed")
	}
	for _, r := range table {
		if r.flag != "" && f.Lookup(r.flag) == nil {
			f.Bool(r.flag, false, "scenario: "+r.about)
		}
	}
	return f
}

func has(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

// setList returns a parser of comma-separated numbers from 1 to most.
func setList(list *[]int, most int) func(string) error {
	return func(text string) error {
		*list = nil
		for word := range strings.SplitSeq(text, ",") {
			n, err := strconv.Atoi(strings.TrimSpace(word))
			if err != nil || n < 1 || n > most {
				return fmt.Errorf("%q: want numbers from 1 to %d, by commas", word, most)
			}
			*list = append(*list, n)
		}
		return nil
	}
}

func (o *options) setKinds(text string) error {
	o.kinds = nil
	for word := range strings.SplitSeq(text, ",") {
		kind := perf.Put
		if word != "set" {
			if err := kind.UnmarshalText([]byte(word)); err != nil {
				return err
			}
		}
		o.kinds = append(o.kinds, kind)
	}
	return nil
}

func named(name string) (*scenario, error) {
	var names []string
	for _, row := range table {
		if row.name != "" {
			if names = append(names, row.name); row.name == name {
				return row, nil
			}
		}
	}
	return nil, fmt.Errorf("unknown scenario %q; choose one of: %s", name, strings.Join(names, " "))
}

// scenarioArgument returns the value of the last --scenario, which is needed before parsing.
func scenarioArgument(args []string) (name string) {
	for i, arg := range args {
		switch key, value, joined := strings.Cut(arg, "="); {
		case key != "--scenario" && key != "-scenario":
		case joined:
			name = value
		case i+1 < len(args):
			name = args[i+1]
		}
	}
	return name
}

func (p Program) parse(args []string, stdout, stderr io.Writer) (*options, error) {
	name := scenarioArgument(args)
	if name != "" {
		p.Scenario, p.Defaults = name, ""
	}
	row, err := named(cmp.Or(p.Scenario, "default"))
	if err != nil {
		return nil, err
	}
	o := &options{program: p, row: row}
	f := o.define(row)
	// The first pass finds out which flags are given; the second lets them override the defaults.
	err = f.Parse(args)
	given := map[string]bool{}
	f.Visit(func(f *flag.Flag) { given[f.Name] = f.Value.String() != "false" })
	describesLoad := false
	for name := range given {
		describesLoad = describesLoad || name != "scenario" && !has(clusterFlags, name)
	}
	if p.Scenario != "" && !(row.wholeDefaults && describesLoad) {
		if failure := setDefaults(f, row.defaults+" "+p.Defaults); failure != nil {
			return nil, failure
		}
		err = f.Parse(args)
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		o.help(f, stdout)
		return nil, err
	case err == nil && given["version"]:
		_, err = fmt.Fprintln(stdout, version.Line(p.Name))
		return nil, errors.Join(flag.ErrHelp, err)
	case err == nil && f.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", f.Arg(0))
	case err == nil:
		// The programs that stand for one row accept their flags in any combination.
		if err = o.selectRow(given); err == nil && p.Defaults == "" {
			err = o.rejectUnused(given)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w (%s -h explains all flags)", err, p.Name)
	}
	o.ownCluster = name != "" && !given["metas"] && !given["meta"] && o.store == "pegasus"
	if p.Defaults != "" && !given["deadline"] {
		o.deadline = 0 // the programs that stand for one row run as long as their flags say
	}
	o.json = o.json && has(o.row.takes, "json")
	if o.config.Ops != 0 && (!given["duration"] || p.Defaults != "") {
		o.config.Duration = 0
	}
	o.config.Progress = stderr
	return o, o.complete(given)
}

// setDefaults applies words of the form flag=value, without marking the flags as given.
func setDefaults(f *flag.FlagSet, words string) error {
	for word := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(word, "=")
		target := f.Lookup(name)
		if target == nil {
			return fmt.Errorf("default %s: no such flag", word)
		}
		if err := target.Value.Set(value); err != nil {
			return fmt.Errorf("default %s: %w", word, err)
		}
		target.DefValue = value
	}
	return nil
}

func (o *options) help(f *flag.FlagSet, stdout io.Writer) {
	rows := []*scenario{o.row}
	if o.program.Scenario == "" {
		rows = table
		_, _ = fmt.Fprint(stdout, usage)
	}
	for _, row := range rows {
		if row.name != "" {
			_, _ = fmt.Fprintf(stdout, "  %-9s %s\n            defaults: %s\n", row.name, row.about, cmp.Or(row.defaults, "none"))
		}
	}
	_, _ = fmt.Fprint(stdout, "\nflags:\n")
	f.SetOutput(stdout)
	f.PrintDefaults()
}

// selectRow applies the flag of a row, if one is given.
func (o *options) selectRow(given map[string]bool) error {
	initial, chosen := o.row, ""
	if given["scenario"] {
		chosen = "scenario"
	}
	for _, row := range table {
		if !given[row.flag] || row == initial || row.name == "redis" && initial.name == "official" {
			continue
		}
		if chosen != "" {
			return fmt.Errorf("--%s and --%s: one at a time", chosen, row.flag)
		}
		o.row, chosen = row, row.flag
	}
	return nil
}

// selector returns the flag that selects a row, without the dashes.
func (r *scenario) selector() string { return cmp.Or(r.flag, "scenario "+r.name) }

// rejectUnused returns an error if a given flag would do nothing beside the others.
func (o *options) rejectUnused(given map[string]bool) error {
	plain := o.row.name == "default" && !given["scenario"]
	for _, name := range slices.Sorted(maps.Keys(given)) {
		var needs []string // the flags of which one would make it apply
		for _, row := range table {
			general := has(clusterFlags, name) || name == "deadline" && !row.endless || name == "rounds" && row.rounds > 0 ||
				name == "apart" && row.name != ""
			if has(row.takes, name) || general && !has(row.ignores, name) {
				needs = append(needs, row.selector())
			}
		}
		switch applies := slices.Contains(needs, o.row.selector()) && !(plain && has(clusterFlags, name)); {
		case name == "address" && !given["store"]:
			return errors.New("--address does nothing without --store")
		case name == "read" && given["workload"]:
			return errors.New("--read does nothing beside --workload")
		case name == "apart" && plain && !given["onebox-dir"] && !given["pids"]:
			return errors.New("--apart does nothing without --onebox-dir or --pids or a scenario")
		case has(o.row.ignores, name) || !applies && has(singleLoadFlags, name):
			return fmt.Errorf("--%s does nothing beside --%s", name, o.row.selector())
		case !applies && len(needs) > 0:
			return fmt.Errorf("--%s does nothing without --%s", name, strings.Join(needs, " or --"))
		}
	}
	return nil
}

// complete checks the options and derives the configuration from them.
func (o *options) complete(given map[string]bool) (err error) {
	c := &o.config
	if !given["rounds"] && !given["gate-runs"] {
		o.rounds = cmp.Or(o.rounds, o.row.rounds, 1)
	}
	switch {
	case o.servers != 1 && o.servers != 3:
		return fmt.Errorf("%d servers: want 1 or 3", o.servers)
	case o.repeat < 1 || o.repeat > maxRepeat:
		return fmt.Errorf("repeat %d: want 1 to %d", o.repeat, maxRepeat)
	case o.gateBase != "" && (o.rounds < perf.MinRuns || o.rounds > maxRepeat):
		return fmt.Errorf("%d runs: want %d to %d", o.rounds, perf.MinRuns, maxRepeat)
	case o.rounds < 1 || o.rounds > maxRepeat:
		return fmt.Errorf("%d rounds: want 1 to %d", o.rounds, maxRepeat)
	case (o.gateBase == "") != (o.gateHead == ""):
		return errors.New("--gate-base and --gate-head belong together")
	case o.timeout <= 0:
		return fmt.Errorf("timeout %v: want more than 0", o.timeout)
	case o.settle < 0:
		return fmt.Errorf("settle %v: want 0 or more", o.settle)
	case o.sizeMiB < 1 || o.sizeMiB > math.MaxInt32:
		return fmt.Errorf("size %d: want at least 1", o.sizeMiB)
	case o.row.name == "official" && o.metas == "" && !o.withFloor:
		return errors.New("want a cluster or --floor")
	}
	c.Metas, c.Work.Distribution = strings.Split(o.metas, ","), perf.Uniform
	if o.preset != "" {
		if err := c.Work.Preset(o.preset); err != nil {
			return err
		}
	}
	c.Work.Distribution = cmp.Or(perf.Distribution(o.dist), c.Work.Distribution)
	if c.Ops == 0 && c.Duration == 0 {
		c.Duration = 10 * time.Second
	}
	if o.row.name == "soak" {
		o.deadline += c.Duration
	}
	if o.rocksDB != "" {
		o.floorCXX = cmp.Or(o.floorCXX, "-O2 -g -I"+o.rocksDB+"/include")
		o.floorLD = cmp.Or(o.floorLD, "-L"+o.rocksDB+"/lib -lrocksdb -lz -lbz2 -lsnappy -llz4 -lzstd -ldl -lpthread")
	}
	o.bin = cmp.Or(o.bin, filepath.Dir(self()))
	for _, folder := range []*string{&o.bin, &o.otherBin, &o.gateBase, &o.gateHead} {
		if *folder != "" && err == nil { // programs are started in folders of their own
			*folder, err = filepath.Abs(*folder)
		}
	}
	if err := cmp.Or(err, logIn(o.user, o.password)); err != nil {
		return err
	}
	if c.Driver, err = driver(o.store, o.addr); err != nil {
		return err
	}
	if c.Processes, err = perf.NamedProcesses(o.dir, o.pids); err != nil {
		return err
	}
	return c.Validate()
}

// logIn puts the login into the environment, where all clients of this program find it.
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
