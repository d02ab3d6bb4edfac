package interop

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	pegasus "pegasus-interop/official"
	"pegasus/netcore/testenv"
)

// TestSplit splits a table twice while the Apache client writes. Single calls may be rejected until
// the client finds the new partitions, but every acknowledged write must survive.
func TestSplit(t *testing.T) {
	shell(t, "create", "split", "-p", "4", "-r", "3")
	client := pegasus.NewClient(pegasus.Config{MetaServers: metas()})
	defer client.Close()
	tb, err := client.OpenTable(deadline(t), "split")
	must(t, err)
	const workers = 8
	// A server refuses writes for a second after each stall, so a series of refusals counts once.
	const interval, backoff = 5 * time.Millisecond, 100 * time.Millisecond
	refusal := regexp.MustCompile(pegasus.SplitErrors)
	var last [workers]string
	refusals := 0
	var mu sync.Mutex
	quit := make(chan struct{})
	var wg sync.WaitGroup
	for i := range workers {
		wg.Go(func() {
			pace := time.NewTicker(interval)
			defer pace.Stop()
			for n, refused := 0, false; ; n++ {
				select {
				case <-quit:
					return
				case <-pace.C:
				}
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				value := fmt.Sprint(n)
				err := tb.Set(ctx, fmt.Append(nil, "split", i), []byte("a"), []byte(value))
				cancel()
				if err == nil {
					last[i], refused = value, false
					pace.Reset(interval)
					continue
				}
				pace.Reset(backoff)
				mu.Lock()
				if !refused {
					refusals++
				}
				mu.Unlock()
				refused = true
				if !refusal.MatchString(err.Error()) {
					t.Errorf("write %d of %d: %v", n, i, err)
				}
			}
		})
	}
	shell(t, "split", "split", "--to", "16", "--wait")
	close(quit)
	wg.Wait()
	t.Logf("%d series of refusals", refusals)
	if refusals > 10*workers {
		t.Errorf("%d series of refusals: the client does not keep the new partitions", refusals)
	}
	for i := range workers {
		testenv.Succeeds(t, "the client to find the new partitions", func() error {
			return tb.Set(deadline(t), fmt.Append(nil, "split", i), []byte("b"), []byte("v"))
		})
	}
	again := pegasus.NewClient(pegasus.Config{MetaServers: metas()})
	defer again.Close()
	ctx := deadline(t)
	tb, err = again.OpenTable(ctx, "split")
	must(t, err)
	for i := range last {
		value, err := tb.Get(ctx, fmt.Append(nil, "split", i), []byte("a"))
		must(t, err)
		same(t, fmt.Sprint("value of ", i), string(value), last[i])
	}
	shell(t, "drop", "split", "--yes")
}
