package scenario

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/onebox/apache"
	"pegasus/perf"
)

// The peers scenario compares all kinds of requests with Apache Pegasus, a Redis that syncs, and
// the floor. Each data set has stores of its own.

const (
	floorName      = "floor"
	rocksFloorName = "with RocksDB" // the floor, and the work of a store

	rowsAtOnce = 100
	fillDepth  = 256
	// peersColdCache is a tenth of the cold data that clients read from each of three servers.
	peersColdCache = 5 << 20
	// peersStep bounds starting and filling one store, and the overhead of one measurement.
	peersStep = 10 * time.Minute
)

// dataset is a table of 100-byte records, with its loads: reads come before writes.
type dataset struct {
	table    string
	records  uint64
	sortKeys int
	times    int  // how often each record is written beforehand
	cold     bool // compacted, and ten times as large as the caches
	flat     bool // cached single records, which Redis can hold too
	loads    []peerLoad
}

type peerLoad struct {
	name    string
	kind    perf.Kind
	callers []int
	apart   bool // each caller has its own connection with this project's client, as with Redis
}

var datasets = []dataset{
	{table: "singles", records: 100_000, sortKeys: 1, times: 1, flat: true, loads: []peerLoad{
		{name: "get, cached", kind: perf.Get, callers: []int{1, 16, 64}},
		{name: "get, a connection each", kind: perf.Get, callers: []int{1, 16, 64}, apart: true},
		{name: "put", kind: perf.Put, callers: []int{1, 16, 64}},
		{name: "incr", kind: perf.Incr, callers: []int{1, 16}},
	}},
	{table: "cold", records: 1_000_000, sortKeys: 1, times: 1, cold: true, loads: []peerLoad{
		{name: "get, 10 times the cache", kind: perf.Get, callers: []int{1, 16, 64}},
	}},
	{table: "groups", records: 100_000, sortKeys: rowsAtOnce, times: 1, loads: []peerLoad{
		{name: "full scan, per record", kind: perf.TableScan, callers: []int{8}},
		{name: "multi_get of 100 rows", kind: perf.MultiGet, callers: []int{1, 16}},
		{name: "multi_set of 100 rows", kind: perf.MultiPut, callers: []int{1, 16}},
	}},
	{table: "overwritten", records: 5_000, sortKeys: rowsAtOnce, times: 50, loads: []peerLoad{
		{name: "multi_get, each row written 50 times", kind: perf.MultiGet, callers: []int{1, 16}},
	}},
}

func peersStages(s *session) (stages []stage) {
	s.config.Preload = false // fillPeer writes the records
	s.config.Warmup, s.config.Progress = s.config.Duration/4, nil
	for _, d := range datasets {
		st := stage{before: func(t *target) { fillPeer(s, t, d) }}
		for _, start := range peerStores(s, d) {
			st.contenders = append(st.contenders, func() []*target {
				defer s.limit(peersStep, "")()
				return start()
			})
		}
		for _, l := range d.loads {
			for _, callers := range l.callers {
				st.loads = append(st.loads, load{name: l.name, measure: func(t *target, c perf.Config) *sample {
					defer s.limit(peersStep+2*c.Duration, "")()
					_, _ = fmt.Fprintf(s.stderr, "measuring %s, %d callers, %s\n", l.name, callers, t.name)
					c.Conns, c.Depth, c.Work.Mix = callers, 1, perf.Mix{l.kind: 1}
					if t.redis.Address == "" && !l.apart {
						c.Driver, c.Conns, c.Depth = s.program.Official(t.name, c.Metas, c.Table), 1, callers
					}
					return s.perform(c).perRecord()
				}})
			}
		}
		stages = append(stages, st)
	}
	return stages
}

// peerStores returns the stores for a data set.
func peerStores(s *session, d dataset) (list []contender) {
	rocks := &perf.FloorRows{
		CXXFlags: strings.Fields(s.floorCXX), LDFlags: strings.Fields(s.floorLD), CacheMiB: 256,
		Records: d.records, SortKeys: d.sortKeys, Times: d.times, Compacted: d.cold,
	}
	block, rows, apacheCache := 256<<20, 32<<20, 0
	if d.cold {
		rocks.CacheMiB, block, rows, apacheCache = peersColdCache>>20, peersColdCache*8/9, peersColdCache/9, peersColdCache
	}
	build := func(name, bin string) contender {
		return s.cluster(name, func(c *onebox.Options) {
			c.Bin, c.Debug, c.Tables[0].Name = bin, false, d.table
			c.ReplicaExtra += fmt.Sprintf("\n[store]\nblock_cache = \"%dB\"\nrow_cache = \"%dB\"\nwrite_buffer_total = \"512MiB\"\n", block, rows)
		})
	}
	if s.apache != "" {
		list = append(list, func() []*target { return apachePegasus(s, d.table, apacheCache) })
	}
	if d.flat {
		list = append(list, func() []*target {
			if t, err := s.redisServer("Redis", perf.StartSyncingRedis); errors.Is(err, exec.ErrNotFound) {
				s.footnote(noRedis)
			} else if s.check(err) {
				return []*target{t}
			}
			return nil
		})
	}
	list = append(list, floorContender(s, floorName, nil), floorContender(s, rocksFloorName, rocks))
	if s.otherBin != "" {
		list = append(list, build("other build", s.otherBin))
	}
	return append(list, build("ours", s.bin))
}

func floorContender(s *session, name string, rows *perf.FloorRows) contender {
	return func() []*target {
		t, err := s.floor(name, perf.FloorGroupOptions{Rows: rows})
		if !s.check(err) {
			return nil
		}
		return []*target{t}
	}
}

// apachePegasus is a cluster of Apache Pegasus with one table. A cache of 0 means the default.
func apachePegasus(s *session, table string, cache int) []*target {
	cluster, err := apache.Start(s.ctx, apache.Options{Folder: s.apache, Dir: s.tempDir(), BlockCache: int64(cache)})
	if err != nil {
		s.check(err)
		return nil
	}
	s.onStop(cluster.Stop)
	t := &target{name: "Apache Pegasus", config: s.config}
	t.config.Metas, t.config.Processes = []string{cluster.Meta}, nil
	for _, pid := range cluster.PIDs() {
		process, err := perf.ProcessOf(pid)
		s.check(err)
		t.config.Processes = append(t.config.Processes, process)
	}
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		return s.retry(ctx, func() error { // its replica servers may not have reported yet
			if _, err := client.CreateTable(ctx, clientlib.TableSpec{Name: table, Partitions: 8, Replicas: 3, IfMissing: true}); err != nil {
				return err
			}
			return client.WaitHealthy(ctx, table, 3)
		})
	})
	return []*target{t}
}

// fillPeer writes a data set into a store. The floors have made their own.
func fillPeer(s *session, t *target, d dataset) {
	defer s.limit(peersStep, "")()
	t.config.Table = d.table
	t.config.Work = perf.Workload{Records: d.records, SortKeys: d.sortKeys, Batch: d.sortKeys, KeySize: 32, ValueSize: 100, Distribution: perf.Uniform}
	if t.name == floorName || t.name == rocksFloorName {
		return
	}
	c := closed(t, perf.Put, d.sortKeys, fillDepth)
	for range d.times {
		s.preload(c)
	}
	if d.flat { // warm the caches
		c.Work.Mix, c.Work.Distribution, c.Warmup, c.Duration, c.Ops = perf.Mix{perf.Get: 1}, perf.Sequential, 0, 0, 2*int64(d.records)
		s.perform(c)
	}
	if d.cold {
		s.compact(t)
	}
}
