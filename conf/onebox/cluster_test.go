//go:build system

package onebox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

const rowsWritten = 200

func key(i int) (hash, sort, value []byte) {
	return fmt.Appendf(nil, "user%d", i), fmt.Appendf(nil, "s%d", i), fmt.Appendf(nil, "value %d", i)
}

func openTemp(t *testing.T, ctx context.Context, c *Cluster) *clientlib.Table {
	t.Helper()
	client, err := c.Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	table, err := client.OpenTable(ctx, "temp")
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func readAll(t *testing.T, ctx context.Context, c *Cluster, when string) {
	t.Helper()
	table := openTemp(t, ctx, c)
	for i := range rowsWritten {
		hash, sort, want := key(i)
		got, err := table.Get(ctx, hash, sort)
		if err != nil || string(got) != string(want) {
			t.Fatalf("%s: %s holds %q, %v, want %q", when, hash, got, err, want)
		}
	}
}

// The whole life of a cluster of real daemons: start, crash of each kind of node, stop, second start.
func TestLifeOfACluster(t *testing.T) {
	t.Parallel()
	ctx := deadline(t, 10*time.Minute)
	c := Start(t, Options{Shards: 2})
	var status strings.Builder
	testenv.Succeeds(t, "a good status", func() error { return c.Status(&status) })
	table := openTemp(t, ctx, c)
	if n := table.Partitions(); n != 8 {
		t.Errorf("table temp has %d partitions", n)
	}
	for i := range rowsWritten {
		hash, sort, value := key(i)
		if err := table.Set(ctx, hash, sort, value); err != nil {
			t.Fatal(err)
		}
	}
	c.checkShardPorts(t, ctx)
	for _, name := range []string{"replica2", "meta1", "meta2", "meta3"} {
		if err := c.Kill(name); err != nil {
			t.Fatal(err)
		}
		status.Reset()
		if err := c.Status(&status); err == nil || !strings.Contains(status.String(), "down") {
			t.Errorf("with %s killed the status is good: %v\n%s", name, err, &status)
		}
		if err := c.Restart(name); err != nil {
			t.Fatal(err)
		}
		readAll(t, ctx, c, "after the crash of "+name)
	}
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
	again := Start(t, Options{Dir: c.Dir, Bin: c.bin})
	if fmt.Sprint(again.Metas(), again.Replicas()) != fmt.Sprint(c.Metas(), c.Replicas()) {
		t.Error("the second start has other addresses")
	}
	readAll(t, ctx, again, "after a second start")
}

// What people did to the tables is no reason for a second start to fail.
func TestSecondStartKeepsWhatPeopleDid(t *testing.T) {
	t.Parallel()
	ctx := deadline(t, 10*time.Minute)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := Start(t, Options{Metas: 1, Replicas: 1}) // temp and stat want three replicas
	client, err := c.Client()
	must(err)
	defer func() { _ = client.Close() }()
	must(client.UpdateAppEnvs(ctx, "temp", map[string]string{"default_ttl": "3600"}))
	must(client.DropTable(ctx, "stat"))
	_, err = client.CreateTable(ctx, clientlib.TableSpec{Name: "stat", Partitions: 2, Replicas: 1})
	must(err)
	must(c.Stop())
	var said strings.Builder
	again := Start(t, Options{Dir: c.Dir, Bin: c.bin, Metas: 1, Replicas: 1, Shards: 2, Progress: &said})
	if !strings.Contains(said.String(), "stat      2 partitions") || !strings.Contains(said.String(), "replica1  keeps node.shards = 1 instead of 2") {
		t.Errorf("the second start said\n%s", &said)
	}
	must(client.UpdateAppEnvs(ctx, "temp", map[string]string{envDeny: "timeout*all"}))
	must(client.DropTable(ctx, "stat"))
	_, err = admin.New(client).SetMetaLevel(ctx, proto.LevelFreezed)
	must(err)
	must(again.Stop())
	said.Reset()
	Start(t, Options{Dir: c.Dir, Bin: c.bin, Metas: 1, Replicas: 1, Progress: &said})
	if !strings.Contains(said.String(), "temp      rejects clients") || !strings.Contains(said.String(), "stat      is missing and cannot be created") {
		t.Errorf("the third start said\n%s", &said)
	}
}

// A table whose split is paused has half of its partitions, which is as whole as it gets.
func TestRestartWhileASplitIsPaused(t *testing.T) {
	t.Parallel()
	ctx := deadline(t, 10*time.Minute)
	c := Start(t, Options{Metas: 1})
	client, err := c.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	a := admin.New(client)
	setLevel := func(level proto.MetaFunctionLevel) error {
		_, err := a.SetMetaLevel(ctx, level)
		return err
	}
	if err := errors.Join(
		setLevel(proto.LevelFreezed), // no partition is split before the pause
		a.Split(ctx, "temp", 16),
		a.ControlSplit(ctx, "temp", proto.SplitControlPause, -1, 8),
		setLevel(proto.LevelSteady),
		c.Kill("replica1"),
		c.Restart("replica1"),
	); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the split is still paused", func() bool { return paused(ctx, client, "temp") })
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
