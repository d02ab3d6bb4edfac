package memory

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// fillRange writes records of a hash key and returns the arguments of a multi_get for all of them.
func fillRange(cl *fixture.Client, hashKey string, records, size int) func([]byte) []byte {
	value := strings.Repeat("z", size)
	for i := range records {
		cl.Put(1, 2, hashKey, fmt.Sprintf("%04d", i), value)
	}
	m := proto.MultiGetRequest{HashKey: []byte(hashKey)}
	return m.AppendArgs
}

// ask adds a multi_get with a timeout of the client's choice: a read waits for half of it.
func ask(cl *fixture.Client, g proto.GPID, h uint64, args func([]byte) []byte, timeout time.Duration) {
	cl.Seq++
	var mark int
	cl.Out, mark = proto.AppendRequest(cl.Out, proto.CodeMultiGet, g, cl.Seq, int32(timeout.Milliseconds()), h)
	cl.Out = proto.FinishRequest(args(cl.Out), mark)
}

// Clients that request far more than the limit and read nothing cost little more than the limit.
// Other clients still get large and small replies. After all have disconnected no memory is held,
// and none of their reads is running.
func TestLargeRepliesShareMemory(t *testing.T) {
	t.Parallel()
	const limit = 16 << 20
	c := nodetest.NewCluster(t, 2, func(o *shard.Options) { o.Limits.MaxReplies, o.Reads.MultiGetMaxIterBytes = limit, 2<<20 })
	c.Table(1, 2, nil)
	other := c.Dial()
	all := fillRange(other, "big", 40, 50<<10) // 2 MB
	g, h := fixture.PartOf(1, 2, "big")
	memory := c.Node.Memory()

	var stalled []*fixture.Client
	for i := range 6 { // half of them with another loop than the one that owns the partition
		cl := c.DialShard(i % 2)
		cl.Conn.(*net.TCPConn).SetReadBuffer(4 << 10)
		for range 60 {
			cl.Add(proto.CodeMultiGet, g, h, all)
		}
		cl.Flush()
		stalled = append(stalled, cl)
	}
	large, until := 0, time.Now().Add(5*testenv.Timeout) // those that stall are given some seconds each
	for large < 3 {
		if s := memory.Stats(); s.Held > limit+limit/4 {
			t.Fatalf("replies hold %d bytes of %d", s.Held, s.Limit)
		}
		other.Put(1, 2, "small", "s", "v")
		if v, ok := other.Get(1, 2, "small", "s"); !ok || v != "v" {
			t.Fatalf("%q, %v", v, ok)
		}
		switch r := other.Call(proto.CodeMultiGet, g, h, all); r.Code() {
		case proto.ErrOK:
			var m proto.MultiGetResponse
			if err := m.DecodeResult(r.Body); err != nil || m.Error != proto.StorageOK || m.KVs.N != 40 {
				t.Fatalf("%d records, %v, %v", m.KVs.N, m.Error, err)
			}
			large++
		case proto.ErrCapacityExceeded: // clients repeat it
		default:
			t.Fatal(r.Code())
		}
		if time.Now().After(until) {
			t.Fatalf("%d large reads in %v", large, 5*testenv.Timeout)
		}
	}
	if s := memory.Stats(); s.Waited == 0 {
		t.Errorf("nobody had to wait: %+v", s)
	}
	for _, cl := range stalled {
		cl.Conn.Close()
	}
	for s := memory.Stats(); s.Held > 0 || s.Waiting > 0; s = memory.Stats() {
		if time.Now().After(until.Add(testenv.Timeout)) {
			t.Fatalf("with no client left, replies hold %+v", s)
		}
		time.Sleep(time.Millisecond)
	}
	c.Quiet()
}

// While there is no memory, scans continue in small batches, and a read that gets none for half of
// its client's timeout is refused with an error that clients retry.
func TestReadsWithoutRoom(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, func(o *shard.Options) { o.Limits.MaxReplies = 4 << 20 })
	c.Table(1, 2, nil)
	cl := c.Dial()
	all := fillRange(cl, "big", 60, 10<<10)
	g, h := fixture.PartOf(1, 2, "big")
	memory, nobody := c.Node.Memory(), membudget.Conn{Shard: 99}
	memory.Hold(nobody, 8<<20)

	m := proto.GetScannerRequest{Start: fixture.RawKey("big", ""), StartInclusive: true, Stop: fixture.RawKey("bih", "")}
	reply := cl.Call(proto.CodeGetScanner, g, h, m.AppendArgs)
	records, batches := 0, 0
	for {
		var s proto.ScanResponse
		if err := s.DecodeResult(reply.Body); err != nil || reply.Code() != proto.ErrOK || s.Error != proto.StorageOK || s.KVs.N == 0 {
			t.Fatalf("%v: %+v, %v", reply.Code(), s.Error, err)
		}
		records, batches = records+s.KVs.N, batches+1
		if s.Context < 0 {
			break
		}
		reply = cl.Call(proto.CodeScan, g, h, func(b []byte) []byte { return proto.AppendScanArgs(b, s.Context) })
	}
	if records != 60 || batches < 8 {
		t.Errorf("a scan had %d records in %d batches", records, batches)
	}

	asked := time.Now()
	ask(cl, g, h, all, 3*time.Second)
	cl.Flush()
	if r := cl.Recv(); r.Code() != proto.ErrCapacityExceeded || time.Since(asked) < time.Second {
		t.Errorf("a read without room: %v after %v", r.Code(), time.Since(asked))
	}
	waited := memory.Stats().Waited // 0 if a stall used up the read's time before it could wait
	// Waiting reads continue once there is memory.
	ask(cl, g, h, all, time.Hour)
	cl.Flush()
	testenv.Eventually(t, "a reply waits", func() bool { return memory.Stats().Waiting > 0 })
	memory.Return(nobody, 8<<20)
	if r := cl.Recv(); r.Code() != proto.ErrOK {
		t.Errorf("a read that got room: %v", r.Code())
	}
	if s := memory.Stats(); s.Refused != 1 || waited > 1 || s.Waited != waited+1 {
		t.Errorf("%+v", s)
	}
	c.Quiet()
}

// A client that reads as fast as it can gets all that it asks for at once, however large the
// replies are: it is no slow reader.
func TestManyLargeReadsAtOnce(t *testing.T) {
	t.Parallel()
	const n = 60
	c := nodetest.NewCluster(t, 2, func(o *shard.Options) { o.Limits.MaxOutbound, o.Reads.MultiGetMaxIterBytes = 6<<20, 2<<20 })
	c.Table(1, 2, nil)
	all := fillRange(c.Dial(), "big", 40, 50<<10)
	g, h := fixture.PartOf(1, 2, "big")
	for i := range 2 { // with the owner of the partition, and by way of another loop
		cl := c.DialShard(i)
		for range n {
			ask(cl, g, h, all, time.Hour)
		}
		cl.Flush()
		for k := range n {
			var m proto.MultiGetResponse
			r := cl.Recv()
			if err := m.DecodeResult(r.Body); err != nil || r.Code() != proto.ErrOK || m.KVs.N != 40 {
				t.Fatalf("reply %d: %v, %d records, %v", k, r.Code(), m.KVs.N, err)
			}
		}
	}
	c.Quiet()
}
