package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/netcore/testenv"
)

// race has three clients write a number of times, while three others read.
func (c *spreadCluster) race(t *testing.T, rounds int, write, read func(t *testing.T, conn fixture.Redis, client, round int)) {
	const writers = 3
	var finished atomic.Int32
	failed := t.Failed // also if a writer could not connect
	c.concurrently(t, 2*writers, func(t *testing.T, i int, conn fixture.Redis) {
		if i >= writers {
			for round := 0; round == 0 || finished.Load() < writers && !failed(); round++ {
				read(t, conn, i-writers, round)
			}
			return
		}
		defer finished.Add(1)
		for round := range rounds {
			write(t, conn, i, round)
		}
	})
}

// readAll reads some strings with MGET, a transaction or a script.
func readAll(conn fixture.Redis, form int, keys []string) []string {
	switch form {
	case 0:
		return fixture.Leaves(conn.Do("mget " + strings.Join(keys, " ")))
	case 1:
		return fixture.Leaves(transact(conn, strings.Split("get "+strings.Join(keys, ",get "), ",")...))
	}
	const script = `"local r = {} for i, k in ipairs(KEYS) do r[i] = redis.call('get', k) end return r"`
	return fixture.Leaves(conn.Do(fmt.Sprint("eval_ro ", script, " ", len(keys), " ", strings.Join(keys, " "))))
}

func (c *spreadCluster) readersSeeWholeWrites(t *testing.T) {
	keys := strings.Fields(numbered("k#", 12))
	c.race(t, 100, func(t *testing.T, conn fixture.Redis, client, round int) {
		if round%10 == 9 {
			if reply := flat(conn.Do("del " + strings.Join(keys, " "))); reply != "0" && reply != "12" {
				t.Fatalf("DEL: %s", reply)
			}
			return
		}
		order := slices.Concat(keys[4*client:], keys[:4*client]) // each has another coordinator
		value := fmt.Sprintf(" %d-%d ", client, round)
		requireFlat(t, conn.Do("mset "+strings.Join(order, value)+value), "OK")
	}, func(t *testing.T, conn fixture.Redis, client, _ int) {
		if values := readAll(conn, client, keys); len(values) != len(keys) || len(slices.Compact(slices.Clone(values))) != 1 {
			t.Fatalf("read %q", values)
		}
	})
}

// transfersKeepTheirSum mixes transfers by WATCH, by a script and by a transaction of increments.
func (c *spreadCluster) transfersKeepTheirSum(t *testing.T) {
	const (
		rounds = 100
		script = `local a, b = redis.call('get', KEYS[1]), redis.call('get', KEYS[2])
			redis.call('mset', KEYS[1], a - 1, KEYS[2], b + 1) return redis.call('incr', KEYS[3])`
	)
	accounts, seed := strings.Fields(numbered("account#", 6)), testenv.Seed(t)
	c.dial(t, 0).Do("mset" + numbered("account# 1000", 6))
	number := func(t *testing.T, text string) int {
		n, err := strconv.Atoi(text)
		testenv.Must(t, err)
		return n
	}
	c.race(t, rounds, func(t *testing.T, conn fixture.Redis, client, round int) {
		order := rand.New(rand.NewPCG(seed, uint64(client*rounds+round))).Perm(len(accounts))
		from, to, count := accounts[order[0]], accounts[order[1]], fmt.Sprint("count", client)
		reply := "*-1\r\n"
		switch (client + round) % 3 {
		case 0:
			reply = conn.Ask("eval", script, 3, from, to, count)
		case 1:
			reply = transact(conn, "decr "+from, "incr "+to, "incr "+count)
		}
		for reply == "*-1\r\n" {
			conn.Must("watch", from, to)
			a, b := number(t, flat(conn.Must("get", from))), number(t, flat(conn.Must("get", to)))
			reply = transact(conn, fmt.Sprint("set ", from, " ", a-1), fmt.Sprint("set ", to, " ", b+1), "incr "+count)
		}
		if !strings.HasSuffix(reply, fmt.Sprintf(":%d\r\n", round+1)) {
			t.Fatalf("transfer %d: %q", round+1, reply)
		}
	}, func(t *testing.T, conn fixture.Redis, client, _ int) {
		sum, balances := 0, readAll(conn, client, accounts)
		for _, balance := range balances {
			sum += number(t, balance)
		}
		if sum != 1000*len(accounts) {
			t.Fatalf("the balances are %q", balances)
		}
	})
}

func (c *spreadCluster) renamedKeyExistsOnce(t *testing.T) {
	const names = 8
	conn := c.dial(t, 0)
	for client := range 3 {
		conn.Do(fmt.Sprintf("sadd key%d-0%s", client, numbered("#", 20)))
	}
	c.race(t, 100, func(t *testing.T, conn fixture.Redis, client, round int) {
		requireFlat(t, conn.Do(fmt.Sprintf("rename key%[1]d-%d key%[1]d-%[3]d", client, round%names, (round+1)%names)), "OK")
	}, func(t *testing.T, conn fixture.Redis, client, _ int) {
		keys := numbered(fmt.Sprint("key", client, "-#"), names)
		requireFlat(t, conn.Do("exists"+keys), "1")
		if members := fixture.Leaves(conn.Do("sunion" + keys)); len(members) != 20 {
			t.Fatalf("the set has the members %q", members)
		}
	})
}

