package scenario

import (
	"fmt"
	"strconv"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// scenario is a row of the table.
type scenario struct {
	// name is the argument of --scenario. The Makefile reads name and about from this file, so
	// they share a line. A row without a name is selected only by its flag.
	name, about string
	// flag selects the row without applying its defaults.
	flag string
	// defaults are words of the form flag=value. If wholeDefaults is set, they apply only when
	// the command line describes no load of its own.
	defaults      string
	wholeDefaults bool
	// takes lists the flags that apply although most scenarios have no use for them. ignores
	// lists the general flags that would do nothing.
	takes, ignores string
	official       bool // it runs in the program that has the official client
	endless        bool // --deadline does not apply
	child          bool // it is a child process, which its parent ends with a signal

	stages func(*session) []stage
	rounds int // the default of --rounds; 0 means 1
	// suspect, unless nil, reports whether a result needs more rounds to be confirmed.
	suspect func(*result) bool
	// interleave makes a round cover all loads of a stage, for ratios between loads. Otherwise
	// each load finishes its rounds before the next begins.
	interleave bool
	strict     bool   // a failed operation or a missing record fails the scenario
	baseline   string // the contender that ratios refer to; "" means the first

	columns []column
	// live prints every measurement when it ends; with several rounds the medians follow.
	live     bool
	print    func(*session) // replaces the table; it also runs after an error
	conclude func(*session) // runs after the table, unless there was an error
}

var table = []*scenario{
	{
		name: "clients", about: "this client against the official Go client on one cluster (VERSUS=\"...\" for other loads, -h explains)",
		defaults: "ops=get,set callers=1,64,1024 duration=3s records=20000 key-size=14 shards=2", takes: "callers profile", official: true,
		stages: clientsStages, rounds: 3, strict: true,
		columns: []column{
			loadName("op"), inFlight("callers"), contenderName("client"), opsPerSecond, ratio("ratio", perSec), p50us, ratio("ratio", p50),
			p99us, ratio("ratio", p99), median("client us/op", 2, clientCPU), ratio("ratio", clientCPU),
		},
	},
	{
		name: "cold", about: "reads of data 4 and 20 times as large as the cache, by this client and the official one",
		flag: "cold", defaults: "cold=4,20 records=3000000 key-size=32 duration=2s warmup=500ms", takes: floorFlags,
		stages: coldStages, strict: true, live: true,
		columns: []column{
			loadName("data").wide(14), contenderName("data/cache"), noted("load").wide(27), inFlight("in flight"), opsPerSecond, serversUS, p50us, p99us,
			median("storage %", 0, coldShare), extra("servers' share", 2),
		},
	},
	{
		name: "data", about: "import, bulk load and export of RECORDS=1000000,10000000, rates and memory, beside the client library; 12 minutes",
		flag: "data", defaults: "data=1000000,10000000", takes: "servers",
		stages: dataStages,
		columns: []column{
			contenderName("records"), loadName("what"), seconds, median("records/s", 0, perSec), median("client us/record", 2, clientCPU),
			median("servers us/record", 2, serverCPU), extra("client MiB", 0),
		},
	},
	{
		name: "default", about: "one load, which BENCH=\"...\" describes",
		defaults: "conns=8 depth=16 read=0.5 value-size=100", wholeDefaults: true, takes: singleLoadFlags, endless: true,
		stages: func(s *session) []stage {
			return []stage{{contenders: []contender{s.givenCluster()}, script: func(t *target) { singleLoad(s, t) }}}
		},
	},
	{
		name: "groups", about: "puts to groups of one and of three, at depths 1, 16, 64 and 256",
		flag: "groups", defaults: "conns=1 duration=6s",
		stages: func(s *session) []stage {
			st := stage{contenders: []contender{s.cluster("", func(c *onebox.Options) {
				c.Tables = append(c.Tables, onebox.Table{Name: "one", Partitions: 8, Replicas: 1})
			})}}
			for _, group := range [][2]string{{"1", "one"}, {"3", benchTable}} {
				for _, depth := range []int{1, 16, 64, 256} {
					st.loads = append(st.loads, load{name: group[0], set: func(c *perf.Config) {
						c.Table, c.Depth, c.Work.ReadShare = group[1], depth, 0
					}})
				}
			}
			return []stage{st}
		},
		columns: []column{
			loadName("members"), depth("depth"), median("puts/s", 0, perSec), median("servers us/put", 1, serverCPU),
			median("client us/put", 1, clientCPU), millis("p50 ms", p50), millis("p99 ms", p99), millis("max ms", slowest), failed,
		},
	},
	{
		name: "large", about: "the longest turn of a loop, in CPU time, during single requests of up to 48 MiB",
		takes: "only servers", ignores: "apart ops",
		stages: largeStages, live: true,
		columns: []column{loadName("request").wide(28), extra(holdColumn, 0), extra(replyColumn, 0)},
	},
	{
		name: "learn", about: "the effect on clients while a server that lost its disks copies everything again (SIZE in MiB)",
		flag: "learn", defaults: "value-size=4096 conns=1 depth=8", takes: "size", ignores: "steady",
		stages: scripted(learn, nil), live: true,
		columns: []column{
			loadName("phase").wide(16), seconds, opsPerSecond, millis("get p50 ms", readP50), millis("get p99 ms", readP99),
			millis("put p50 ms", writeP50), millis("put p99 ms", writeP99), failed,
		},
	},
	{
		name: "limit", about: "the CPU cost of gets and sets, beside that of their parts in C and C++ (needs gcc and g++)",
		flag: "limit", defaults: "conns=1 depth=64 records=200000 key-size=32 duration=3s", takes: floorFlags,
		stages: limitStages, rounds: 3, interleave: true, live: true,
		columns: []column{
			loadName("op"), serversUS, extra("floor us/op", 2), extra("ratio", 2), extra("echo us", 2), extra("RocksDB us", 2),
			median("syncs/op", 3, syncs), extra("us/sync", 1),
		},
	},
	{
		name: "load", about: "a bulk load of RECORDS records, and its effect on clients",
		defaults: "records=10000000 depth=8 warmup=0s", takes: "others",
		stages: scripted(bulkLoad, nil), live: true,
		columns: []column{
			loadName("phase").wide(19), seconds, opsPerSecond, millis("get p50 ms", readP50), millis("get p99 ms", readP99),
			millis("put p99 ms", writeP99), millis("put max ms", writeMax), failed, extra(peakMemory, 0),
		},
	},
	{
		name: "local-reads", about: "reads at secondaries: their CPU and share, a hot key, zones and killed members; a verdict for each aim",
		defaults: "conns=48 depth=16 records=20000 duration=800ms warmup=200ms", takes: "only",
		ignores: "ops steady distribution",
		stages:  localReadStages, rounds: 5, interleave: true, strict: true, columns: localReadColumns,
		print: printResultsAndFindings,
	},
	{
		name: "loops", about: "system calls, log syncs, wake-ups and cross-loop messages per operation with 1 to 16 event loops",
		flag: "loops", defaults: "loops=1,2,4,8,16 depth=128 duration=3s warmup=1500ms", takes: "no-shard-ports", ignores: "shards ops",
		stages: loopsStages,
		columns: []column{
			loadName("all replica servers, per operation"), contenderName("loops"), inFlight("in flight"), extra("instructions", 2),
			extra("system calls", 2), median("log syncs", 2, syncs), median("wake-ups", 2, wakeUps), median("cross-loop", 2, crossLoop),
			median("allocations", 2, allocations), median("CPU us", 1, serverCPU), failed,
		},
	},
	{
		name: "official", about: "get and put by 1, 16 and 64 callers of the official Go client, beside minimal C servers and redis-benchmark",
		defaults: "ops=get,put callers=1,16,64 records=1000000 key-size=32 preload=true warmup=1s duration=3s floor=true redis=true",
		takes:    "callers floor json pids onebox-dir preload", official: true,
		stages: officialStages, rounds: 4, interleave: true, baseline: floorName, live: true,
		columns: []column{
			contenderName("store"), loadName("op"), inFlight("callers"), opsPerSecond, serversUS, ratio("times floor", serverCPU),
			median("user", 1, userCPU), median("sys", 1, systemCPU), median("client us/op", 1, clientCPU), p50us, ratio("times floor", p50),
			p99us, p999us, median("syncs/op", 3, syncs), failed,
		},
	},
	{
		name: "overload", about: "2 and 5 times the capacity, and a quiet table beside a flooded one, on servers of 1 GiB; a verdict for each aim",
		defaults: "factors=2,5 duration=5s", takes: "factors timeout only servers", ignores: "apart ops",
		stages: overloadStages, columns: []column{loadName("situation")}, print: printFindings,
	},
	{
		name: "peak", about: "gets, puts and incrs with many in flight, with one and two event loops per server",
		flag: "peak", defaults: "conns=16 depth=32 key-size=32 duration=3s warmup=500ms", takes: "servers", ignores: "shards",
		stages: func(s *session) []stage {
			return []stage{{loads: ofKinds(perf.Get, perf.Put, perf.Incr), contenders: []contender{
				s.cluster("1", func(c *onebox.Options) { c.Shards = 1 }),
				s.cluster("2", func(c *onebox.Options) { c.Shards = 2 }),
			}}}
		},
		rounds: 5, interleave: true,
		columns: []column{
			contenderName("loops per server"), loadName("op"), opsPerSecond, ratio("times 1 loop", perSec), serversUS, p50us, p99us,
			median("servers' processors", 2, cores(serverCPU)), median("client's processors", 2, cores(clientCPU)), failed,
		},
		conclude: func(s *session) {
			for _, loops := range []string{"1", "2"} {
				put, incr := s.find("put", loops), s.find("incr", loops)
				s.printf("%s loops: a put comes to %.2f times the throughput of an incr, an incr to %.2f times the server CPU of a put",
					loops, put.ratio(incr, perSec), incr.ratio(put, serverCPU))
			}
		},
	},
	{
		name: "peers", about: "all kinds of requests beside a Redis that syncs, minimal C servers and, with APACHE=FOLDER, Apache Pegasus; PEERS=\"--only put\" for some",
		flag: "peers", defaults: "duration=1200ms", takes: "only apache beside " + floorFlags, official: true,
		stages: peersStages, rounds: 3, strict: true, baseline: rocksFloorName,
		columns: []column{
			loadName("load"), inFlight("callers"), contenderName("store"), serversUS, ratio("times that with RocksDB", serverCPU),
			median("switches/op", 2, switches), millis("p50 ms", p50), millis("p99 ms", p99),
		},
	},
	{
		name: "redis", about: "redis-benchmark against the Redis port, a Redis that syncs, and Kvrocks if it is installed",
		flag: "redis", defaults: "conns=64 depth=16 duration=1s warmup=300ms", ignores: "apart key-size distribution",
		takes:  "floor " + floorFlags,
		stages: redisStages, rounds: 3,
		columns: []column{
			loadName("op"), depth("-P"), contenderName("server"), opsPerSecond, ratio("times Redis", perSec),
			median("server us/op", 2, serverCPU), ratio("times Redis", serverCPU), millis("p50 ms", p50), millis("p99 ms", p99),
		},
	},
	{
		name: "reshape", about: "the pause of clients during merge and set_layout, at half of the peak write rate (SIZE in MiB)",
		defaults: "value-size=1024 conns=2 depth=64 duration=10s", takes: "size",
		stages: scripted(reshape, nil), live: true,
		columns: []column{
			loadName("phase").wide(12), seconds, opsPerSecond, millis("put p50 ms", writeP50), millis("put p99 ms", writeP99),
			millis("put max ms", writeMax), failed,
		},
	},
	{
		name: "rest", about: "the cost of replicas and leases on an idle server, and RocksDB's share of it",
		stages: alone(func(s *session) {
			for _, b := range [][3]string{{"shard", "AtRest", "30x"}, {"engine/rocks", "EmptyStores/workers=1$|BareDatabases", "200x"}} {
				s.check(child(s.ctx, "go", s.stdout, s.stderr, "test", "-run", "^$", "-bench", b[1], "-benchtime", b[2], "pegasus/"+b[0]))
			}
		}),
	},
	{
		name: "scale", about: "gets and puts on tables of 8 and 1,024 partitions",
		flag: "scale", defaults: "scale=8,1024",
		stages: func(s *session) []stage {
			return []stage{{contenders: s.partitioned(s.counts), loads: ofKinds(perf.Get, perf.Put)}}
		},
		rounds: 5, interleave: true,
		columns: []column{contenderName("partitions"), loadName("op"), opsPerSecond, serversUS, p50us, p99us, median("rss MB", 0, memory)},
		conclude: func(s *session) {
			first, last := strconv.Itoa(s.counts[0]), strconv.Itoa(s.counts[len(s.counts)-1])
			for _, r := range s.results {
				if r.target.name == last && r.baseline != nil && r != r.baseline {
					s.printf("server CPU per %s at %s partitions against %s: %+.0f %%", r.load.name, last, first, 100*(r.ratio(r.baseline, serverCPU)-1))
				}
			}
		},
	},
	{
		name: "scans", about: "gets at --rate (default: one that leaves half of the processors free), alone and beside full scans",
		flag: "scans", takes: "servers rate",
		stages: scripted(scans, nil), live: true,
		columns: []column{
			loadName("gets").wide(17), opsPerSecond, p50us, p99us, p999us, extra(ourShare, 0), extra(othersShare, 0),
			median("servers us/op", 1, serverCPU), extra("rows scanned/s", 0), extra("scan's client %", 1),
		},
	},
	{
		name: "secure", about: "the server CPU that TLS, a login and encryption at rest add to gets and puts",
		flag: "secure", defaults: "conns=1 depth=64 duration=2s warmup=500ms",
		stages: func(s *session) []stage {
			protected := func(name string, tls, logins, encrypted bool) contender {
				// Meta servers take no part in gets and puts.
				return s.cluster(name, func(c *onebox.Options) { c.Metas, c.TLS, c.Logins, c.Encrypted = 1, tls, logins, encrypted })
			}
			return []stage{{loads: ofKinds(perf.Get, perf.Put), contenders: []contender{
				protected("none", false, false, false), protected("TLS", true, false, false), protected("login", false, true, false),
				protected("encryption at rest", false, false, true), protected("all three", true, true, true),
			}}}
		},
		rounds: perf.MinRuns, interleave: true,
		columns: []column{
			contenderName("protection"), loadName("op"), opsPerSecond, serversUS, ratio("times that without", serverCPU),
			ratioError(serverCPU), p50us, failed,
		},
	},
	{
		name: "slowdisk", about: "the recovery of puts when each sync of one server takes 50 to 900 ms; needs strace",
		ignores: "apart ops duration", stages: slowDiskStages, columns: []column{loadName("situation")}, print: printFindings,
	},
	{
		name: "soak", about: "MINUTES=30 at half of the peak on growing data, beside expiring data and a job queue, with a chart in bin/soak.svg; up to 12 GB in TMPDIR",
		flag: "soak", defaults: "soak=bin/soak.svg duration=30m records=3000000 depth=64", ignores: "ops distribution",
		stages: soakStages, live: true,
		columns: []column{
			loadName("minute"), opsPerSecond, millis("read p99 ms", readP99), extra("echo p99", 2), millis("read p99.9", readP999), millis("write p99", writeP99),
			millis("write p99.9", writeP999), failed, median("misses", 0, misses), extra("stalls", 0), median("memory MB", 0, memory),
			extra("disk MB", 0), extra("churn MB", 0), extra("job p50 ms", 2), extra("write amplification", 1), extra("replicas scrubbed", 0),
			serversUS, median("storage %", 1, coldShare),
		},
	},
	{
		name: "spread", about: "Redis commands in the layout spread beside the layout none; a verdict for each aim",
		defaults: "conns=16 depth=16 records=20000 duration=1500ms warmup=300ms", takes: "only",
		ignores: "ops key-size distribution",
		stages:  spreadStages, rounds: 3, interleave: true, strict: true, columns: spreadColumns,
		print: printResultsAndFindings,
	},
	{
		name: "storage", about: "disk space, bytes written and CPU for SIZE=5120 MiB of JSON in values of three sizes, beside Kvrocks if it is installed",
		flag: "storage", defaults: "storage=1,32,1024 size=5120 deadline=6h", takes: "size settle servers only",
		ignores: "conns depth records value-size distribution duration ops warmup",
		stages:  storageStages, strict: true, live: true,
		columns: []column{
			loadName("values, store").wide(31), noted("phase").wide(9), extra(filesHead, 3), extra(writtenHead, 2), extra(cpuHead, 1), seconds,
			extra("retries", 0),
		},
	},
	{
		name: "stores", about: "GET and SET on the cluster of make onebox, beside Redis with WAITAOF, etcd, plain Redis and Kvrocks; the README's chart",
		defaults: "conns=64 depth=16 duration=3s warmup=500ms record=bin/stores.json", takes: "record only",
		ignores: "distribution shards",
		stages:  storesStages, rounds: 5, interleave: true, strict: true,
		columns: []column{
			loadName("load"), contenderName("store"), median("keys/s", 0, perSec), ratio("times Pegasus", perSec),
			median("servers us/key", 2, serverCPU), millis("p50 ms", p50), millis("p99 ms", p99),
		},
		conclude: recordStores,
	},
	{
		name: "suite", about: "every workload, depth, rate and value size; report.html and report.json in SUITE",
		flag: "suite", defaults: "suite=bin/suite duration=8s", takes: "block-cache",
		stages: suiteStages, live: true, columns: suiteColumns(),
	},
	{
		name: "tails", about: "tail latency of gets at 70 % of the peak, beside puts that make stores flush and compact",
		flag: "tails", defaults: "value-size=1000", takes: "servers block-cache",
		stages: scripted(tails, func(s *session) string { return smallMemtables(s.cacheOr(tailCache)) }), live: true,
		columns: []column{
			loadName("gets"), opsPerSecond, p50us, p99us, p999us, median("max us", 0, slowest), median("p99.9/p50", 1, tailRatio),
			extra(ourShare, 0), extra(othersShare, 0), extra("flushes", 0), extra("compactions", 0), median("GC %", 1, gcShare),
			median("storage %", 1, coldShare), failed,
		},
	},
	{
		name: "transactions", about: "the cost of transactions, transfers beside etcd, contention and a fail-over; a verdict for each aim",
		defaults: "conns=64 depth=1 duration=1500ms warmup=300ms", takes: "only",
		ignores: "ops steady key-size distribution",
		stages:  transactionStages, rounds: 3, interleave: true, columns: costColumns,
		print: printResultsAndFindings,
	},

	{
		flag: "gate-base", takes: "gate-head gate-runs gate-only only", ignores: clusterFlags,
		stages: gateStages, rounds: perf.MinRuns, suspect: seemsSlower, print: printVerdicts,
	},
	// The child processes of scans.
	{flag: "full-scan", ignores: clusterFlags, endless: true, child: true, stages: alone(scanRepeatedly)},
	{flag: "burn", ignores: clusterFlags, endless: true, child: true, stages: alone(burnCPU)},
}

// scripted returns one stage that runs a script on a cluster. config, unless nil, returns additions
// to the configuration of its replica servers.
func scripted(script func(*session, *target), config func(*session) string) func(*session) []stage {
	return func(s *session) []stage {
		cluster := s.cluster("", func(c *onebox.Options) {
			if config != nil {
				c.ReplicaExtra += config(s)
			}
		})
		return []stage{{contenders: []contender{cluster}, script: func(t *target) { script(s, t) }}}
	}
}

// alone returns one stage without contenders.
func alone(script func(*session)) func(*session) []stage {
	return func(s *session) []stage { return []stage{{script: func(*target) { script(s) }}} }
}

// ofKinds returns a load for each kind of operation. The first one preloads the records.
func ofKinds(kinds ...perf.Kind) (loads []load) {
	for i, kind := range kinds {
		loads = append(loads, load{name: fmt.Sprint(kind), preload: i == 0, set: func(c *perf.Config) { c.Work.Mix = perf.Mix{kind: 1} }})
	}
	return loads
}
