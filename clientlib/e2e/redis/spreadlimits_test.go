package redis

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/netcore/proto"
)

// requireRefusal sends commands, of which one must get an error with the remedy and the last an
// error too. Whether they had an effect is for the caller to check.
func requireRefusal(t *testing.T, conn fixture.Redis, text string, lines ...string) {
	t.Helper()
	replies := pipeline(conn, lines...)
	if all := strings.Join(replies, ""); replies[len(lines)-1][0] != '-' || !strings.Contains(all, text) || !strings.Contains(all, "redis.layout=single") {
		t.Errorf("%.200q: got %.400q, want a refusal with %q", lines, replies, text)
	}
}

// runsWhatSingleRuns compares commands that use keys which they do not declare, or that block on
// several hash tags, with the single layout. Each runs alone, and then all as one pipeline.
func (c *spreadCluster) runsWhatSingleRuns(t *testing.T) {
	single := c.create(t, clientlib.TableSpec{
		Name: "reference", Partitions: 1, Replicas: 1, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle},
	})
	ours, theirs := c.dial(t, 0), single.dial(t, 0)
	// script has an effect before each command, which must happen once.
	script := func(command, keys string) string {
		return fmt.Sprintf(`eval "redis.call('incr', 'a') return redis.pcall(unpack(ARGV))" %s %s`, keys, command)
	}
	cases := []string{
		"rpush list 2 1 3 4 5;zadd zset 1 m 2 n;xadd stream 1-1 f v;xgroup create stream g 0;xgroup create second g 0 mkstream",
		"mset w1 9 w2 8 {other}1 x other 7",
		script("get other", "1 a"), script("incr other", "2 a b"), script("mget a other", "2 a b"), script("get other", "0"),
		script("georadius zset 0 0 1 km store found", "2 a zset"), "fcall stray 1 a", "fcall stray 2 a b",
		"multi;set b 1;" + script("get other", "1 a") + ";exec", "multi;" + script("ping", "0") + ";set b 1;exec",
		script("incr other", "1 a") + ";get other;" + script("incr other", "1 a") + `;eval_ro "return redis.call('get', 'other')" 1 b;del other`,
		"sort list by w* store sorted;lrange sorted 0 -1", "sort list get {other}* store sorted;lrange sorted 0 -1", "sort_ro list by w*",
		"blpop none list 0", "brpop none list 0", "blmpop 0 2 none list left", "bzpopmin none zset 0", "bzmpop 0 2 zset none min",
		"xread block 0 streams stream second 0 0", "xreadgroup group g c block 0 streams stream second > >",
		"multi;set c 1;dbsize;exec", "multi;set d 1;keys d*;exec", script("keys w1*", "1 a"), script("dbsize", "0"),
		"mget a b other", "multi;set a 1;flushdb;set b 1;randomkey;exec;dbsize", "del b",
	}
	for _, conn := range []fixture.Redis{ours, theirs} {
		conn.Must("function", "load", "replace", `#!lua name=l
			redis.register_function('stray', function(keys) redis.call('incr', keys[1]) return redis.call('get', 'other') end)`)
	}
	for _, text := range append(cases, strings.Join(cases, ";")) {
		lines := strings.Split(text, ";")
		got, want := pipeline(ours, lines...), pipeline(theirs, lines...)
		for i, line := range lines {
			if got[i] != want[i] || got[i][0] == '-' {
				t.Errorf("%s: got %q, the single layout has %q", line, got[i], want[i])
			}
		}
	}
}

func (c *spreadCluster) emptyKeyHoldsOnlyAString(t *testing.T) {
	conn := c.dial(t, 0)
	pipeline(conn, "rpush list 2 1", "zadd zset 1 m")
	before := conn.Contents(c.table, true, false)
	for _, line := range []string{`rpush "" x`, `rename list ""`, `copy zset ""`, `lmove list "" left left`, `zunionstore "" 1 zset`, `sort list store ""`} {
		conn.Expect([2]string{line, "^-ERR the empty key holds a string only"})
	}
	if after := conn.Contents(c.table, true, false); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the refused commands have changed %q to %q", before, after)
	}
	requireFlat(t, transact(conn, `mset "" x b y`, `rename "" c`, `copy b ""`, `mget "" c`), "OK OK 1 y x")
}

func (c *spreadCluster) oversizedRequestsHaveNoEffect(t *testing.T) {
	const (
		limits = "a request across hash tags may have"
		fill   = `eval "for _, k in ipairs(KEYS) do redis.call('set', k, string.rep('x', 1e6)) end"`
	)
	conn := c.create(t, clientlib.TableSpec{Name: "large", Partitions: 8, Replicas: 1}).dial(t, 0)
	requireRefusal(t, conn, limits, "mset"+numbered("k# "+strings.Repeat("x", 1e6), 34))
	requireRefusal(t, conn, limits, "mset"+numbered("k# 1", 200_001))
	requireRefusal(t, conn, limits, fill+" 34"+numbered("k#", 34))
	requireFlat(t, conn.Do("dbsize"), "0")

	for batch := range 4 {
		requireFlat(t, conn.Do(fill+" 26"+numbered(fmt.Sprint("k", batch, "-#"), 26)), "null")
	}
	sources := numbered("k0-# k1-# k2-# k3-#", 26)
	requireRefusal(t, conn, limits, "multi", "set a 1", "bitop or union"+sources, "exec")
	requireFlat(t, conn.Do("exists a union"), "0")
	requireFlat(t, conn.Do("del"+sources), "104") // a deletion does not read the values
}
