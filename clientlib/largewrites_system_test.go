//go:build system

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

// A server that does not read: Do never blocks and memory stays bounded; when it reads again, everything goes through.
func TestServerThatDoesNotRead(t *testing.T) {
	// Not with the race detector: a server that is slow with 100 MiB counts as silent.
	testenv.Integration(t)
	c := clienttest.New(t, 1, 1, 1)
	gate := make(chan struct{})
	_, table := dial(t, c, clientlib.Options{
		Timeout: 60 * time.Second,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			var d net.Dialer
			nc, err := d.DialContext(ctx, "tcp", address)
			if err == nil && address == c.Replicas()[0] {
				nc = &gated{Conn: nc, gate: gate}
			}
			return nc, err
		},
	})
	c.SetMaxWrite(2 << 20)
	put := proto.PutRequest{Key: []byte("\x00\x01k"), Value: make([]byte, 1<<20)}
	args := put.AppendArgs(nil)
	const calls = 100
	ended := make(chan error, calls)
	for range calls {
		table.Do(&clientlib.Call{Code: proto.CodePut, Hash: proto.KeyHash(b("k")), Args: args, OnDone: func(c *clientlib.Call) { ended <- c.Err }})
	}
	// The first wait for the connection, of which each tries again; the rest of what does not fit may wait too, or ends.
	close(gate)
	full := 0
	for range calls {
		err := <-ended
		if errors.Is(err, clientlib.ErrPipelineFull) {
			full++
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if n := c.Requests()[proto.CodePut]; n+full != calls {
		t.Errorf("%d written, %d refused for lack of room", n, full)
	}
}
