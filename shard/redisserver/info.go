package redisserver

import (
	"fmt"
	"maps"
	"os"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/inspect"
)

// infoSections are the sections of INFO in their order.
var infoSections = []struct {
	name  string
	write func(c *Conn, text *infoText)
}{
	{"Server", serverInfo},
	{"Clients", clientsInfo},
	{"Memory", memoryInfo},
	{"Persistence", func(c *Conn, text *infoText) {
		text.field("loading", c.server.loadingFlag())
		text.field("rdb_bgsave_in_progress", 0)
		text.field("aof_enabled", 1)
		text.field("aof_rewrite_in_progress", 0)
	}},
	{"Stats", statsInfo},
	{"Replication", func(_ *Conn, text *infoText) {
		text.field("role", "master")
		text.field("connected_slaves", 0)
	}},
	{"CPU", func(_ *Conn, text *infoText) {
		usage := resourceUsage()
		text.field("used_cpu_sys", fmt.Sprintf("%d.%06d", usage.Stime.Sec, usage.Stime.Usec))
		text.field("used_cpu_user", fmt.Sprintf("%d.%06d", usage.Utime.Sec, usage.Utime.Usec))
	}},
	{"Commandstats", commandsInfo},
	{"Errorstats", errorsInfo},
	{"Cluster", func(c *Conn, text *infoText) {
		enabled := 1
		if c.db.isStandalone() {
			enabled = 0
		}
		text.field("cluster_enabled", enabled)
	}},
	{"Keyspace", func(_ *Conn, text *infoText) {
		for db, n := range text.keys {
			if n > 0 {
				fmt.Fprintf(text, "db%d:keys=%d,expires=0,avg_ttl=0\r\n", db, n)
			}
		}
	}},
}

// infoText is the reply of INFO, with the facts that have to be collected for it.
type infoText struct {
	strings.Builder
	stats inspect.Stats
	keys  []int // of each database
}

func (t *infoText) section(name string) {
	if t.Len() > 0 {
		t.WriteString("\r\n")
	}
	t.WriteString("# " + name + "\r\n")
}

func (t *infoText) field(name string, value any) { fmt.Fprintf(t, "%s:%v\r\n", name, value) }

func (t *infoText) bytes(name string, n uint64) {
	t.field(name, n)
	t.field(name+"_human", fmt.Sprintf("%.2fM", float64(n)/(1<<20)))
}

func serverInfo(c *Conn, text *infoText) {
	up := int64(time.Since(processStart).Seconds())
	text.field("redis_version", Version)
	text.field("redis_mode", c.serverMode())
	text.field("arch_bits", strconv.IntSize)
	text.field("pegasus_version", c.server.Release)
	text.field("process_id", os.Getpid())
	text.field("run_id", c.server.Self)
	if c.onSentinelPort {
		text.field("tcp_port", c.server.Sentinel.Port)
	} else {
		text.field("tcp_port", c.server.Port)
	}
	text.field("uptime_in_seconds", up)
	text.field("uptime_in_days", up/(24*60*60))
}

func clientsInfo(_ *Conn, text *infoText) {
	text.field("connected_clients", text.stats.Clients)
	text.field("blocked_clients", text.stats.Blocked)
	text.field("tracking_clients", text.stats.Tracking)
	text.field("pubsub_clients", text.stats.Subscribed)
}

func statsInfo(_ *Conn, text *infoText) {
	t := &text.stats.Totals
	var commands, errors int64
	for _, command := range t.Commands {
		commands += command.Calls
	}
	for _, n := range t.Errors {
		errors += n
	}
	text.field("total_connections_received", t.Connections)
	text.field("total_commands_processed", commands)
	text.field("instantaneous_ops_per_sec", text.stats.Rate)
	text.field("total_net_input_bytes", t.InputBytes)
	text.field("total_net_output_bytes", t.OutputBytes)
	text.field("expired_keys", t.Expired)
	text.field("evicted_keys", 0)
	text.field("keyspace_hits", t.Hits)
	text.field("keyspace_misses", t.Misses)
	text.field("total_error_replies", errors)
}

