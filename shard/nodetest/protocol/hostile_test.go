package protocol

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// Whatever arrives on a session, only that session ends.
func TestGarbageEndsOneSession(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 2, nil)
	bystander := c.Dial()
	bystander.Put(1, 2, "k", "s", "v")

	g, h := fixture.PartOf(1, 2, "k")
	request := func() []byte {
		cl := fixture.Client{}
		cl.Add(proto.CodePut, g, h, fixture.PutArgs("k", "s", "v"))
		return cl.Out
	}
	absurd := func(at int, v uint32) []byte {
		b := request()
		binary.BigEndian.PutUint32(b[at:], v)
		return b
	}
	for name, in := range map[string][]byte{
		"noise":            bytes.Repeat([]byte{0xa5}, 100),
		"tls":              {0x16, 3, 1, 2, 0, 1, 0},
		"peer":             []byte("PGSR0123456789012345678901234567890123456789"),
		"version":          absurd(4, 77),
		"header length":    absurd(8, 1<<31),
		"body length":      absurd(16, 1<<31),
		"body length 2":    absurd(16, 0xffffffff),
		"native, too long": append([]byte("RDSN"), bytes.Repeat([]byte{0xff}, 300)...),
	} {
		bad := c.Dial()
		if _, err := bad.Conn.Write(in); err != nil {
			t.Fatal(err)
		}
		bad.Closed()
		if v, ok := bystander.Get(1, 2, "k", "s"); !ok || v != "v" {
			t.Fatalf("%s: the bystander suffers", name)
		}
	}

	rng := rand.New(rand.NewPCG(3, 4))
	for range 150 {
		b := request()
		for range 1 + rng.IntN(4) {
			b[rng.IntN(len(b))] = byte(rng.IntN(256))
		}
		b = b[:1+rng.IntN(len(b))]
		bad := c.Dial()
		bad.Conn.Write(b)
		bad.Conn.Close()
	}
	// Requests whose envelope is right and whose argument is not, for every code, get an answer or none, and the session lives.
	for name, args := range map[string][]byte{"empty": nil, "noise": bytes.Repeat([]byte{0xff}, 40), "list of 2^31": {15, 0, 1, 12, 0x7f, 0xff, 0xff, 0xff}} {
		cl := c.Dial()
		for code := proto.Code(1); proto.ParseCode([]byte(code.String())) == code && code < 120; code++ {
			cl.Add(code, g, h, func(b []byte) []byte { return append(b, args...) })
		}
		cl.Flush()
		last := cl.Add(proto.CodeGet, g, h, fixture.KeyArgs("k", "s"))
		cl.Flush()
		for cl.Recv().Seq != last {
		}
		if v, ok := bystander.Get(1, 2, "k", "s"); !ok || v != "v" {
			t.Fatalf("%s: the bystander suffers", name)
		}
	}
	c.Quiet()
	c.Served(1, 2)
}

func TestFrameInPieces(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 2, nil)
	cl := c.Dial()
	g, h := fixture.PartOf(1, 2, "k")
	for range 3 {
		cl.Add(proto.CodePut, g, h, fixture.PutArgs("k", "s", "v"))
		cl.Add(proto.CodeGet, g, h, fixture.KeyArgs("k", "s"))
	}
	for _, b := range cl.Out {
		if _, err := cl.Conn.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	for range 6 {
		if r := cl.Recv(); r.Code() != proto.ErrOK {
			t.Fatal(r.Code())
		}
	}
	// Half a frame and a closed sending side: nothing comes, the session ends.
	half := c.Dial()
	half.Add(proto.CodeGet, g, h, fixture.KeyArgs("k", "s"))
	half.Conn.Write(half.Out[:len(half.Out)-3])
	half.Conn.(*net.TCPConn).CloseWrite()
	half.Closed()
	// A client that stops sending but still reads gets its answers to gets, which need no log.
	done := c.Dial()
	done.Add(proto.CodeGet, g, h, fixture.KeyArgs("k", "s"))
	done.Flush()
	if v, ok := done.Value(done.Recv()); !ok || v != "v" {
		t.Fatal("no answer")
	}
	c.Quiet()
}

// A client that sends and never reads is closed; its neighbours are served meanwhile, and memory stays bounded.
func TestSlowReader(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, func(o *shard.Options) {
		o.Limits.MaxInbound, o.Limits.MaxFrame, o.Limits.MaxOutbound = 2<<20, 2<<20, 4<<20
	})
	c.Table(1, 2, nil)
	value := strings.Repeat("x", 200<<10)
	other := c.Dial()
	other.Put(1, 2, "big", "s", value)
	for i := range 2 { // with the owner of the partition, and by way of another loop
		slow := c.DialShard(i)
		slow.Conn.(*net.TCPConn).SetReadBuffer(4 << 10)
		g, h := fixture.PartOf(1, 2, "big")
		slow.Conn.SetDeadline(time.Now().Add(testenv.Timeout))
		cut := false
		for i := range 2_000_000 { // more than the kernel's buffers hold
			slow.Add(proto.CodeGet, g, h, fixture.KeyArgs("big", "s"))
			if len(slow.Out) > 32<<10 {
				if _, err := slow.Conn.Write(slow.Out); err != nil {
					cut = !errors.Is(err, os.ErrDeadlineExceeded)
					break
				}
				slow.Out = slow.Out[:0]
				if i%4000 > 400 {
					continue
				}
				if v, ok := other.Get(1, 2, "big", "s"); !ok || v != value {
					t.Fatal("the neighbour suffers")
				}
			}
		}
		if !cut {
			t.Fatal("a client that never reads was served for ever")
		}
	}
	c.Quiet()
	c.Served(1, 2)
}

// Connections come and go with requests in flight; late replies find no session and nobody else's.
func TestSessionsThatLeaveEarly(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 4, nil)
	stay := c.Dial()
	for round := range 60 {
		leave := c.Dial()
		for i := range 20 {
			key := fmt.Sprint("k", round, i)
			g, h := fixture.PartOf(1, 4, key)
			leave.Add(proto.CodePut, g, h, fixture.PutArgs(key, "s", "from the one who left"))
			leave.Add(proto.CodeIncr, g, h, fixture.IncrArgs(key, "n", 1))
		}
		leave.Flush()
		leave.Conn.Close()
		key := fmt.Sprint("mine", round)
		stay.Put(1, 4, key, "s", key)
		if v, ok := stay.Get(1, 4, key, "s"); !ok || v != key {
			t.Fatalf("%q, %v", v, ok)
		}
	}
	c.Quiet()
}
