package protocol

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

func TestEveryKindOfRequest(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 4, nil)
	cl := c.Dial()
	g, h := fixture.PartOf(1, 4, "user")

	if _, ok := cl.Get(1, 4, "user", "name"); ok {
		t.Fatal("a fresh table has a record")
	}
	cl.Put(1, 4, "user", "name", "ann")
	if v, ok := cl.Get(1, 4, "user", "name"); !ok || v != "ann" {
		t.Fatalf("get: %q, %v", v, ok)
	}
	mp := proto.MultiPutRequest{HashKey: []byte("user")}
	for i := range 10 {
		mp.KVs.AddKeyValue(proto.KeyValue{Key: fmt.Appendf(nil, "k%d", i), Value: fmt.Appendf(nil, "v%d", i)})
	}
	if s := cl.Status(cl.Call(proto.CodeMultiPut, g, h, mp.AppendArgs)); s != proto.StorageOK {
		t.Fatalf("multi_put: %v", s)
	}
	mg := proto.MultiGetRequest{HashKey: []byte("user"), StartInclusive: true}
	r := cl.Call(proto.CodeMultiGet, g, h, mg.AppendArgs)
	var all proto.MultiGetResponse
	if err := all.DecodeResult(r.Body); err != nil || all.Error != proto.StorageOK || all.KVs.N != 11 {
		t.Fatalf("multi_get: %v, %v, %d records", err, all.Error, all.KVs.N)
	}
	for i := range int64(3) {
		if n := cl.Number(cl.Call(proto.CodeIncr, g, h, fixture.IncrArgs("user", "visits", 5))); n != 5*(i+1) {
			t.Fatalf("incr %d: %d", i, n)
		}
	}
	for _, step := range []struct {
		want, set string
		status    proto.StorageStatus
	}{{"ann", "bob", proto.StorageOK}, {"ann", "eve", proto.StorageTryAgain}} {
		r := cl.Call(proto.CodeCheckAndSet, g, h, fixture.CasArgs("user", "name", step.want, step.set))
		var m proto.CheckResponse
		if err := m.DecodeResult(r.Body); err != nil || m.Error != step.status {
			t.Fatalf("check_and_set %v: %v, %v", step, err, m.Error)
		}
	}
	if v, _ := cl.Get(1, 4, "user", "name"); v != "bob" {
		t.Fatalf("after check_and_set: %q", v)
	}
	if keys := scanAll(cl, g, h, "user", 4); len(keys) != 12 {
		t.Fatalf("scan found %d records", len(keys))
	}
	cl.Status(cl.Call(proto.CodeRemove, g, h, fixture.KeyArgs("user", "name")))
	if _, ok := cl.Get(1, 4, "user", "name"); ok {
		t.Fatal("removed record is there")
	}
	c.Quiet()
}

// scanAll walks a hash key in batches and returns the raw keys.
func scanAll(cl *fixture.Client, g proto.GPID, h uint64, hashKey string, batch int32) (keys []string) {
	cl.T.Helper()
	req := proto.GetScannerRequest{Start: fixture.RawKey(hashKey, ""), Stop: engine.AppendNextHashKey(nil, []byte(hashKey)), StartInclusive: true, BatchSize: batch}
	r := cl.Call(proto.CodeGetScanner, g, h, req.AppendArgs)
	for {
		m := cl.Batch(r)
		rd := m.KVs.Reader()
		for range m.KVs.N {
			keys = append(keys, string(rd.KeyValue().Key))
		}
		if m.Context < 0 {
			return keys
		}
		r = cl.Call(proto.CodeScan, g, h, func(b []byte) []byte { return proto.AppendScanArgs(b, m.Context) })
	}
}

// Every request gets exactly one reply, whatever loop it arrives on.
func TestPipelinedRequestsOnEveryLoop(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{1, 2, 3} {
		t.Run(fmt.Sprintf("shards=%d", shards), func(t *testing.T) {
			c := nodetest.NewCluster(t, shards)
			c.Table(1, 8, nil)
			clients := []*fixture.Client{c.Dial(), c.Dial()}
			for i := range shards {
				clients = append(clients, c.DialShard(i))
			}
			const perClient = 2500
			done := make(chan map[int32]int, len(clients))
			for _, cl := range clients {
				for i := range perClient {
					key := fmt.Sprintf("key%d", i%200)
					g, h := fixture.PartOf(1, 8, key)
					switch i % 5 {
					case 0, 1:
						cl.Add(proto.CodePut, g, h, fixture.PutArgs(key, "s", "value"))
					case 2:
						cl.Add(proto.CodeGet, g, h, fixture.KeyArgs(key, "s"))
					case 3:
						cl.Add(proto.CodeIncr, g, h, fixture.IncrArgs(key, "n", 1))
					default:
						mg := proto.MultiGetRequest{HashKey: []byte(key), StartInclusive: true}
						cl.Add(proto.CodeMultiGet, g, h, mg.AppendArgs)
					}
				}
			}
			for _, cl := range clients {
				go cl.Conn.Write(cl.Out)
				go func() {
					seen := map[int32]int{}
					for range perClient {
						cl.Conn.SetDeadline(time.Now().Add(testenv.Timeout))
						r, err := cl.Read()
						if err != nil || r.Code() != proto.ErrOK {
							t.Errorf("reply: %v, %s", err, r.Err)
							break
						}
						seen[r.Seq]++
					}
					done <- seen
				}()
			}
			for range clients {
				seen := <-done
				if len(seen) != perClient || slices.Max(slices.Collect(maps.Values(seen))) != 1 {
					t.Fatalf("%d different replies, want %d", len(seen), perClient)
				}
			}
			for _, cl := range clients { // and not one more
				cl.Out = cl.Out[:0]
				g, h := fixture.PartOf(1, 8, "key0")
				cl.Call(proto.CodeGet, g, h, fixture.KeyArgs("key0", "s"))
			}
			total := int64(0)
			for i := 3; i < 200; i += 5 {
				key := fmt.Sprintf("key%d", i)
				g, h := fixture.PartOf(1, 8, key)
				total += clients[0].Number(clients[0].Call(proto.CodeIncr, g, h, fixture.IncrArgs(key, "n", 0)))
			}
			if want := int64(len(clients) * perClient / 5); total != want {
				t.Fatalf("counters sum up to %d, want %d", total, want)
			}
			c.Quiet()
		})
	}
}