func commandsInfo(_ *Conn, text *infoText) {
	commands := text.stats.Totals.Commands
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		s := commands[name]
		text.field("cmdstat_"+name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			s.Calls, s.Nanos/1000, float64(s.Nanos)/1000/float64(max(s.Calls, 1)), s.Rejected, s.Failed))
	}
}

func errorsInfo(_ *Conn, text *infoText) {
	counts := text.stats.Totals.Errors
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		text.field("errorstat_"+code, fmt.Sprint("count=", counts[code]))
	}
}

func memoryInfo(_ *Conn, text *infoText) {
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	used := sample[0].Value.Uint64()
	text.bytes("used_memory", used)
	if resident, ok := residentBytes(); ok {
		text.bytes("used_memory_rss", resident)
	}
	text.bytes("used_memory_peak", max(used, uint64(resourceUsage().Maxrss)<<10))
	text.field("maxmemory", 0)
	text.field("maxmemory_policy", "noeviction")
}

func residentBytes() (bytes uint64, ok bool) {
	var size, pages uint64
	text, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(text), &size, &pages)
	}
	return pages * uint64(os.Getpagesize()), err == nil
}

func resourceUsage() (usage syscall.Rusage) {
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return usage
}

// selectsSection reports whether the arguments of INFO select a section.
func selectsSection(words [][]byte, section string) bool {
	byDefault := section != "Commandstats"
	return len(words) == 1 && byDefault || slices.ContainsFunc(words[1:], func(word []byte) bool {
		name := strings.ToLower(string(word))
		return strings.EqualFold(name, section) || name == "all" || name == "everything" || name == "default" && byDefault
	})
}

// info answers INFO, after collecting the statistics and key counts that the reply includes. In a
// transaction it has no key counts, which would lack the queued writes.
func info(c *Conn, cmd *command) verdict {
	if c.inquiryMustWait(cmd) {
		return postpone
	}
	r := &infoRequest{words: cloneWords(cmd.words), missingResults: 2}
	begin := func() (setKeyCounts func(keys []int)) {
		r.inquiry = c.newInquiry(c.seesAllServers())
		r.collectStats()
		return func(keys []int) {
			r.text.keys = keys
			r.finishCollection()
		}
	}
	if selectsSection(r.words, "Keyspace") && !cmd.inTransaction {
		return countKeys(c, begin)
	}
	begin()(nil)
	return proceed
}

// infoRequest is an INFO under way.
type infoRequest struct {
	*inquiry
	words          [][]byte
	text           infoText
	missingResults int // of the statistics and the key counts
}

func (r *infoRequest) collectStats() {
	statsSections := []string{"Clients", "Stats", "Commandstats", "Errorstats"}
	if !slices.ContainsFunc(statsSections, func(section string) bool { return selectsSection(r.words, section) }) {
		r.finishCollection()
		return
	}
	r.ask(&inspect.Query{Stats: true}, func(reports []inspect.Report) {
		if r.clusterWide {
			r.text.stats = r.conn.stats.Server.ClusterSum(reports)
		} else {
			r.text.stats = inspect.Sum(reports)
		}
		r.finishCollection()
	})
}

func (r *infoRequest) finishCollection() {
	if r.missingResults--; r.missingResults > 0 {
		return
	}
	for _, s := range infoSections {
		if selectsSection(r.words, s.name) {
			r.text.section(s.name)
			s.write(r.conn, &r.text)
		}
	}
	r.reply(func(w *resp.Writer) { w.Verbatim(r.text.String()) })
}

// resetStats runs CONFIG RESETSTAT. The statistics are those of all users.
func resetStats(c *Conn, cmd *command) verdict {
	if c.host.(pubSubHost).Restricted() {
		return "NOPERM only an administrator may reset the statistics"
	}
	return c.inquire(cmd, "config resetstat", (*database).appearsAsOneServer, func(in *inquiry) {
		in.applyChange(&inspect.Query{ResetStats: true}, okReply, nil)
	})
}
