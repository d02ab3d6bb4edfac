package clientlib_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The error for an oversized write names the value, its size and the limit. A request above the
// frame limit is not sent, because it would close the connection and fail other requests.
func TestWritesThatAreTooLarge(t *testing.T) {
	testenv.Integration(t) // with the race detector, a server that is slow with megabytes counts as silent
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, clientlib.Options{})
	ctx := context.Background()
	want := func(what string, err error, words ...string) {
		t.Helper()
		oneClass(t, what, err, clientlib.ErrRefused)
		if !errors.Is(err, clientlib.ErrWriteTooLarge) {
			t.Errorf("%s: %v", what, err)
		}
		for _, w := range words {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%s: %v does not say %s", what, err, w)
			}
		}
	}
	huge := make([]byte, 65<<20)
	want("huge", table.Set(ctx, b("user"), b("photo"), huge), `"user"/"photo"`, "68157440 bytes", "at most 68157440")
	_, err := table.Async().Set(b("user"), b("photo"), huge).Wait(ctx)
	want("huge, later", err, "68157440 bytes")
	if n := c.Requests()[proto.CodePut]; n != 0 {
		t.Errorf("%d of them were sent", n)
	}

	c.SetRule(func(_ int, req *proto.Request) (clienttest.Action, proto.ErrCode) {
		if req.Code.IsWrite() {
			return clienttest.Serve, proto.ErrInvalidData
		}
		return clienttest.Serve, proto.ErrOK
	})
	large := make([]byte, 1500000)
	err = table.Set(ctx, b("user"), b("photo"), large)
	want("large", err, `"user"/"photo"`, "1500000 bytes", "1 MiB", "limits.max_write")
	if !errors.Is(err, proto.ErrInvalidData) {
		t.Errorf("%v hides what the server said", err)
	}
	want("one of many", table.MultiSet(ctx, b("user"), [][]byte{b("name"), b("photo")}, [][]byte{b("Ann"), large}), `"user"/"photo"`, "1500000 bytes")
	if err := table.Set(ctx, b("user"), b("name"), b("Ann")); errors.Is(err, clientlib.ErrWriteTooLarge) {
		t.Errorf("a small one: %v", err)
	}
}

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
