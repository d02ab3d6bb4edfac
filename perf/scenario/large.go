package scenario

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/resp"
	"pegasus/perf"
)

// The large scenario sends single large requests, and reports the most CPU time that a loop of any
// server has spent in one turn meanwhile. A Redis command is sent through every server, so that it
// is relayed as well.

const (
	largeValue = 48 << 20
	// nativeValue is near the largest limits.max_write that the default log allows.
	nativeValue = 7 << 20
	// txnValue is near the limit of a transaction.
	txnValue = 30 << 20
	// A wide request has wideParts values that are largeValue together, and a long one has
	// longParts short ones.
	wideParts = 1000
	longParts = 500_000

	// afterReply is the time in which the secondaries apply a write.
	afterReply = 300 * time.Millisecond

	holdColumn, replyColumn = "longest turn, ms of CPU at most", "reply, ms"
)

// largeRequest is a request with the Redis commands that precede it. It is native if send is set.
type largeRequest struct {
	name    string
	prepare [][][]byte
	command [][]byte
	send    func(context.Context, *clientlib.Table) error
	// compact moves the records into files first. consumes says that the command changes them.
	compact, consumes bool
}

func words(head ...string) (list [][]byte) {
	for _, w := range head {
		list = append(list, []byte(w))
	}
	return list
}

// numbered returns n names with a prefix, and the n parts of a value.
func numbered(prefix string, n int, value []byte) (names, parts [][]byte) {
	for i := range n {
		names = append(names, strconv.AppendInt([]byte(prefix), int64(i), 10))
	}
	return names, slices.Collect(slices.Chunk(value, len(value)/n))[:n]
}

func pairs(names, values [][]byte) (list [][]byte) {
	for i := range names {
		list = append(list, names[i], values[i])
	}
	return list
}

func largeRedisRequests(value []byte) []largeRequest {
	fields, parts := numbered("f", wideParts, value)
	members, _ := numbered("member", longParts, value)
	keys, pieces := numbered("k", wideParts, value)
	set, hset := append(words("SET", "string"), value), append(words("HSET", "hash"), pairs(fields, parts)...)
	sadd, mset := append(words("SADD", "set"), members...), append(words("MSET"), pairs(keys, pieces)...)
	list := []largeRequest{{name: "SET of 48 MiB", command: set}}
	for i, command := range [][]string{
		{"GET"}, {"EXISTS"}, {"GETRANGE", "0", "9"}, {"EXPIRE", "1000"}, {"APPEND", "x"}, {"SET", "x"}, {"GETDEL"}, {"DEL"},
	} {
		list = append(list, largeRequest{
			name: command[0] + " on 48 MiB", prepare: [][][]byte{set}, command: words(slices.Insert(command, 1, "string")...),
			consumes: i >= 4,
		})
	}
	return append(list,
		largeRequest{name: "GET on 48 MiB in a file", prepare: [][][]byte{set}, command: words("GET", "string"), compact: true},
		largeRequest{name: "MGET on 48 MiB", prepare: [][][]byte{set}, command: words("MGET", "string", "other")},
		largeRequest{name: "EXEC with a SET of 48 MiB", command: slices.Concat(words("MULTI"), [][]byte{nil}, set, [][]byte{nil}, words("EXEC"))},
		largeRequest{name: "HSET of 1,000 x 48 KiB", command: hset},
		largeRequest{name: "HGETALL of those", prepare: [][][]byte{hset}, command: words("HGETALL", "hash")},
		largeRequest{name: "MSET of 1,000 x 48 KiB", command: mset},
		largeRequest{name: "MGET of those", prepare: [][][]byte{mset}, command: append(words("MGET"), keys...)},
		largeRequest{name: "SADD of 500,000 members", prepare: [][][]byte{words("UNLINK", "set")}, command: sadd, consumes: true},
		largeRequest{name: "SMEMBERS of those", prepare: [][][]byte{sadd}, command: words("SMEMBERS", "set")},
		largeRequest{name: "EXISTS of 500,000 keys", command: append(words("EXISTS"), members...)},
	)
}

func largeNativeRequests(value []byte) []largeRequest {
	type table = *clientlib.Table
	one, wide, long := []byte("one"), []byte("wide"), []byte("long")
	sortKeys, parts := numbered("s", wideParts, value)
	rows, _ := numbered("row", longParts/5, value)
	return []largeRequest{
		{name: "set of 7 MiB", send: func(ctx context.Context, t table) error { return t.Set(ctx, one, one, value) }},
		{name: "get of that", send: func(ctx context.Context, t table) error { _, err := t.Get(ctx, one, one); return err }},
		{name: "ttl of that", send: func(ctx context.Context, t table) error { _, err := t.TTL(ctx, one, one); return err }},
		{name: "multi_get of that", send: func(ctx context.Context, t table) error {
			_, _, err := t.MultiGetRange(ctx, one, nil, nil)
			return err
		}},
		{name: "scan of that", send: func(ctx context.Context, t table) error {
			_, _, err := perf.FullScan(ctx, t)
			return err
		}},
		{name: "check_and_set of that", send: func(ctx context.Context, t table) error {
			_, err := t.CheckAndSet(ctx, one, one, clientlib.CheckTypeValueExist, nil, one, value, nil)
			return err
		}},
		{name: "multi_set of 1,000 x 7 KiB", send: func(ctx context.Context, t table) error { return t.MultiSet(ctx, wide, sortKeys, parts) }},
		{name: "multi_set of 100,000 rows", send: func(ctx context.Context, t table) error { return t.MultiSet(ctx, long, rows, rows) }},
	}
}

