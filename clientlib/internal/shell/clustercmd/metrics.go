package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/shell/cli"
)

// Figures of servers come from /metrics on their port in the JSON of Apache Pegasus (spec tools 4), which both kinds of
// servers answer when the request has parameters. Rates are the difference of two readings.

// snapshot is one reading of one server.
type snapshot struct {
	TimestampNS int64    `json:"timestamp_ns"`
	Role        string   `json:"role"`
	Entities    []Entity `json:"entities"`
}

type Entity struct {
	Type       string            `json:"type"`
	ID         string            `json:"id"`
	Attributes map[string]string `json:"attributes"`
	Metrics    []struct {
		Name  string   `json:"name"`
		Value *float64 `json:"value"`
		P99   *float64 `json:"p99"`
	} `json:"metrics"`
}

// fetchMetrics reads the named metrics of a server; which entity has them is not asked.
func fetchMetrics(ctx context.Context, from web, address string, names []string) (*snapshot, error) {
	body, err := from.fetch(ctx, address, "/metrics", url.Values{"metrics": {strings.Join(names, ",")}, "with_metric_fields": {"name,value,p99"}})
	if err != nil {
		return nil, err
	}
	var s snapshot
	if err := json.Unmarshal(body, &s); err != nil {
		return nil, fmt.Errorf("%s/metrics: %w", address, err)
	}
	return &s, nil
}

// column is a figure made of metrics: their sum, times scale; a rate is its change per second.
type column struct {
	name    string
	metrics []string
	rate    bool
	scale   float64 // 0 means 1
	per     string  // a counter by whose rate the rate is divided, which gives a mean
	label   string  // the heading in a compact table, if the name does not give it
	// apacheOnly marks metrics that only servers of Apache Pegasus export.
	apacheOnly bool
}

func rateOf(name string, metrics ...string) column {
	return column{name: name, metrics: metrics, rate: true}
}

const mebi = 1.0 / (1 << 20)

// usageColumns are what `nodes -u` shows, trafficColumns what -q does.
var (
	memoryColumn   = column{name: "memused_res_mb", label: "memory", metrics: []string{"resident_mem_usage_mb"}}
	memtableColumn = column{name: "mem_tbl_mb", label: "memtables", metrics: []string{"rdb_memtable_mem_usage_bytes"}, scale: mebi}
	indexColumn    = column{name: "mem_idx_mb", metrics: []string{"rdb_index_and_filter_blocks_mem_usage_bytes"}, scale: mebi, apacheOnly: true}
	usageColumns   = []column{
		memoryColumn,
		{name: "block_cache_mb", metrics: []string{"rdb_block_cache_mem_usage_bytes"}, scale: mebi},
		memtableColumn, indexColumn,
		{name: "disk_total_mb", metrics: []string{"disk_capacity_total_mb"}},
		{name: "disk_avail_mb", metrics: []string{"disk_capacity_avail_mb"}},
	}
	trafficColumns = []column{
		rateOf("get_qps", "get_requests"), rateOf("mget_qps", "multi_get_requests"), rateOf("bget_qps", "batch_get_requests"),
		rateOf("scan_qps", "scan_requests"), rateOf("put_qps", "put_requests"), rateOf("mput_qps", "multi_put_requests"),
		rateOf("del_qps", "remove_requests"), rateOf("mdel_qps", "multi_remove_requests"), rateOf("incr_qps", "incr_requests"),
		rateOf("cas_qps", "check_and_set_requests"), rateOf("cam_qps", "check_and_mutate_requests"),
		rateOf("read_cu", "read_capacity_units"), rateOf("write_cu", "write_capacity_units"),
	}
)

func metricsOf(columns []column) (names []string, rates bool) {
	for _, k := range columns {
		for _, m := range k.metrics {
			if !slices.Contains(names, m) {
				names = append(names, m)
			}
		}
		if k.per != "" {
			names = append(names, k.per)
		}
		rates = rates || k.rate
	}
	return names, rates
}

