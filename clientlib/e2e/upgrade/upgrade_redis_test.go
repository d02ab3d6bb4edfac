package upgrade

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

const (
	redisTable = "redis"
	// largeKey is a number of elements with which every type has its extended format.
	largeKey = 5000
)

// redisLoad grows a small and a large key of every type, and checks them after each write. Its
// writes are idempotent, so it repeats those whose server fails.
type redisLoad struct {
	t      *testing.T
	ports  []string
	conn   *redistest.Conn
	dials  int
	rounds atomic.Int64
	loaded bool // the library of callFunction
}

// startRedisLoad returns a running load. stop ends it and verifies every element.
func startRedisLoad(t *testing.T, w *fixture.World) (l *redisLoad, stop func()) {
	ports, err := w.Cluster.Redis()
	w.Cluster.Must(err)
	l = &redisLoad{t: t, ports: ports}
	for from := 0; from < largeKey; from += 500 {
		l.grow("large", from, from+500)
	}
	for _, kind := range []string{"hash", "set", "zset", "list", "stream"} {
		l.expect(":1", "EXPIREAT large-%s 4000000000", kind)
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		pace := time.NewTicker(200 * time.Millisecond)
		defer pace.Stop()
		for ; !stopped.Load() && !t.Failed(); <-pace.C {
			l.round(int(l.rounds.Load()))
			l.rounds.Add(1)
		}
	})
	end := func() { stopped.Store(true); running.Wait() }
	t.Cleanup(end)
	return l, func() {
		end()
		l.verify("small", int(l.rounds.Load()))
		l.verify("large", largeKey+int(l.rounds.Load()))
		t.Logf("the Redis load has made %d rounds", l.rounds.Load())
	}
}

// awaitRound waits for a whole round. A nil load has none.
func (l *redisLoad) awaitRound() {
	if l != nil {
		from := l.rounds.Load()
		testenv.Eventually(l.t, "a round of the Redis load", func() bool { return l.rounds.Load() > from+1 || l.t.Failed() })
	}
}

func (l *redisLoad) round(i int) {
	if i%5 == 0 && l.conn != nil { // a server that has crashed may have no replica left to read from
		l.conn.Close()
		l.conn = nil
	}
	l.grow("small", i, i+1)
	l.grow("large", largeKey+i, largeKey+i+1)
	l.expect("+OK", "SET string %d PX 86400001", i)
	l.expect(bulks(i, i+1), "GET string")
	l.expect("*1\r\n:1", "HEXPIRE large-hash 86400 FIELDS 1 %d", i)
	l.expect(":4000000000", "EXPIRETIME large-set")
	l.do(fmt.Sprint("SETBIT bitmap ", 80_000+999*i, " 1")) // in chunks from cluster version 6 on
	l.expect(fmt.Sprint(":", i+1), "BITCOUNT bitmap")
	if i%10 == 0 { // deleting a large key starts a new generation
		// From cluster version 6 on, the element then lies between two positions.
		l.do(fmt.Sprintf(`EVAL "redis.call('LINSERT', KEYS[1], 'AFTER', %d, %[1]d) redis.call('LREM', KEYS[1], 1, %[1]d)" 1 large-list`, 100+i))
		l.do("DEL renewed")
		l.do("SADD renewed" + numbers(" %d", i, i+1100))
	}
	l.expect(":1100", "SCARD renewed")
	l.callFunction()
	l.tryNewCommands(i)
	l.countKeys()
}

// countKeys compares DBSIZE, which the partitions answer from cluster version 7 on, with KEYS. A
// write with an unknown outcome may add a key at any time.
func (l *redisLoad) countKeys() {
	var before, size, after int
	_, _ = fmt.Sscanf(l.do("KEYS *"), "*%d", &before)
	_, _ = fmt.Sscanf(l.do("DBSIZE"), ":%d", &size)
	_, _ = fmt.Sscanf(l.do("KEYS *"), "*%d", &after)
	if (before == 0 || size < before || size > after) && !l.t.Failed() {
		l.t.Errorf("DBSIZE is %d, between %d and %d keys", size, before, after)
	}
}

// tryNewCommands sends commands that need cluster version 6. Each gets an error or the right reply.
func (l *redisLoad) tryNewCommands(i int) {
	steps := [][2]string{
		{"HSETEX new-hash EX 86400 FIELDS 1 f v", ":1"},
		{"HGETEX small-hash FIELDS 1 0", "*1\r\n$1\r\n0"},
		{"MSETEX 1 new-string v EX 86400", ":1"},
		{"DELIFEQ string other", ":0"},
		{"LCS string string", bulks(i, i+1)},
		{"XDELEX small-stream IDS 1 9-9", "*1\r\n:-1"},
		{"SLOWLOG RESET", "+OK"},
	}
	if i%10 == 0 {
		steps = append(steps, [2]string{"SET new-value " + strings.Repeat("v", 2<<20), "+OK"})
	}
	for _, step := range steps {
		if reply, err := l.try(step[0]); err != nil || reply[0] == '-' {
			if l.conn != nil {
				l.conn.Close()
			}
			l.conn = nil // try may have failed to select the table
		} else if reply != step[1]+"\r\n" {
			l.t.Errorf("%.100s: %q, want %q", step[0], reply, step[1])
		}
	}
}

