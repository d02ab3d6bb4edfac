package onebox

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"pegasus/clientlib"
)

const rowsWritten = 200

func key(i int) (hash, sort, value []byte) {
	return fmt.Appendf(nil, "user%d", i), fmt.Appendf(nil, "s%d", i), fmt.Appendf(nil, "value %d", i)
}

// checkShardPorts looks that a client's requests go to the ports of shards, not to the common ports.
func (c *Cluster) checkShardPorts(t *testing.T, ctx context.Context) {
	t.Helper()
	seen := connections{at: map[string]bool{}}
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas(), Observer: &seen})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	table, err := client.OpenTable(ctx, "temp")
	if err != nil {
		t.Fatal(err)
	}
	for i := range rowsWritten {
		hash, sort, _ := key(i)
		if _, err := table.Get(ctx, hash, sort); err != nil {
			t.Fatal(err)
		}
	}
	seen.mu.Lock()
	defer seen.mu.Unlock()
	shards := 0
	for at := range seen.at {
		if slices.Contains(c.Replicas(), at) {
			t.Errorf("requests went to the common port %s", at)
		}
		if !slices.Contains(c.Metas(), at) {
			shards++
		}
	}
	if shards < 3 {
		t.Errorf("connections to %v", seen.at)
	}
}

// connections notes where a client connects to.
type connections struct {
	mu sync.Mutex
	at map[string]bool
}

func (c *connections) Observe(e clientlib.Event) {
	if e.Kind == clientlib.EventConnected {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.at[e.Node] = true
	}
}