// readings are two snapshots of each server, the same one twice when no rate is asked for.
type readings map[string][2]*snapshot

// ReadTwice reads all servers, waits and reads again. A server that fails fails all: half of a sum is wrong.
func ReadTwice(c *cli.Call, addresses []string, names []string, rates bool, intervalMS int64) (readings, error) {
	out := readings{}
	if len(names) == 0 || len(addresses) == 0 {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(c.Ctx, 2*c.Timeout+time.Duration(intervalMS)*time.Millisecond)
	defer cancel()
	read := func(i int) error {
		type result struct {
			s   *snapshot
			err error
		}
		for j, r := range each(addresses, func(address string) result {
			s, err := fetchMetrics(ctx, NewWeb(c), address, names)
			return result{s, err}
		}) {
			if r.err != nil {
				return r.err
			}
			pair := out[addresses[j]]
			pair[i] = r.s
			out[addresses[j]] = pair
		}
		return nil
	}
	if err := read(1); err != nil || !rates {
		for a, pair := range out {
			out[a] = [2]*snapshot{pair[1], pair[1]}
		}
		return out, err
	}
	for a, pair := range out {
		out[a] = [2]*snapshot{pair[1], nil}
	}
	if err := c.Sleep(time.Duration(intervalMS) * time.Millisecond); err != nil {
		return nil, err
	}
	return out, read(1)
}

// intervalFlag adds -i: how long a rate is measured.
func intervalFlag(cmd *cobra.Command, ms *int64) {
	cmd.Flags().Int64VarP(ms, "sample_interval_ms", "i", 1000, "time over which rates are measured, in milliseconds")
}

// sums adds up the metrics of the entities that key puts together; an entity without a key is left out. key is also told
// the server that the entity belongs to.
type sums map[string]map[string][2]float64

func (r readings) Sum(key func(address string, e *Entity) string) sums {
	out := sums{}
	for address, pair := range r {
		for i, s := range pair {
			if s == nil {
				continue
			}
			for j := range s.Entities {
				e := &s.Entities[j]
				k := key(address, e)
				if k == "" {
					continue
				}
				if out[k] == nil {
					out[k] = map[string][2]float64{}
				}
				for _, m := range e.Metrics {
					if m.Value != nil {
						v := out[k][m.Name]
						v[i] += *m.Value
						out[k][m.Name] = v
					}
				}
			}
		}
	}
	return out
}

// seconds is the time between the two readings, the mean of all servers.
func (r readings) seconds() float64 {
	total := 0.0
	for _, pair := range r {
		if pair[0] != nil && pair[1] != nil {
			total += float64(pair[1].TimestampNS-pair[0].TimestampNS) / 1e9
		}
	}
	if len(r) == 0 {
		return 0
	}
	return total / float64(len(r))
}

// figure is the value of a column, nil when none of its metrics is there.
func (s sums) figure(key string, k column, seconds float64) any {
	value, found := 0.0, false
	for _, m := range k.metrics {
		v, ok := s[key][m]
		if !ok {
			continue
		}
		found = true
		if !k.rate {
			value += v[1]
		} else if seconds > 0 && v[1] > v[0] { // a server that restarted counts from 0 again
			value += (v[1] - v[0]) / seconds
		}
	}
	if !found {
		return nil
	}
	if count, ok := s[key][k.per]; ok {
		value *= seconds / max(count[1]-count[0], 1)
	}
	if k.scale != 0 {
		value *= k.scale
	}
	return value
}

// figures are columns by server.
type figures struct {
	sums    sums
	seconds float64
}

func ReadFigures(c *cli.Call, addresses []string, columns []column, intervalMS int64) (figures, error) {
	names, rates := metricsOf(columns)
	r, err := ReadTwice(c, addresses, names, rates, intervalMS)
	if err != nil {
		return figures{}, err
	}
	return figures{sums: r.Sum(func(address string, _ *Entity) string { return address }), seconds: r.seconds()}, nil
}

func (f figures) of(address string, k column) any { return f.sums.figure(address, k, f.seconds) }
