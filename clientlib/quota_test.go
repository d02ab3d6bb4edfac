package clientlib_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func TestReadsDoNotWaitForStalledWrites(t *testing.T) {
	const pipeline = 8
	c := clienttest.New(t, 1, 1, 1)
	_, table := dial(t, c, clientlib.Options{Pipeline: pipeline, Timeout: time.Hour})
	ctx := patient(t)
	if err := table.Set(ctx, b("other"), nil, b("v")); err != nil {
		t.Fatal(err)
	}
	c.SetRule(func(_ int, req *proto.Request) (clienttest.Action, proto.ErrCode) {
		if req.Code.IsWrite() {
			return clienttest.Ignore, proto.ErrOK
		}
		return clienttest.Serve, proto.ErrOK
	})
	for i := range 4 * pipeline { // most of them wait in the backlog
		table.Async().Incr(fmt.Append(nil, i), nil, 1)
	}
	testenv.Eventually(t, "the pipeline is full", func() bool { return c.Requests()[proto.CodeIncr] >= pipeline })

	if v, err := table.Get(ctx, b("other"), nil); err != nil || string(v) != "v" {
		t.Fatalf("Get: %q, %v", v, err)
	}
	// More reads than fit, so that they wait for each other.
	var futures []*clientlib.Future[[]byte]
	var keys []clientlib.CompositeKey
	for range 50 * pipeline {
		futures = append(futures, table.Async().Get(b("other"), nil))
		keys = append(keys, clientlib.CompositeKey{HashKey: b("other")})
	}
	for _, f := range futures {
		if v, err := f.Wait(ctx); err != nil || string(v) != "v" {
			t.Fatalf("Async.Get: %q, %v", v, err)
		}
	}
	if _, err := table.BatchGet(ctx, keys); err != nil {
		t.Fatalf("BatchGet: %v", err)
	}

	ended := make(chan error, 1)
	incr := proto.IncrRequest{Key: b("\x00\x01n"), Increment: 1}
	table.Do(&clientlib.Call{Code: proto.CodeIncr, Args: incr.AppendArgs(nil), OnDone: func(c *clientlib.Call) { ended <- c.Err }})
	if sent := c.Requests()[proto.CodeIncr]; sent != pipeline || len(ended) == 0 || !errors.Is(<-ended, clientlib.ErrPipelineFull) {
		t.Errorf("%d writes were sent; want %d, and ErrPipelineFull for another", sent, pipeline)
	}
}
