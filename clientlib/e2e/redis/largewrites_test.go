package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// largeWrites is a table of one partition, with a connection to one of its secondaries.
type largeWrites struct {
	*testcluster.Cluster
	t       *testing.T
	conn    *redistest.Conn
	primary string
}

func startLargeWrites(t *testing.T) *largeWrites {
	c := testcluster.Start(t, onebox.Options{Metas: 1, Shards: 2, Redis: true, Tables: []onebox.Table{
		{Name: "r", Partitions: 1, Replicas: 3}, {Name: "copy", Partitions: 1, Replicas: 1},
	}})
	ports, err := c.Redis()
	c.Must(err)
	members := c.Members("r")[0]
	port := ports[slices.Index(c.Names(onebox.Replica), members[1].Name)]
	return &largeWrites{Cluster: c, t: t, conn: redistest.Dial(t, port), primary: members[0].Name}
}

func (w *largeWrites) send(words ...string) {
	var all [][]byte
	for _, word := range words {
		all = append(all, []byte(word))
	}
	w.conn.Send(resp.AppendCommand(nil, all...))
}

func (w *largeWrites) want(reply string, words ...string) {
	w.t.Helper()
	w.send(words...)
	if got := w.conn.Reply(); !strings.HasPrefix(got, reply) {
		w.t.Fatalf("%.20q: %.200q, want %.40q", words[:min(len(words), 3)], got, reply)
	}
}

// incompressible returns a value of some size, and its reply.
func incompressible(size int) (value, reply string) {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // it never fails
	return string(b), fmt.Sprintf("$%d\r\n%s\r\n", size, b)
}

// The test is not parallel, because it keeps the processors busy.
func TestRedisValueOf64MiB(t *testing.T) {
	w := startLargeWrites(t)
	value, reply := incompressible(64 << 20)
	w.want("+OK", "SET", "k", value)
	w.want(reply, "GET", "k")

	const refusal = "-ERR ERR_INVALID_DATA the command is larger than the server takes, see limits.max_write and limits.max_redis_write"
	w.want(refusal, "SET", "k", value+"x")
	w.want("+OK", "MULTI")
	w.want(refusal, "RPUSH", "list", "a", value, value[:2<<20], "b")
	w.want("-EXECABORT", "EXEC")

	dump := w.conn.Do("DUMP k")
	if dump[0] != '$' {
		t.Fatalf("DUMP: %.200q", dump)
	}
	w.want("+OK", "RESTORE", "k", "0", dump[strings.IndexByte(dump, '\n')+1:len(dump)-2], "REPLACE")
	w.Shell().Succeeds(t, "pegasus-shell -t r copy_data -a copy")
	w.want("+OK", "SELECT", "copy")
	w.want(reply, "GET", "k")
}

// The transaction is larger than a log segment, the prepare window and a page of the change feed.
func TestLargeRedisTransactionSurvivesTheLossOfItsPrimary(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, ctx := startLargeWrites(t), t.Context()
	table, err := w.Connect().OpenTable(ctx, "r")
	w.Must(err)
	feed, err := table.Changes(ctx, nil)
	w.Must(err)
	defer feed.Close()

	const keys = 40
	value, reply := incompressible(1 << 20)
	w.want("+OK", "MULTI")
	for i := range keys {
		w.want("+QUEUED", "SET", fmt.Sprint("{t}", i), value)
	}
	w.want("+QUEUED", "INCR", "{t}runs")
	w.send("EXEC")
	w.Must(w.Kill(w.primary))
	if got := w.conn.Reply(); !strings.HasSuffix(got, "+OK\r\n:1\r\n") {
		t.Fatalf("EXEC: %.200q", got)
	}
	for i := range keys + 1 {
		change, err := feed.Next(ctx)
		w.Must(err)
		if i < keys && (string(change.Value) != value || !strings.HasSuffix(string(change.SortKey), fmt.Sprint("}", i))) {
			t.Fatalf("change %d is of %q, with %d bytes", i, change.SortKey, len(change.Value))
		}
	}

	// The former primary learns the transaction, and then has the only copy.
	w.Must(w.Start(w.primary))
	w.Settle()
	others := slices.DeleteFunc(w.Names(onebox.Replica), func(name string) bool { return name == w.primary })
	w.Must(w.Kill(others...))
	ports, err := w.Redis()
	w.Must(err)
	w.conn = redistest.Dial(t, ports[slices.Index(w.Names(onebox.Replica), w.primary)])
	testenv.Eventually(t, "the transaction has run once", func() bool { return w.conn.Do("GET {t}runs") == "$1\r\n1\r\n" })
	for i := range keys {
		w.want(reply, "GET", fmt.Sprint("{t}", i))
	}
}

// Large buffers are shared instead of copied, so a buffer that is reused too early shows as the
// bytes of another command. Each port forwards, relays or serves the pipeline itself.
func TestPipelinedLargeValuesKeepTheirBytesAndOrder(t *testing.T) {
	t.Parallel()
	w := startLargeWrites(t)
	ports, err := w.Redis()
	w.Must(err)
	random, _ := incompressible(8 << 20)
	bulk := func(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }
	for round, port := range append(ports, ports...) {
		var pipeline []byte
		var want []string
		add := func(reply string, words ...string) {
			var all [][]byte
			for _, word := range words {
				all = append(all, []byte(word))
			}
			pipeline, want = resp.AppendCommand(pipeline, all...), append(want, reply)
		}
		a, b, c := random[round:][:3<<20], random[100+round:][:1<<20+1], random[200+round:][:5<<20]
		add("+OK\r\n", "SET", "a", a)
		add("+OK\r\n", "MSET", "b", b, "small", "s")
		add(bulk(a), "GET", "a")
		add(bulk(a), "GETSET", "a", c)
		add(bulk(b), "ECHO", b)
		add("*3\r\n"+bulk(b)+bulk("s")+bulk(c), "MGET", "b", "small", "a")
		add(fmt.Sprintf(":%d\r\n", len(b)+len(a)), "APPEND", "b", a)
		add(bulk(c), "EVAL", "return ARGV[1]", "1", "a", c)
		add(bulk(b+a), "GETDEL", "b")
		add(bulk(c[1:]), "GETRANGE", "a", "1", "-1")
		add("+OK\r\n", "MSET", "b", a, "c", b, "d", c)
		add("*4\r\n"+bulk(c)+"$-1\r\n"+bulk(b)+bulk(a), "MGET", "d", "none", "c", "b")
		add("+OK\r\n", "WATCH", "{t}w")
		add("+OK\r\n", "MULTI")
		for _, value := range []string{"1", a, "2", a[:600<<10], b[:600<<10], c} {
			add("+QUEUED\r\n", "RPUSH", fmt.Sprint("{t}", round), value)
		}
		add("*6\r\n:1\r\n:2\r\n:3\r\n:4\r\n:5\r\n:6\r\n", "EXEC")
		add("*6\r\n"+bulk("1")+bulk(a)+bulk("2")+bulk(a[:600<<10])+bulk(b[:600<<10])+bulk(c), "LRANGE", fmt.Sprint("{t}", round), "0", "-1")
		add("+PONG\r\n", "PING")
		conn := redistest.Dial(t, port)
		conn.Send(pipeline)
		for i := range want {
			if got := conn.Reply(); got != want[i] {
				t.Fatalf("round %d, reply %d: %d bytes, %.60q; want %d, %.60q", round, i, len(got), got, len(want[i]), want[i])
			}
		}
	}
	w.Shell().Succeeds(t, "pegasus-shell check_replicas r --yes --wait")
}
