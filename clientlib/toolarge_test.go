//go:build system

package clientlib_test

import (
	"context"
	"errors"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// A reply that is larger than the client accepts fails its call, says why, and does no harm to
// others on the connection.
func TestReplyTooLarge(t *testing.T) {
	testenv.Integration(t) // with the race detector, a server that is slow with megabytes counts as silent
	c := clienttest.New(t, 1, 1, 1)
	c.SetMaxWrite(4 << 20)
	_, table := dial(t, c, clientlib.Options{MaxFrame: 100 << 10})
	ctx := context.Background()
	for name, size := range map[string]int{"small": 1, "large": 101 << 10, "huge": 3 << 20} {
		if err := table.Set(ctx, b(name), nil, make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	c.SetRule(func(_ int, req *proto.Request) (clienttest.Action, proto.ErrCode) {
		if req.Code == proto.CodePut {
			return clienttest.Hold, proto.ErrOK // until the next request is served
		}
		return clienttest.Serve, proto.ErrOK
	})
	for _, name := range []string{"large", "huge", "large"} {
		write := table.Async().Set(b("beside"), nil, b(name))
		for _, want := range []string{name, "small"} {
			v, err := table.Get(ctx, b(want), nil)
			if want == "small" && (err != nil || len(v) != 1) {
				t.Errorf("get of the small value behind the %s one: %d bytes, %v", name, len(v), err)
			}
			if want == name && (!errors.Is(err, clientlib.ErrReplyTooLarge) || !errors.Is(err, clientlib.ErrRefused)) {
				t.Errorf("get of the %s value: %d bytes, %v", name, len(v), err)
			}
		}
		if _, err := write.Wait(ctx); err != nil {
			t.Errorf("a write beside the %s value: %v", name, err)
		}
	}
}
