package health

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
)

// peakMemory returns the most resident memory that a server has had, in MiB.
func peakMemory(c *testcluster.Cluster, server string) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Named(server).PID()))
	c.Must(err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, err = fmt.Sscan(rest, &kib)
	c.Must(err)
	return kib >> 10
}

func encode(words ...string) []byte {
	var w resp.Writer
	w.Array(len(words))
	for _, word := range words {
		w.Text(word)
	}
	return w.B
}

func repeat(n int, words ...string) []string { return slices.Repeat(words, n) }

// The heap limit is about what a server chooses in a container of 1.5 GiB with this budget. Without
// reservations, the requests would need several gigabytes.
func TestAmplifyingRequestsStayWithinAMemoryCap(t *testing.T) {
	const capMiB = 800
	c := testcluster.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Shards: 1, Redis: true, Steady: true, Tables: []onebox.Table{{Name: "temp", Partitions: 8, Replicas: 1}},
		ReplicaExtra: "[limits]\nmax_memory = \"256MiB\"\nmax_replies = \"64MiB\"\n", Env: []string{"GOMEMLIMIT=512MiB"},
	})
	ports, err := c.Redis()
	c.Must(err)
	conn, large := redistest.Dial(t, ports[0]), strings.Repeat("x", 60_000)
	expect := func(want string, words ...string) string {
		t.Helper()
		conn.Send(encode(words...))
		reply := conn.Reply()
		peak := peakMemory(c, "replica1")
		if !strings.Contains(reply, want) || peak > capMiB {
			t.Fatalf("%.20q: the reply is %.100q, and the server has had %d MiB", words[:min(len(words), 3)], reply, peak)
		}
		return reply
	}
	const tooLarge = "-ERR the reply would have more than 65 MiB"
	expect(":1", "sadd", "set", large)
	expect(":1", "hset", "hash", "f", large)
	expect(tooLarge, "srandmember", "set", "-65536")
	expect(tooLarge, append([]string{"hmget", "hash"}, repeat(65536, "f")...)...)
	expect(tooLarge, append([]string{"command", "info"}, repeat(1_000_000, "set")...)...)
	expect("too many syntax levels", "eval_ro", "local a = 1 return a"+strings.Repeat("^a", 520_000), "0")

	const commands = 30_000
	conn.Send(slices.Concat(encode("multi"), bytes.Repeat(encode("command"), commands), encode("incr", "n")))
	for range commands + 2 {
		conn.Reply()
	}
	if !strings.HasSuffix(expect(tooLarge, "exec"), "\r\n:1\r\n") {
		t.Error("EXEC does not report its write")
	}

	table, err := c.Connect().OpenTable(t.Context(), "temp")
	c.Must(err)
	keys := [][]byte{[]byte("a"), []byte("b"), []byte("c"), []byte("d")}
	for _, key := range keys {
		c.Must(table.Set(t.Context(), key, nil, []byte(large)))
	}
	readMany := func(ctx context.Context, i int) error {
		x := table.Txn().Then(slices.Repeat([]clientlib.TxnOp{clientlib.OpGet(keys[i%4], nil)}, 500)...)
		_, err := x.Then(clientlib.OpGet(keys[i/4%4], nil)).Commit(ctx)
		return err
	}
	flood, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	var clients sync.WaitGroup
	for i := range 100 {
		clients.Go(func() { _ = readMany(flood, i) }) // most find no memory in time
	}
	clients.Wait()
	c.Must(readMany(testcluster.Context(t), 1))
	expect("+PONG", "ping")
	t.Logf("the server has had %d MiB", peakMemory(c, "replica1"))
}