// largeTransactions write and read records under one hash key, or under a hash key each. The first
// operation makes another partition than that of the one hash key their home.
func largeTransactions(value []byte) (list []largeRequest) {
	for _, shape := range []struct {
		name           string
		records, bytes int
		spread         bool
	}{
		{"30 MiB in 1 key", wideParts, txnValue, false},
		{"30 MiB in 1,000 keys", wideParts, txnValue, true},
		{"10,000 keys", 10_000, 1 << 20, true},
		{"99,999 keys", 99_999, 1 << 20, true},
	} {
		keys, parts := numbered("t", shape.records, value[:shape.bytes])
		for _, verb := range []string{"set", "get"} {
			send := func(ctx context.Context, t *clientlib.Table) error {
				x := t.Txn().Then(clientlib.OpGet(keyInPartition(t, 0), nil))
				hashKey := keyInPartition(t, 1)
				for i, key := range keys {
					if shape.spread {
						hashKey = key
					}
					if verb == "set" {
						x.Then(clientlib.OpSet(hashKey, key, parts[i]))
					} else {
						x.Then(clientlib.OpGet(hashKey, key))
					}
				}
				_, err := x.Commit(ctx)
				return err
			}
			list = append(list, largeRequest{name: "Txn " + verb + " " + shape.name, send: send})
		}
	}
	return list
}

func keyInPartition(t *clientlib.Table, partition int) []byte {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, "key", i); partitionOf(t, key) == partition%int(t.Partitions()) {
			return key
		}
	}
}

func largeStages(s *session) []stage {
	random := make([]byte, largeValue/2)
	rand.Read(random)
	value := hex.AppendEncode(nil, random)
	var stages []stage
	for _, requests := range [][]largeRequest{
		largeRedisRequests(value), largeNativeRequests(value[:nativeValue]), largeTransactions(value),
	} {
		st := stage{contenders: []contender{s.cluster("", func(c *onebox.Options) {
			c.Metas, c.Redis = 1, true
			c.ReplicaExtra = "[limits]\nmin_free_disk = \"64MiB\"\nmax_write = \"8MiB\"\nmax_redis_write = \"64MiB\"\n" + s.replicaExtra
		})}}
		for _, r := range requests {
			st.loads = append(st.loads, load{name: r.name, measure: func(t *target, _ perf.Config) *sample { return r.measure(s, t) }})
		}
		stages = append(stages, st)
	}
	return stages
}

func (r *largeRequest) measure(s *session, t *target) *sample {
	m := &sample{extra: values{}}
	observe := func(send func() error) {
		time.Sleep(afterReply)
		before, began := countLongTurns(s, t), time.Now()
		s.check(send())
		m.extra[replyColumn] = max(m.extra[replyColumn], time.Since(began).Seconds()*1000)
		time.Sleep(afterReply)
		m.extra[holdColumn] = max(m.extra[holdColumn], countLongTurns(s, t).boundSince(before))
	}
	if r.send != nil {
		s.withTable(t, func(table *clientlib.Table) error {
			ctx, cancel := context.WithTimeout(s.ctx, patience)
			defer cancel()
			observe(func() error { return r.send(ctx, table) })
			return nil
		})
		return m
	}
	ports, err := t.cluster.Redis()
	s.check(err)
	for i, port := range ports {
		if i == 0 || r.consumes {
			for _, command := range r.prepare {
				s.check(callRedis(port, command))
			}
		}
		if i == 0 && r.compact {
			s.compact(t)
		}
		observe(func() error { return callRedis(port, r.command) })
	}
	return m
}

// longTurns counts the turns that have exceeded each of lag.CPUBounds.
type longTurns [len(lag.CPUBounds)]float64

func countLongTurns(s *session, t *target) (turns longTurns) {
	for _, address := range t.cluster.Replicas() {
		response, err := (&http.Client{Timeout: patience}).Get("http://" + address + "/metrics")
		if !s.check(err) {
			break
		}
		page, err := io.ReadAll(response.Body)
		s.check(errors.Join(err, response.Body.Close(), turns.add(string(page))))
	}
	return turns
}

// add takes the counts from a page of metrics.
func (l *longTurns) add(page string) error {
	for i, bound := range lag.CPUBounds {
		var n float64
		_, rest, _ := strings.Cut(page, fmt.Sprintf("\npegasus_loop_long_turns_total{cpu=%q} ", bound))
		if _, err := fmt.Sscan(rest, &n); err != nil {
			return fmt.Errorf("the server does not count turns above %v: %w", bound, err)
		}
		l[i] += n
	}
	return nil
}

// boundSince returns the lowest bound, in milliseconds, that no turn has exceeded since before.
func (l longTurns) boundSince(before longTurns) float64 {
	for i, bound := range lag.CPUBounds {
		if l[i] == before[i] {
			return bound.Seconds() * 1000
		}
	}
	return math.Inf(1)
}

// callRedis sends commands, which nil words separate, and reads their replies.
func callRedis(address string, commands [][]byte) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience))
	replies := bufio.NewReader(conn)
	for len(commands) > 0 {
		n := slices.IndexFunc(commands, func(word []byte) bool { return word == nil })
		if n < 0 {
			n = len(commands)
		}
		_, err := conn.Write(resp.AppendCommand(nil, commands[:n]...))
		reply, readErr := resp.Read(replies)
		if err = errors.Join(err, readErr); err != nil {
			return err
		}
		if reply.IsError() {
			return fmt.Errorf("%s: %s", commands[0], reply.Text)
		}
		commands = commands[min(n+1, len(commands)):]
	}
	return nil
}
