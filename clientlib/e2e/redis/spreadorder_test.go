package redis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
)

// consumersSeeEarlierWrites pipelines pairs of a write and a signal. A consumer on another server
// must find the data of every signal that it gets. # is the number of a pair.
func (c *spreadCluster) consumersSeeEarlierWrites(t *testing.T) {
	const pairs = 1000
	for _, p := range []struct{ write, signal, await, check string }{
		{"set string# 1", "zadd ranked # #", "bzpopmax ranked 0", "exists string#"},
		{"rpush list# 1", "rpush queue #", "brpop queue 0", "llen list#"},
		{"hset hash# f 1", "publish channel #", "", "hlen hash#"},
		{"incr counter#", "xadd stream 1-#1 n #", "xrevrange stream + - count 1", "get counter#"},
		{"set plain# 1", "mset newest # other# 1", "get newest", "exists plain#"},
		{"mset left# 1 right# 1", `eval "redis.call('set', KEYS[1], ARGV[1])" 1 scripted #`, "get scripted", "exists right#"},
	} {
		consumer, reader, producer := c.dial(t, 1), c.dial(t, 2), c.dial(t, 0)
		if p.await == "" {
			consumer.Must("subscribe", "channel")
		}
		var lines []string
		for i := range pairs {
			lines = append(lines, strings.ReplaceAll(p.write, "#", strconv.Itoa(i)), strings.ReplaceAll(p.signal, "#", strconv.Itoa(i)))
		}
		producer.Send(encode(lines...))
		// The consumers take the newest signal, whose data is the most likely to be missing.
		for newest, ctx := "", testcluster.Context(t); newest != strconv.Itoa(pairs-1); {
			if ctx.Err() != nil {
				t.Fatalf("%q: the newest signal is still %q", p.signal, newest)
			}
			if p.await != "" {
				consumer.Send(encode(p.await))
			}
			items := fixture.Leaves(consumer.Reply())
			if len(items) == 0 || items[0] == "null" {
				continue
			}
			newest = items[len(items)-1]
			if check := strings.ReplaceAll(p.check, "#", newest); flat(reader.Do(check)) != "1" {
				t.Fatalf("%q overtook %q for %q", p.signal, p.write, newest)
			}
		}
		for _, line := range lines {
			if reply := producer.Reply(); reply[0] == '-' {
				t.Fatalf("%s: %q", line, reply)
			}
		}
	}
}

// queuedWritesHaveTheirOwnReplies has errors among writes that the port sends as one transaction.
func (c *spreadCluster) queuedWritesHaveTheirOwnReplies(t *testing.T) {
	conn := c.dial(t, 0)
	conn.Must("set", "text", "v")
	var lines, want []string
	add := func(line string, reply any) { lines, want = append(lines, line), append(want, fmt.Sprint(reply)) }
	const rounds, lists = 600, 20
	for i := range rounds {
		add(fmt.Sprintf("rpush list%d %d", i%lists, i), i/lists+1)
		add("incr counter", i+1)
		switch {
		case i%7 == 0:
			add("sadd text m", "WRONGTYPE")
		case i%11 == 0:
			add("rename none other", "ERR no such key")
		case i%13 == 0:
			add("zadd board x m", "ERR value is not a valid float")
		case i%17 == 0:
			add(`eval "redis.call('incr', KEYS[1]) error('stop')" 1 failures`, "ERR user_script:1: stop")
		case i%97 == 0: // the push aborts a transaction
			add(`eval "return redis.call('get', 'counter')" 1 other`, i+1)
			add(`rpush "" x`, "ERR the empty key")
		case i%101 == 0:
			add("get counter", i+1)
		}
	}
	for i, reply := range pipeline(conn, lines...) {
		if got := flat(reply); got != want[i] && (reply[0] != '-' || !strings.HasPrefix(got, want[i])) {
			t.Fatalf("command %d, %s: got %q, want %q", i, lines[i], reply, want[i])
		}
	}
	failures := len(slices.DeleteFunc(want, func(reply string) bool { return !strings.HasSuffix(reply, "stop") }))
	requireFlat(t, conn.Do("mget counter failures"), fmt.Sprint(rounds, " ", failures))

	// The queue outlives its connection.
	leaver := c.dial(t, 1)
	leaver.Send(encode(strings.Split(numbered("rpush left# x,", 200)+"quit", ",")...))
	leaver.Close()
	requireFlat(t, conn.Do("blpop left199 0"), "left199 x")
	requireFlat(t, conn.Do("exists"+numbered("left#", 199)), "199")
}

// notificationsKeepTheirOrder covers those of a transaction, and those of a key that is written in
// turn by its own partition and by the transactions of others.
func (c *spreadCluster) notificationsKeepTheirOrder(t *testing.T) {
	c = c.create(t, clientlib.TableSpec{
		Name: "notified", Partitions: 8, Replicas: 2, Envs: map[string]string{"redis.notify_keyspace_events": "KA"},
	})
	writer, subscriber := c.dial(t, 0), c.dial(t, 1)
	subscriber.Must("psubscribe", "__keyspace@*:k*")
	expect := func(events string) {
		t.Helper()
		for i, want := range strings.Fields(events) {
			message := fixture.Leaves(subscriber.Reply())
			if _, key, _ := strings.Cut(message[2], ":"); key+":"+message[3] != want {
				t.Fatalf("notification %d is %q, want %s", i, message, want)
			}
		}
	}
	transact(writer, strings.Split(numbered("set k# 1,rename k# kept,", 20)+"del kept", ",")...)
	expect(numbered("k#:set k#:rename_from kept:rename_to", 20) + " kept:del")

	const rounds = 300
	for _, pipelined := range []bool{false, true} {
		lines := strings.Split(numbered("incr k,mset other# 1 k 1,append k 1,del other# k,", rounds)+"set k 0", ",")
		for batch := range slices.Chunk(lines, map[bool]int{false: 1, true: 100}[pipelined]) {
			pipeline(writer, batch...)
		}
		expect(strings.Repeat("k:incrby k:set k:append k:del ", rounds) + "k:set")
	}
}
