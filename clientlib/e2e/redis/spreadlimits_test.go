package redis

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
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

func (c *spreadCluster) refusalsHaveNoEffect(t *testing.T) {
	conn, subscriber := c.dial(t, 0), c.dial(t, 1)
	subscriber.Must("subscribe", "news")
	pipeline(conn, "rpush list 2 1", "zadd zset 1 m", "xadd stream 1-1 f v", "xgroup create stream g 0", "xgroup create second g 0 mkstream")
	conn.Must("function", "load", "replace", `#!lua name=l
		redis.register_function('stray', function(keys) redis.call('set', keys[1], 1) return redis.call('get', 'other') end)`)
	before := conn.Contents(c.table, true, false)

	// script has an effect before each command.
	script := func(command, keys string) string {
		return fmt.Sprintf(`eval "redis.call('set', 'a', 1) redis.call('publish', 'news', 'x') redis.pcall(unpack(ARGV))" %s %s`, keys, command)
	}
	for text, cases := range map[string][]string{
		"must declare": {
			script("get other", "1 a"), script("set other 1", "2 a b"), script("mget a other", "2 a b"), script("get other", "0"),
			script("georadius zset 0 0 1 km store other", "2 a zset"), "fcall stray 1 a", "fcall stray 2 a b",
			"multi;set b 1;" + script("get other", "1 a") + ";exec", "multi;" + script("ping", "0") + ";set b 1;exec",
		},
		"several hash tags": {
			"blpop list other 0", "brpop other list 0", "blmpop 0 2 list other left", "bzpopmin zset other 0", "bzpopmax other zset 0",
			"bzmpop 0 2 zset other min", "xread block 0 streams stream second 0 0", "xreadgroup group g c block 0 streams stream second > >",
		},
		"in a transaction or script": {
			"multi;set a 1;dbsize;exec", "multi;set a 1;keys *;exec", "multi;scan 0;set a 1;exec", "multi;randomkey;exec",
			"multi;set a 1;flushdb;exec",
			script("keys *", "1 a"), script("scan 0", "2 a b"), script("dbsize", "0"), script("randomkey", "2 a b"),
		},
		"BY or GET pattern": {"sort list by w* store a", "sort list get {other}* store a", "sort_ro list by {other}*"},
	} {
		for _, lines := range cases {
			requireRefusal(t, conn, text, strings.Split(lines, ";")...)
		}
	}
	for _, line := range []string{`rpush "" x`, `rename list ""`, `copy zset ""`, `lmove list "" left left`, `zunionstore "" 1 zset`, `sort list store ""`} {
		conn.Expect([2]string{line, "^-ERR the empty key holds a string only"})
	}
	if after := conn.Contents(c.table, true, false); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the refused commands have changed %q to %q", before, after)
	}
	conn.Must("publish", "news", "last")
	requireFlat(t, subscriber.Reply(), "message news last")

	// These are within the rules.
	requireFlat(t, conn.Do(script("get {a}other", "1 a")), "null")
	requireFlat(t, conn.Do(script("get {a}other", "0")), "null")
	requireFlat(t, transact(conn, "set b 1", script("get {b}other", "1 a")), "OK null")
	requireFlat(t, transact(conn, "blpop other list 0", "bzpopmin other zset 0"), "list 2 zset m 1")
	requireFlat(t, conn.Do("xread streams stream second 0 0"), "stream 1-1 f v")
	requireFlat(t, transact(conn, "set {list}1 w", "sort list get {list}*"), "OK w")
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
