package clientlib_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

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
	dialer := func(ctx context.Context, address string) (net.Conn, error) {
		if address != metas[0] {
			address = full.Addr().String()
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	_, table := dial(t, c, clientlib.Options{Dial: dialer, Timeout: time.Second})
	ctx := context.Background()
	for range 2 {
		if err := table.Set(ctx, b("k"), nil, b("v")); err == nil || !strings.Contains(err.Error(), "limits.max_sessions") {
			t.Errorf("a write: %v", err)
		}
	}
	if _, err := table.Get(ctx, b("k"), nil); err == nil || !strings.Contains(err.Error(), "limits.max_sessions") {
		t.Errorf("a read: %v", err)
	}
}