func awaitBlocked(t *testing.T, conn fixture.Redis, n int) {
	t.Helper()
	testenv.Eventually(t, "the clients are blocked", func() bool {
		return strings.Contains(conn.Do("info clients"), fmt.Sprintf("blocked_clients:%d\r\n", n))
	})
}

func (c *spreadCluster) transactionWakesBlockedClients(t *testing.T) {
	producer := c.dial(t, 0)
	pipeline(producer, "xgroup create grouped g $ mkstream", "rpush source job", "rpush old job", "zadd ranks 1 job", "rpush unsorted job")
	for _, writes := range [][][3]string{
		{ // in one transaction
			{"blpop list 0", "rpush list job", "list job"},
			{"brpop {q}1 {q}2 0", "lpush {q}2 job", "{q}2 job"},
			{"bzpopmin zset 0", "zadd zset 1 job", "zset job 1"},
			{"xread block 0 streams stream 0", "xadd stream 1-1 f job", "stream 1-1 f job"},
			{"xreadgroup group g c block 0 streams grouped >", "xadd grouped 1-1 f job", "grouped 1-1 f job"},
			{"blmove first second left left 0", "rpush first job", "job"},
			{"brpoplpush third fourth 0", `eval "redis.call('rpush', KEYS[2], 'job')" 2 other third`, "job"},
		},
		{{"blpop moved 0", "lmove source moved left left", "moved job"}},
		{{"blpop renamed 0", "rename old renamed", "renamed job"}},
		{{"bzpopmax union 0", "zunionstore union 2 ranks none", "union job 1"}},
		{{"blpop sorted 0", "sort unsorted alpha store sorted", "sorted job"}},
		{{"blpop fifth 0", "blmove fourth fifth left left 0", "fifth job"}},
	} {
		var waiters []fixture.Redis
		var lines []string
		for i, w := range writes {
			waiters, lines = append(waiters, c.dial(t, i+1)), append(lines, w[1])
			waiters[i].Send(encode(w[0]))
		}
		awaitBlocked(t, producer, len(writes))
		if len(lines) > 1 {
			transact(producer, lines...)
		} else {
			producer.Do(lines[0])
		}
		for i, w := range writes {
			requireFlat(t, waiters[i].Reply(), w[2])
		}
	}
	requireFlat(t, producer.Do("exists list zset first second third fourth"), "1")
	requireFlat(t, producer.Do("blmove none second left left 0.05"), "null")
}

// blockingMovesTakeEachJobOnce has workers on all servers, each with a list of its own.
func (c *spreadCluster) blockingMovesTakeEachJobOnce(t *testing.T) {
	const workers, jobs = 5, 300
	taken := make([][]string, workers)
	c.concurrently(t, workers+1, func(t *testing.T, i int, conn fixture.Redis) {
		if i == workers {
			for job := range jobs {
				conn.Must("lpush", "jobs", job)
			}
			conn.Do("lpush jobs" + strings.Repeat(" stop", workers))
			return
		}
		move := fmt.Sprintf([]string{"blmove jobs taken%d right left 0", "brpoplpush jobs taken%d 0"}[i%2], i)
		for job := ""; job != "stop"; {
			reply := conn.Do(move)
			job = flat(reply)
			if reply[0] != '$' {
				t.Fatalf("%s: %q", move, reply)
			}
			taken[i] = slices.Insert(taken[i], 0, job)
		}
	})
	conn := c.dial(t, 0)
	for i := range workers {
		requireFlat(t, conn.Must("lrange", fmt.Sprint("taken", i), 0, -1), strings.Join(taken[i], " "))
	}
	want := strings.Fields(numbered("#", jobs) + strings.Repeat(" stop", workers))
	if got := slices.Sorted(slices.Values(slices.Concat(taken...))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("the workers have taken %q", taken)
	}
	requireFlat(t, conn.Do("exists jobs"), "0")
}

func (c *spreadCluster) transactionPublishes(t *testing.T) {
	publisher := c.dial(t, 0)
	var subscribers []fixture.Redis
	for i := range 3 {
		subscribers = append(subscribers, c.dial(t, i))
		subscribers[i].Must("subscribe", "news")
	}
	// A count omits the subscribers of a server that stalls, so a few attempts may be needed.
	n := 0
	testenv.Eventually(t, "PUBLISH counts all subscribers", func() bool {
		n++
		reply := transact(publisher, "incr a", "publish news first", "incr b", "publish nobody x",
			`eval "redis.call('publish', 'news', 'second') return redis.call('incr', KEYS[1])" 1 c`, "publish news third")
		return flat(reply) == fmt.Sprintf("%[1]d 3 %[1]d 0 %[1]d 3", n)
	})
	publisher.Must("watch", "a")
	c.dial(t, 1).Must("incr", "a")
	requireFlat(t, transact(publisher, "incr b", "publish news aborted"), "null")
	publisher.Must("publish", "news", "last")
	for _, subscriber := range subscribers {
		for message := range strings.FieldsSeq(strings.Repeat("first second third ", n) + "last") {
			requireFlat(t, subscriber.Reply(), "message news "+message)
		}
	}
}
