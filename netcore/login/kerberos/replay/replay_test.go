package replay

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/netcore/proto"
)

func TestCacheExpiry(t *testing.T) {
	var c Cache
	d, at := DigestOf([]byte("a")), time.Now()
	if err := c.Add(d, 0, at); err != nil {
		t.Fatal(err)
	}
	for _, after := range []time.Duration{0, Period - 1, Period, Period + time.Second} {
		if c.Add(d, 0, at.Add(after)) == nil {
			t.Errorf("forgotten after %v", after)
		}
	}
	if err := c.Add(d, 0, at.Add(4*Period)); err != nil || len(c.current)+len(c.previous) != 1 {
		t.Errorf("%v; it remembers %d", err, len(c.current)+len(c.previous))
	}
}

func TestServeRefusesBadArguments(t *testing.T) {
	for _, args := range [][]string{nil, {"00", "1"}, {strings.Repeat("00", 16), "x"}} {
		if got := new(Cache).Serve(args, time.Now()); !strings.HasPrefix(got, "invalid arguments") {
			t.Errorf("%q: %s", args, got)
		}
	}
}

// metas are meta servers by address. One without a cache accepts connections and never answers.
// The others close each connection after one request, so that clients must reconnect.
type metas map[string]*Cache

func (m metas) dial(_ context.Context, address string) (net.Conn, error) {
	near, far := net.Pipe()
	if cache := m[address]; cache != nil {
		go func() {
			defer far.Close()
			in := make([]byte, 1024)
			n, _ := far.Read(in)
			var req proto.Request
			var cmd proto.Command
			if _, _, err := proto.ParseTHFT(in[:n], len(in), &req); err != nil || proto.UnmarshalArgs(req.Args, &cmd) != nil {
				return
			}
			to, text := req.ReplyTo(), cache.Serve(cmd.Arguments, time.Now())
			out, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
			far.Write(proto.FinishReply(proto.AppendResult(out, &text), mark))
		}()
	}
	return near, nil
}

func TestClaimNeedsOnlyAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := metas{"a": {}, "b": {}}
		core, warnings := observer.New(zap.WarnLevel)
		server := func() *Client {
			return NewClient(t.Context(), group.dial, func() []string { return []string{"a", "b", "c"} }, zap.New(core))
		}
		one, two, began := server(), server(), time.Now()
		for range 2 { // a server may repeat its own claim
			if err := one.Claim([]byte("login")); err != nil || time.Since(began) > 0 {
				t.Fatalf("%v after %v", err, time.Since(began))
			}
		}
		synctest.Wait() // a claim returns while its dial to the slowest server may still read group
		group["a"], group["c"] = nil, &Cache{}
		if err := two.Claim([]byte("login")); !errors.Is(err, ErrRepeated) || warnings.Len() > 0 {
			t.Errorf("a replay that meets another majority: %v, %v", err, warnings.All())
		}
		synctest.Wait()
		group["b"] = nil
		if err := two.Claim([]byte("another")); err != nil || warnings.Len() != 1 {
			t.Errorf("without a majority: %v, %v", err, warnings.All())
		}
		time.Sleep(claimTimeout)
	})
}
