package compat

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// The scripts would keep the workers of the only loop busy for minutes, so any command that waited
// behind them would time out.
func TestEveryCommandWorksBesideAFloodedTable(t *testing.T) {
	c := testcluster.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{
		{Name: "quiet", Partitions: 1, Replicas: 1},
		{Name: "noisy", Partitions: 8, Replicas: 1},
	}})
	ports, err := c.Redis()
	c.Must(err)
	quiet := redistest.Dial(t, ports[0])
	succeed := func(line string) string {
		t.Helper()
		reply := quiet.Do(line)
		if reply[0] == '-' {
			t.Fatalf("%.80s: %q", line, reply)
		}
		return reply
	}
	var fields strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&fields, " %d v", i)
	}
	succeed("hset wide" + fields.String())

	flood := make([]*redistest.Conn, 64)
	for i := range flood {
		flood[i] = redistest.Dial(t, ports[0])
		if reply := flood[i].Do("select 1"); reply != "+OK\r\n" {
			t.Fatal(reply)
		}
	}
	for i, conn := range flood {
		command := "eval_ro"
		if i%8 == 0 {
			command = "eval"
		}
		words, _ := resp.Split(nil, fmt.Appendf(nil, `%s "while true do end" 1 k%d`, command, i))
		conn.Send(resp.AppendCommand(nil, words...))
	}

	for _, cmd := range redis.Commands() {
		if cmd.Group == "" || cmd.Route != redis.ToKeys {
			continue
		}
		for _, line := range redistest.CommandList(redistest.SampleData, cmd.Name) {
			succeed(line)
		}
		succeed(redistest.Sample(t, cmd.Name, cmd.Name))
		if cmd.Name == "watch" {
			succeed("unwatch")
		}
	}
	for _, heavy := range []string{"hgetall wide", `eval "return #redis.call('hgetall', KEYS[1])" 1 wide`} {
		if reply := succeed(heavy); !strings.HasPrefix(reply[1:], "10000\r\n") {
			t.Errorf("%s: %.20q", heavy, reply)
		}
	}
	for _, conn := range flood {
		if reply := conn.Reply(); reply[0] != '-' {
			t.Errorf("an endless script returned %q", reply)
		}
	}
}
