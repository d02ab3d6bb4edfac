package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Operations that do not fit into the pipeline are sent as slots become free, without a waiter: the
// last one is served although none has been awaited.
func TestAsyncBeyondThePipeline(t *testing.T) {
	c := clienttest.New(t, 1, 2, 4)
	_, table := dial(t, c, clientlib.Options{Pipeline: 16})
	async := table.Async()
	const count = 3000
	type write interface {
		Wait(context.Context) (int64, error)
	}
	writes := make([]write, count)
	for i := range writes {
		writes[i] = async.Incr(fmt.Append(nil, "k", i), nil, int64(i))
	}
	testenv.Eventually(t, "all increments arrive", func() bool { return c.Requests()[proto.CodeIncr] == count })
	for i, w := range writes {
		if n, err := w.Wait(context.Background()); err != nil || n != int64(i) {
			t.Fatalf("operation %d: %d, %v", i, n, err)
		}
	}
	if n := c.Requests()[proto.CodeIncr]; n != count {
		t.Errorf("%d operations were sent for %d", n, count)
	}
}

// A queued operation fails when its context ends, and is never sent.
func TestAsyncGivenUpBeforeItIsSent(t *testing.T) {
	c := clienttest.New(t, 1, 1, 1)
	client, table := dial(t, c, clientlib.Options{Pipeline: 4, Timeout: time.Minute})
	ctx := context.Background()
	if err := table.Set(ctx, b("k"), nil, b("v")); err != nil {
		t.Fatal(err)
	}
	c.SetRule(func(int, *proto.Request) (clienttest.Action, proto.ErrCode) { return clienttest.Ignore, proto.ErrOK })
	async := table.Async()
	for range 4 {
		async.Del(b("k"), nil)
	}
	late, after := async.Incr(b("n"), nil, 1), async.Incr(b("n"), nil, 1)
	short, cancel := context.WithCancel(ctx)
	cancel()
	_, err := late.Wait(short)
	oneClass(t, "incr", err, clientlib.ErrRetriable)
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if _, again := late.Wait(ctx); !errors.Is(again, context.Canceled) {
		t.Errorf("the second time: %v", again)
	}
	if err := client.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = after.Wait(ctx)
	oneClass(t, "incr", err, clientlib.ErrRetriable)
	if n := c.Requests()[proto.CodeIncr]; n != 0 {
		t.Errorf("%d were sent", n)
	}
}
