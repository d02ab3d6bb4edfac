package health

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// queuedRequests returns how many requests of a table wait on the first replica server.
func queuedRequests(c *testcluster.Cluster, table string) int {
	response, err := (&http.Client{Timeout: testenv.Timeout}).Get("http://" + c.Replicas()[0] + "/metrics")
	c.Must(err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	c.Must(err)
	_, rest, _ := strings.Cut(string(page), `pegasus_table_requests_queued{table="`+table+`"} `)
	value, _, _ := strings.Cut(rest, "\n")
	queued, _ := strconv.Atoi(value) // the series is absent at first
	return queued
}

// floodWithScripts repeats an endless script on each of 64 connections until the test ends. With
// acrossTags, half of the scripts have two keys.
func floodWithScripts(t *testing.T, port, table string, acrossTags bool) {
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait) // it runs after the connections are closed
	for i := range 64 {
		conn, command := redistest.Dial(t, port), "eval_ro"
		if i%8 == 0 {
			command = "eval"
		}
		keys := fmt.Sprintf("1 k%d", i)
		if acrossTags && i%2 == 0 {
			keys = fmt.Sprintf("2 k%[1]d l%[1]d", i)
		}
		if reply := conn.Do("select " + table); reply != "+OK\r\n" {
			t.Fatal(reply)
		}
		clients.Go(func() {
			for t.Context().Err() == nil {
				reply, err := conn.Try(command + ` "while true do end" ` + keys)
				if t.Context().Err() == nil && (err != nil || reply[0] != '-') {
					t.Errorf("an endless script returned %q, %v", reply, err)
					return
				}
			}
		})
	}
}

// The flood occupies the workers of the only loop throughout, so a command that shared a queue with
// its scripts would be shed or time out.
func TestEveryCommandWorksBesideAFloodedTable(t *testing.T) {
	testcluster.DefaultLimits(t)
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{
		{Name: "quiet", Partitions: 1, Replicas: 1},
		{Name: "noisy", Partitions: 8, Replicas: 1},
	}})
	c.Shell().Succeeds(t, "for name in quietspread noisyspread; do pegasus-shell create $name -p 8 -r 1 -e redis.layout=spread; done")
	t.Run("no layout", func(t *testing.T) { workBesideAFlood(t, c.In(t), "") })
	t.Run("spread", func(t *testing.T) { workBesideAFlood(t, c.In(t), "spread") })
}

// untag removes the hash tags of the samples, except for the pops that block on several keys.
func untag(line string) string {
	return regexp.MustCompile(`\{\w+\}`).ReplaceAllStringFunc(line, func(tag string) string {
		if tag == "{blpop}" || tag == "{bzpopmin}" || tag == "{blmpop}" {
			return tag
		}
		return strings.Trim(tag, "{}") + ":"
	})
}

// workBesideAFlood uses the tables whose names end with a layout. In the spread layout, the keys
// have no hash tags.
func workBesideAFlood(t *testing.T, c *testcluster.Cluster, layout string) {
	ports, err := c.Redis()
	c.Must(err)
	quiet := redistest.Dial(t, ports[0])
	succeed := func(line string) string {
		t.Helper()
		if layout != "" {
			line = untag(line)
		}
		reply := quiet.Do(line)
		if reply[0] == '-' {
			t.Fatalf("%.80s: %q", line, reply)
		}
		return reply
	}
	succeed("select quiet" + layout)
	var fields strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&fields, " %d v", i)
	}
	succeed("hset wide" + fields.String())

	floodWithScripts(t, ports[0], "noisy"+layout, layout != "")
	awaitFlood := func() {
		t.Helper()
		testenv.Eventually(t, "the scripts wait for workers", func() bool { return queuedRequests(c, "noisy"+layout) >= 4 })
	}

	awaitFlood()
	for _, cmd := range redis.Commands() {
		if cmd.Group == "" || cmd.Route != redis.ToKeys {
			continue
		}
		for _, line := range redistest.CommandList(redistest.SampleData, cmd.Name) {
			if !strings.HasPrefix(line, "function") || strings.HasPrefix(cmd.Name, "fcall") { // it waits for a lease
				succeed(line)
			}
		}
		succeed(redistest.Sample(t, cmd.Name, cmd.Name))
		if cmd.Name == "watch" {
			succeed("unwatch")
		}
	}
	awaitFlood()
	for _, heavy := range []string{"hgetall wide", `eval "return #redis.call('hgetall', KEYS[1])" 1 wide`} {
		if reply := succeed(heavy); !strings.HasPrefix(reply[1:], "10000\r\n") {
			t.Errorf("%s: %.20q", heavy, reply)
		}
	}
}