// callFunction loads a library as soon as the cluster accepts functions, and then expects it to stay.
func (l *redisLoad) callFunction() {
	const call = "FCALL seven 1 string"
	if l.loaded {
		l.expect(":7", call)
	} else if reply, err := l.try(call); err != nil {
		l.conn = nil
	} else if reply == "-ERR Function not found\r\n" {
		l.expect("$1\r\nl", `FUNCTION LOAD REPLACE "#!lua name=l\nredis.register_function('seven', function() return 7 end)"`)
		l.loaded = true
	}
}

// grow adds the elements from..to-1 to the keys with a prefix.
func (l *redisLoad) grow(prefix string, from, to int) {
	const appendMissing = `EVAL "for i = redis.call('%s', KEYS[1]), ARGV[1] - 1 do redis.call(%s) end" 1 %s %d`
	l.do("HSET " + prefix + "-hash" + numbers(" %d %[1]d", from, to))
	l.do("SADD " + prefix + "-set" + numbers(" %d", from, to))
	l.do("ZADD " + prefix + "-zset" + numbers(" %d %[1]d", from, to))
	for length, kind := range map[string]string{"LLEN": "list", "XLEN": "stream"} {
		l.expect(fmt.Sprint(":", from), "%s %s-%s", length, prefix, kind) // the script would hide a loss
	}
	l.do(fmt.Sprintf(appendMissing, "LLEN", "'RPUSH', KEYS[1], i", prefix+"-list", to))
	l.do(fmt.Sprintf(appendMissing, "XLEN", "'XADD', KEYS[1], '1-' .. i, 'n', i", prefix+"-stream", to))
	for length, kind := range map[string]string{"HLEN": "hash", "SCARD": "set", "ZCARD": "zset"} {
		l.expect(":0", "SETNX %s-%s absent", prefix, kind)
		l.expect(fmt.Sprint(":", to), "%s %s-%s", length, prefix, kind)
	}
	l.expect(fmt.Sprint(":", from), "ZRANK %s-zset %d", prefix, from)
}

func (l *redisLoad) verify(prefix string, n int) {
	all := fmt.Sprintf("*%d\r\n%s", n, bulks(0, n))
	l.expect(all, "HMGET %s-hash%s", prefix, numbers(" %d", 0, n))
	l.expect(all, "ZRANGE %s-zset 0 -1", prefix)
	l.expect(all, "LRANGE %s-list 0 -1", prefix)
	l.expect(all, `EVAL "local r = {} for i, e in ipairs(redis.call('XRANGE', KEYS[1], '-', '+')) do r[i] = e[2][2] end return r" 1 %s-stream`, prefix)
	l.expect(fmt.Sprint("*", n, strings.Repeat("\r\n:1", n)), "SMISMEMBER %s-set%s", prefix, numbers(" %d", 0, n))
}

// numbers formats the numbers from..to-1, one after the other.
func numbers(format string, from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// bulks is the RESP encoding of those numbers as strings.
func bulks(from, to int) string {
	var list []string
	for i := from; i < to; i++ {
		list = append(list, fmt.Sprintf("$%d\r\n%d", len(fmt.Sprint(i)), i))
	}
	return strings.Join(list, "\r\n")
}

func (l *redisLoad) expect(want, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if got := l.do(line); got != want+"\r\n" && !l.t.Failed() {
		l.t.Errorf("%.100s: %.200q, want %.200q", line, got, want)
	}
}

// do repeats a command, on one server after the other, until it is answered without an error.
func (l *redisLoad) do(line string) string {
	retry := time.NewTicker(50 * time.Millisecond)
	defer retry.Stop()
	for deadline := time.Now().Add(testcluster.Timeout); !l.t.Failed(); <-retry.C {
		reply, err := l.try(line)
		if err == nil && reply[0] != '-' {
			return reply
		}
		l.conn = nil
		if time.Now().After(deadline) || strings.HasPrefix(reply, "-WRONGTYPE") {
			l.t.Errorf("%.100s: %q, %v", line, reply, err)
		}
	}
	return ""
}

func (l *redisLoad) try(line string) (reply string, err error) {
	if l.conn == nil {
		l.dials++
		if l.conn, err = redistest.TryDial(l.t, l.ports[l.dials%len(l.ports)]); err != nil {
			return "", err
		}
		if reply, err = l.conn.Try("SELECT " + redisTable); reply != "+OK\r\n" {
			return reply, err
		}
	}
	return l.conn.Try(line)
}
