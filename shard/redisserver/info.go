package redisserver

import (
	"fmt"
	"os"
	"runtime/metrics"
	"slices"
	"strings"
	"syscall"
	"time"

	"pegasus/netcore/resp"
)

// infoSections are the sections of INFO in their order, apart from Keyspace, which comes last.
var infoSections = []struct {
	name  string
	write func(c *Conn, text *infoText)
}{
	{"Server", serverInfo},
	{"Clients", clientsInfo},
	{"Memory", memoryInfo},
	{"Persistence", func(c *Conn, text *infoText) {
		text.field("loading", c.server.loading())
		text.field("rdb_bgsave_in_progress", 0)
		text.field("aof_enabled", 1)
		text.field("aof_rewrite_in_progress", 0)
	}},
	{"Stats", func(c *Conn, text *infoText) {
		accepted, commands := c.server.clients.each(func(*clientState) {})
		text.field("total_connections_received", accepted)
		text.field("total_commands_processed", commands)
		text.field("evicted_keys", 0)
	}},
	{"Replication", func(_ *Conn, text *infoText) {
		text.field("role", "master")
		text.field("connected_slaves", 0)
	}},
	{"CPU", func(_ *Conn, text *infoText) {
		usage := resourceUsage()
		text.field("used_cpu_sys", fmt.Sprintf("%d.%06d", usage.Stime.Sec, usage.Stime.Usec))
		text.field("used_cpu_user", fmt.Sprintf("%d.%06d", usage.Utime.Sec, usage.Utime.Usec))
	}},
	{"Cluster", func(c *Conn, text *infoText) {
		enabled := 1
		if c.db.standalone() {
			enabled = 0
		}
		text.field("cluster_enabled", enabled)
	}},
}

// infoText is the reply of INFO.
type infoText struct{ strings.Builder }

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
	text.field("redis_mode", c.db.mode())
	text.field("pegasus_version", c.server.Release)
	text.field("process_id", os.Getpid())
	text.field("run_id", c.server.Self)
	text.field("tcp_port", c.server.Port)
	text.field("uptime_in_seconds", up)
	text.field("uptime_in_days", up/(24*60*60))
}

func clientsInfo(c *Conn, text *infoText) {
	var connected, blocked, subscribed int
	c.server.clients.each(func(s *clientState) {
		connected++
		if s.blocked {
			blocked++
		}
		if s.subscribed() {
			subscribed++
		}
	})
	text.field("connected_clients", connected)
	text.field("blocked_clients", blocked)
	text.field("pubsub_clients", subscribed)
}

func memoryInfo(_ *Conn, text *infoText) {
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	used := sample[0].Value.Uint64()
	text.bytes("used_memory", used)
	text.bytes("used_memory_peak", max(used, uint64(resourceUsage().Maxrss)<<10))
	text.field("maxmemory", 0)
	text.field("maxmemory_policy", "noeviction")
}

func resourceUsage() (usage syscall.Rusage) {
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return usage
}

// asksFor reports whether the arguments of INFO select a section.
func asksFor(words [][]byte, section string) bool {
	return len(words) == 1 || slices.ContainsFunc(words[1:], func(word []byte) bool {
		name := strings.ToLower(string(word))
		return strings.EqualFold(name, section) || name == "all" || name == "default" || name == "everything"
	})
}

// info answers INFO, after counting keys if the reply includes them.
func info(c *Conn, cmd *command) verdict {
	words := cmd.words
	if !asksFor(words, "Keyspace") {
		c.say(func(w *resp.Writer) { c.writeInfo(words, nil, w) })
		return proceed
	}
	words = cloneWords(words)
	return countKeys(c, func(keys []int, w *resp.Writer) { c.writeInfo(words, keys, w) })
}

// infoInTransaction answers INFO without key counts, which would need further requests.
func infoInTransaction(c *Conn, words [][]byte, w *resp.Writer) { c.writeInfo(words, nil, w) }

// writeInfo writes the selected sections. keys has the key count of each database.
func (c *Conn) writeInfo(words [][]byte, keys []int, w *resp.Writer) {
	var text infoText
	c.publish()
	for _, s := range infoSections {
		if asksFor(words, s.name) {
			text.section(s.name)
			s.write(c, &text)
		}
	}
	if asksFor(words, "Keyspace") {
		text.section("Keyspace")
	}
	for db, n := range keys {
		if n > 0 {
			fmt.Fprintf(&text, "db%d:keys=%d,expires=0,avg_ttl=0\r\n", db, n)
		}
	}
	w.Verbatim(text.String())
}
