package redis

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
)

var upkeepElements = flag.Int("upkeep-elements", 1_000_000, "elements of the keys of BenchmarkRedisUpkeep; a multiple of 2,000")

// upkeepCases each need a key of their own. The kind of that key is followed by commands with the
// start of their replies, in which K is the key and N the number of elements.
var upkeepCases = [][]string{
	{"jobs", "lpos K absent => $-1", "lrem K 1 MIDDLE => :1", "linsert K before THIRD new => :N", "ltrim K 1000 1999 => +OK"},
	{"list", "rename K K2 => +OK", "sort K2 alpha store K3 => :N", "lpop K2 HALF => *HALF"},
	{"zset", "copy K K2 => :1", "zremrangebyscore K 0 (MOST => :MOST", "zremrangebyrank K2 1 HALF => :HALF"},
	{"zset", "zunionstore K2 1 K => :N", "zpopmin K MOST => *"},
	{"set", "copy K K2 => :1", "sinterstore K3 K K2 => :N", "spop K HALF => *HALF"},
	{"hash", "rename K K2 => +OK"},
	{"stream", "xpending K g idle 99999999 - + 10 => *0", "copy K K2 => :1", "xgroup delconsumer K g c0 => :HALF", "xgroup destroy K2 g => :1",
		"xtrim K delref maxlen 0 => :N"},
}

// BenchmarkRedisUpkeep runs each command once on a key with a million elements, so it needs
// -benchtime=1x. It also reports the CPU time of the server, which holds the only replica.
func BenchmarkRedisUpkeep(b *testing.B) {
	cluster := onebox.Start(b, onebox.Options{Metas: 1, Replicas: 1, Redis: true, Steady: true, Sync: "os",
		Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 1}}})
	ports, err := cluster.Redis()
	if err != nil {
		b.Fatal(err)
	}
	n := *upkeepElements
	for i, steps := range upkeepCases {
		b.Run(steps[0], func(b *testing.B) {
			conn, key := redistest.Dial(b, ports[0]), fmt.Sprintf("{%d}queue", i)
			fillUpkeepKey(b, conn, steps[0], key, n)
			fill := strings.NewReplacer("+OK", "+OK", "MIDDLE", upkeepJob(n/2), "THIRD", upkeepJob(n/3), "HALF", strconv.Itoa(n/2),
				"MOST", strconv.Itoa(n/10*9), "K", key, "N", strconv.Itoa(n))
			for _, step := range steps[1:] {
				name, _, _ := strings.Cut(step, " K")
				line, want, _ := strings.Cut(fill.Replace(step), " => ")
				b.Run(name, func(b *testing.B) {
					c := redistest.Dial(b, ports[0])
					before := serverCPU(c)
					if got := c.Do(line); !strings.HasPrefix(got, want) {
						b.Errorf("%.60s: got %.200q, want %q", line, got, want)
					}
					b.ReportMetric(serverCPU(c)-before, "server-cpu-s")
				})
			}
		})
	}
}

func upkeepJob(i int) string { return fmt.Sprintf("%0800d", i) }

func fillUpkeepKey(b *testing.B, conn *redistest.Conn, kind, key string, n int) {
	const batch = 1000
	do := func(line string) {
		if reply := conn.Do(line); reply[0] == '-' {
			b.Fatalf("%.60s: %s", line, reply)
		}
	}
	add := map[string]string{
		"jobs": "'rpush', KEYS[1], string.rep('0', 800 - #tostring(i)) .. i", "list": "'rpush', KEYS[1], string.rep('x', 74) .. i",
		"zset": "'zadd', KEYS[1], i, 'member:' .. i", "set": "'sadd', KEYS[1], 'member:' .. i",
		"hash": "'hset', KEYS[1], 'field:' .. i, i", "stream": "'xadd', KEYS[1], '*', 'f', i",
	}[kind]
	if kind == "stream" {
		do("xgroup create " + key + " g 0 mkstream")
	}
	for from := 0; from < n; from += batch {
		do(fmt.Sprintf(`eval "for i = %d, %d do redis.call(%s) end" 1 %s`, from, from+batch-1, add, key))
		if kind == "stream" {
			do(fmt.Sprintf("xreadgroup group g c%d streams %s >", from/batch%2, key))
		}
	}
}

// serverCPU returns the seconds of CPU time that a server has used.
func serverCPU(conn *redistest.Conn) (seconds float64) {
	for line := range strings.Lines(conn.Do("info cpu")) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), ":"); name == "used_cpu_sys" || name == "used_cpu_user" {
			s, _ := strconv.ParseFloat(value, 64)
			seconds += s
		}
	}
	return seconds
}
