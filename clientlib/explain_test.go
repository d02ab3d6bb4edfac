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
	// A deadline that passes during an attempt is reported as a plain timeout. Each call's deadline
	// therefore passes after a failed attempt, while the dialer holds back the next one.
	var retried, held atomic.Bool
	resume := make(chan struct{})
	defer close(resume)
	_, table := dial(t, c, clientlib.Options{
		Observer: observer(func(e clientlib.Event) {
			if e.Kind == clientlib.EventRetry {
				retried.Store(true)
			}
		}),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			if address != c.Metas()[0] {
				address = full.Addr().String()
				if retried.Load() {
					held.Store(true)
					<-resume
				}
			}
			return new(net.Dialer).DialContext(context.WithoutCancel(ctx), "tcp", address)
		},
	})
	write := func(ctx context.Context) error { return table.Set(ctx, b("k"), nil, b("v")) }
	read := func(ctx context.Context) error {
		_, err := table.Get(ctx, b("k"), nil)
		return err
	}
	for i, call := range []func(context.Context) error{write, write, read} {
		ctx, cancel := context.WithCancel(patient(t))
		err := call(dueWhen(ctx, func() bool { return held.Load() || ctx.Err() != nil }))
		cancel()
		if err == nil || !strings.Contains(err.Error(), "limits.max_sessions") {
			t.Errorf("call %d: %v", i, err)
		}
		retried.Store(false)
		if held.Swap(false) {
			resume <- struct{}{}
		}
	}
}
