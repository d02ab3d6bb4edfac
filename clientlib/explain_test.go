package clientlib_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
)

// A server at its connection limit closes further connections without a message.
func TestServerTakesNoMoreConnections(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	full, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	go func() {
		for {
			conn, err := full.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	metas := c.Metas()
	var dials atomic.Int32
	dialer := func(ctx context.Context, address string) (net.Conn, error) {
		if address != metas[0] {
			address = full.Addr().String()
			dials.Add(1)
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	_, table := dial(t, c, clientlib.Options{Dial: dialer})
	// The deadline of a call passes after a whole connection attempt.
	deadline := func() context.Context {
		ctx, before := patient(t), dials.Load()
		return dueWhen(ctx, func() bool { return dials.Load() >= before+2 || ctx.Err() != nil })
	}
	for range 2 {
		if err := table.Set(deadline(), b("k"), nil, b("v")); err == nil || !strings.Contains(err.Error(), "limits.max_sessions") {
			t.Errorf("a write: %v", err)
		}
	}
	if _, err := table.Get(deadline(), b("k"), nil); err == nil || !strings.Contains(err.Error(), "limits.max_sessions") {
		t.Errorf("a read: %v", err)
	}
}
