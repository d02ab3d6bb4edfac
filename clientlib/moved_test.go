package clientlib

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// A client that cannot resolve a server's name connects to its IP address. Another server may get
// that address, and would then refuse the requests for as long as the connection lasts.
func TestConnectionFollowsTheServersIPAddress(t *testing.T) {
	t.Parallel()
	var own, dialed atomic.Value
	serve := func(conn net.Conn) {
		defer conn.Close()
		for in := make([]byte, 4096); ; {
			var req proto.Request
			n, err := conn.Read(in) // a pipe delivers each write whole
			if size, _, _ := proto.ParseTHFT(in[:n], n, &req); err != nil || size == 0 {
				return
			}
			to, ip := req.ReplyTo(), proto.NewRPCAddress(netip.MustParseAddrPort(own.Load().(string)))
			out, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
			out = proto.AppendResult(out, &proto.ListNodesResponse{Infos: []proto.NodeInfo{{Node: ip, HPNode: proto.NewHostPort("db1", 1)}}})
			_, _ = conn.Write(proto.FinishReply(out, mark)) // the next read fails too
		}
	}
	c, err := Dial(Options{
		Metas: []string{"192.0.2.1:1"}, Timeout: testenv.Timeout,
		Resolve: func(context.Context, string) ([]string, error) { return nil, errors.New("no such host") },
		Dial: func(_ context.Context, address string) (net.Conn, error) {
			if address != "192.0.2.1:1" {
				dialed.Store(address)
			}
			near, far := net.Pipe()
			go serve(far)
			return near, nil
		},
	})
	testenv.Must(t, err)
	defer c.Close()
	for _, address := range []string{"10.0.0.1:1", "10.0.0.2:1"} {
		own.Store(address)
		testenv.Succeeds(t, "a connection", func() error {
			_, err := c.ListNodes(t.Context(), proto.NodeAlive)
			if err == nil {
				_, err = c.node("db1:1").connect(t.Context())
			}
			return err
		})
		if got := dialed.Load(); got != address {
			t.Errorf("the connection leads to %v, and the server is at %s", got, address)
		}
	}
}
