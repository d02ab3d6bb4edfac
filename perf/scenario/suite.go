package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// What the suite goes through: depths, loads (shares of the throughput at suiteDepth), value sizes
// in bytes, numbers of partitions and workloads by name.
var (
	suiteDepths     = []int{1, 4, 16, 64, 256}
	suiteLoads      = []float64{0.1, 0.3, 0.5, 0.7, 0.8, 0.9}
	suiteSizes      = []int{16, 128, 1 << 10, 8 << 10, 64 << 10}
	suitePartitions = []int{8, 64, 1024}
	suiteMixes      = []string{
		"get", "put", "mixed", "ycsb-a", "ycsb-b", "ycsb-c", "ycsb-d", "ycsb-e", "ycsb-f", "multi-get", "multi-put", "scan", "full-scan", "incr", "cas",
		"bulk", "hot-get", "hot-put", "published-0-1", "published-1-3", "published-1-1", "published-3-1", "published-1-0",
	}
)

const (
	suiteDepth           = 64
	suitePartitionRounds = 3
	// suiteSizeBytes is how much the values of one size may come to; large ones have fewer records.
	suiteSizeBytes = 64 << 20
	// Gets on data larger than the block cache: suiteColdValue bytes per value, and a cache of
	// suiteColdCache unless the options say.
	suiteColdValue = 1000
	suiteColdCache = 4 * conf.MiB
)

func suiteColumns() (list []column) {
	for i, head := range perf.Header() {
		list = append(list, column{head: head, cell: func(r *result) string { return r.rounds[0].Row()[i] }})
	}
	list[0].width = 22
	return list
}

// suite collects the reports of the suite scenario.
type suite struct {
	*session
	report perf.Suite
}

func suiteStages(session *session) []stage {
	s := &suite{session: session}
	w, cache := &s.config.Work, s.cacheOr(suiteColdCache)
	s.config.Depth = suiteDepth
	s.check(os.MkdirAll(s.output, 0o755))
	s.report.Title = "pegasus-bench, 3 members, 8 partitions, every write synced by every member"
	s.report.Notes = []string{
		"Client, three replica servers and three metas share the machine. CPU is that of all servers together.",
		fmt.Sprintf("Workload cold-get: %d records of %d bytes, %.0f MB in each server, whose block cache has %v.", w.Records, suiteColdValue,
			float64(w.Records)*float64(suiteColdValue+w.KeySize)/1e6, cache),
		"An operation of multi-get and multi-put has 10 records, of scan and ycsb-e 1 to 100, of bulk and full-scan 100.",
	}
	var partitioned []*target
	return []stage{
		{contenders: []contender{s.cluster("", nil)}, script: s.warm},
		{
			contenders: []contender{s.cluster("", func(c *onebox.Options) { c.ReplicaExtra += smallMemtables(cache) })},
			script: func(t *target) {
				t.config.Work.ValueSize = suiteColdValue
				s.book(t, perf.GroupMix+":cold-get", s.preset(t, "get", func(*perf.Config) {}))
			},
		},
		{
			contenders: s.partitioned(suitePartitions),
			before:     func(t *target) { partitioned = append(partitioned, t) },
			script:     func(*target) { s.partitions(partitioned) },
		},
	}
}

// preset measures a named workload, which change alters.
func (s *suite) preset(t *target, name string, change func(*perf.Config)) *perf.Report {
	c := t.config
	s.check(c.Work.Preset(name))
	c.Preload = true
	change(&c)
	return &s.perform(c).Report
}

// book prints a report and rewrites the files, so that an interrupted run leaves them.
func (s *suite) book(t *target, name string, r *perf.Report) {
	if r.Name = name; s.ok() {
		s.report.Reports = append(s.report.Reports, r)
		s.record(t, name, &sample{Report: *r})
		s.writeFile(filepath.Join(s.output, "report.html"), s.report.WriteHTML)
		s.writeFile(filepath.Join(s.output, "report.json"), s.report.WriteJSON)
	}
}

// warm measures data that the caches hold.
func (s *suite) warm(t *target) {
	one := func(group, name string, change func(*perf.Config)) *perf.Report {
		r := s.preset(t, name, change)
		s.book(t, group+":"+name, r)
		return r
	}
	for _, name := range []string{"get", "put"} {
		peak := 0.0
		for i, depth := range suiteDepths {
			if r := one(perf.GroupDepth, name, func(c *perf.Config) { c.Depth, c.Preload = depth, i == 0 }); depth == suiteDepth {
				peak = r.PerSec
			}
		}
		for _, share := range suiteLoads {
			one(perf.GroupRate, name, func(c *perf.Config) { c.Rate, c.Depth, c.Preload = share*peak, 4*suiteDepth, false })
		}
	}
	for _, size := range suiteSizes {
		for i, name := range []string{"get", "put", "mixed"} {
			one(perf.GroupSize, name, func(c *perf.Config) {
				c.Work.ValueSize, c.Work.Records, c.Preload = size, max(1, min(c.Work.Records, uint64(suiteSizeBytes/size))), i == 0
			})
		}
	}
	for _, name := range suiteMixes {
		one(perf.GroupMix, name, func(*perf.Config) {})
	}
}

// partitions books, for each load and cluster, the round with the median throughput.
func (s *suite) partitions(targets []*target) {
	s.live = false
	results := s.compare(targets, ofKinds(perf.Get, perf.Put), suitePartitionRounds)
	s.live = true
	for _, r := range results {
		var reports []*perf.Report
		for _, m := range r.rounds {
			m.Partitions, _ = strconv.Atoi(r.target.name) // partitioned names them so
			reports = append(reports, &m.Report)
		}
		s.book(r.target, perf.GroupPartitions+":"+r.load.name, perf.Median(reports))
	}
}
