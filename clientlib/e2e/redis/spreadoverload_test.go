package redis

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// TestSpreadLayoutUnderOverload has servers with the default time limits and little memory.
func TestSpreadLayoutUnderOverload(t *testing.T) {
	t.Parallel()
	testcluster.DefaultLimits(t)
	c := startSpreadCluster(t, onebox.Options{ReplicaExtra: "[limits]\nmax_memory = \"96MiB\"\nmax_replies = \"64MiB\"\n"})
	t.Run("delaying throttle", func(t *testing.T) { c.throttled(t, "delay", "20*delay*50") })
	t.Run("rejecting throttle", func(t *testing.T) { c.throttled(t, "reject", "20*reject*0") })
	c = c.create(t, clientlib.TableSpec{Name: "s", Partitions: 8, Replicas: 1})
	t.Run("slow requests", c.slowRequestsHaveNoEffect)
	t.Run("memory", c.memoryIsLimitedAndReleased)
}

// The pages with metrics. Only that in the format of Apache Pegasus counts throttled requests.
const (
	prometheusMetrics = "/metrics"
	apacheMetrics     = "/metrics?types=replica"
)

// metric returns the sum of the numbers that follow a pattern in a page of each replica server.
func (c *spreadCluster) metric(t *testing.T, path, pattern string) (sum float64) {
	for _, address := range c.Replicas() {
		response, err := (&http.Client{Timeout: testenv.Timeout}).Get("http://" + address + path)
		testenv.Must(t, err)
		page, err := io.ReadAll(response.Body)
		response.Body.Close()
		testenv.Must(t, err)
		for _, match := range regexp.MustCompile(pattern+` *([0-9.e+]+)`).FindAllSubmatch(page, -1) {
			value, _ := strconv.ParseFloat(string(match[1]), 64)
			sum += value
		}
	}
	return sum
}

// throttled pipelines transactions, queued writes and plain writes faster than a table takes them.
// name is the action of the throttle. A write is either executed once and in its turn, or reported
// as not executed.
func (c *spreadCluster) throttled(t *testing.T, name, throttle string) {
	c = c.create(t, clientlib.TableSpec{Name: name, Partitions: 4, Replicas: 1, Envs: map[string]string{"replica.write_throttling": throttle}})
	conn := c.dial(t, 0)
	throttled := func() float64 {
		return c.metric(t, apacheMetrics, `"throttling_`+name+`ed_write_requests"[^}]*"value":`)
	}
	testenv.Eventually(t, "writes across hash tags are throttled", func() bool {
		pipeline(conn, slices.Repeat([]string{"mset" + numbered("k# 1", 8)}, 3)...)
		return throttled() > 0
	})
	var lines []string
	for i := range 12 {
		lines = append(lines, "multi", "incr a", "incr b", "exec", "incr a", fmt.Sprint("rpush l", i, " x"), "rpush all x", "incr b")
	}
	counts := map[string]int{}
	for i, reply := range pipeline(conn, lines...) {
		keys := strings.Fields(lines[i])[1:]
		if lines[i] == "exec" {
			keys = []string{"a", "b"}
		}
		switch {
		case reply == "+OK\r\n", reply == "+QUEUED\r\n":
		case name == "reject" && strings.HasSuffix(reply, "the command was not executed\r\n"):
		case lines[i] == "exec":
			counts["a"], counts["b"] = counts["a"]+1, counts["b"]+1
			requireFlat(t, reply, fmt.Sprint(counts["a"], counts["b"]))
		default:
			counts[keys[0]]++
			requireFlat(t, reply, fmt.Sprint(counts[keys[0]]))
		}
	}
	requireFlat(t, transact(conn, "get a", "get b", "llen all"), fmt.Sprint(counts["a"], counts["b"], counts["all"]))
}

func (c *spreadCluster) slowRequestsHaveNoEffect(t *testing.T) {
	conn := c.dial(t, 0)
	const write = "redis.call('mset', KEYS[1], 1, KEYS[2], 1) "
	for _, loop := range []string{"while true do end", "for i = 1, 1e9 do redis.call('get', '{b}' .. i) end"} {
		conn.Expect([2]string{`eval "` + write + loop + `" 2 a b`, "^-.*more than 3 seconds.*no effect"})
	}
	// It looks up two million keys.
	conn.Do("rpush list" + numbered("#", 20_000))
	requireRefusal(t, conn, "read from other partitions for more than 3 seconds",
		"multi", "set a 1", "sort list"+numbered("get {list}#:*", 100), "exec")
	requireFlat(t, conn.Do("exists a b"), "0")
	requireFlat(t, conn.Do("msetnx a 1 b 1"), "1") // the locks are released
}

// memoryIsLimitedAndReleased has transactions whose records together exceed the budget.
func (c *spreadCluster) memoryIsLimitedAndReleased(t *testing.T) {
	const values, clients = 6, 12
	conn := c.dial(t, 0)
	for i := range values {
		conn.Must("set", fmt.Sprint("large", i), strings.Repeat("x", 1e6))
	}
	held := func() float64 { return c.metric(t, prometheusMetrics, `pegasus_memory_held_bytes\{.*\}`) }
	refusals := func() float64 { return c.metric(t, prometheusMetrics, `pegasus_memory_refused_total\{.*\}`) }
	heldBefore, refusalsBefore := held(), refusals()
	sum := fmt.Sprint(`eval_ro "local n = 0 for _, k in ipairs(KEYS) do n = n + #redis.call('get', k) end return n" `, values, numbered("large#", values))
	var executed [clients]int
	testenv.Eventually(t, "the budget refuses a reservation", func() bool {
		c.concurrently(t, clients, func(t *testing.T, i int, conn fixture.Redis) {
			switch reply := transact(conn, fmt.Sprint("incr first", i), sum, fmt.Sprint("incr second", i)); {
			case reply[0] == '*':
				executed[i]++
				requireFlat(t, reply, fmt.Sprint(executed[i], values*1_000_000, executed[i]))
			case !strings.HasPrefix(reply, "-OOM") && !strings.Contains(reply, "not executed"):
				t.Fatalf("got %q", reply)
			}
		})
		return refusals() > refusalsBefore
	})
	for i := range clients {
		n := executed[i]
		requireFlat(t, transact(conn, fmt.Sprint("incr first", i), fmt.Sprint("incr second", i)), fmt.Sprint(n+1, n+1))
	}
	testenv.Eventually(t, "the memory is released", func() bool { return held() < heldBefore+1e6 })
}