func TestTooManyInFlightIsBusy(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, func(o *shard.Options) { o.Limits.MaxInFlight = 50 })
	c.Table(1, 2, nil)
	for i := range 2 {
		cl := c.DialShard(i)
		const n = 400
		for j := range n {
			key := fmt.Sprint("k", j)
			g, h := fixture.PartOf(1, 2, key)
			cl.Add(proto.CodePut, g, h, fixture.PutArgs(key, "s", "v"))
		}
		cl.Flush()
		count := map[proto.ErrCode]int{}
		for range n {
			r := cl.Recv()
			count[r.Code()]++
		}
		if count[proto.ErrOK] < 50 || count[proto.ErrBusy] == 0 || count[proto.ErrOK]+count[proto.ErrBusy] != n {
			t.Fatalf("replies: %v", count)
		}
	}
	c.Quiet()
}

func TestOtherProtocols(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1)
	ask := func(req string) string {
		conn, err := net.Dial("tcp", c.Opts.Listen)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(testenv.Timeout))
		io.WriteString(conn, req)
		b, _ := io.ReadAll(conn)
		return string(b)
	}
	if got := ask("GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 200") ||
		!strings.Contains(got, `"GitCommit"`) {
		t.Errorf("/version: %q", got)
	}
	if got := ask("GET /nothing HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 404") {
		t.Errorf("/nothing: %q", got)
	}
	if got := ask("GET /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 501") {
		t.Errorf("refused request: %q", got)
	}
	if got := ask("GET /x HTTP/1.1\r\nbroken header\r\n\r\n"); got != "" {
		t.Errorf("request that is none: %q", got)
	}
	cl := c.Dial()
	command := func(cmd string, args ...string) string {
		r := cl.Call(proto.CodeCLICall, proto.GPID{}, 0, func(b []byte) []byte {
			return proto.AppendArgs(b, &proto.Command{Cmd: cmd, Arguments: args}, 1)
		})
		if r.Code() != proto.ErrOK {
			t.Fatalf("%s: %v", cmd, r.Code())
		}
		return string(r.Body)
	}
	for _, tc := range []struct{ cmd, arg, want string }{
		{"help", "", "server-info"}, {"help", "version", "the version"}, {"help", "zzz", "cannot find"},
		{"version", "", "Pegasus Server"}, {"nonsense", "", "unknown command"},
	} {
		if got := command(tc.cmd, strings.Fields(tc.arg)...); !strings.Contains(got, tc.want) {
			t.Errorf("%s %s: %q", tc.cmd, tc.arg, got)
		}
	}
	if r := cl.Call(proto.CodeCLICall, proto.GPID{}, 0, func(b []byte) []byte { return append(b, 0xff) }); r.Code() != proto.ErrInvalidParameters {
		t.Errorf("undecodable command: %v", r.Code())
	}
	if r := cl.Call(proto.CodeNegotiation, proto.GPID{}, 0, fixture.NoArgs); r.Code() != proto.ErrOK {
		t.Errorf("negotiation: %v", r.Code())
	}
	c.Quiet()
}

// TestServerStat: what a node did shows in the remote command, within the second in which the shards publish it.
func TestServerStat(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 4, nil)
	cl := c.Dial()
	fixture.Fill(cl, 1, 4, 10, "v")
	if n := c.Node.Counters(); n["writes"] != 10 {
		t.Errorf("counters at once: %v", n)
	}
	cl.Get(1, 4, "k0", "s")
	testenv.Eventually(t, "the counters are published", func() bool {
		s := c.Node.Stats()
		return s.Writes == 10 && s.Gets == 1 && s.Mutations > 0
	})
	if n := c.Node.Counters(); n["log_writes"] == 0 || n["log_bytes"] == 0 || n["writes"] != 10 {
		t.Errorf("counters: %v", n)
	}
	if text := fixture.Remote(t, c.Opts.Listen, "server-stat"); !strings.Contains(text, "writes: 10\n") {
		t.Errorf("server-stat says %q", text)
	}
}
