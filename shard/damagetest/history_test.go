//go:build system

package damagetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Each table has as many partitions as there are servers, so that each server is a primary.
const (
	replicated   = "replicated"
	unreplicated = "unreplicated"
	dropped      = "dropped" // its replicas are closed, and in no log
)

const (
	keys          = 12
	setting       = "business.info"
	snapshotEvery = 16
)

// history is the acknowledged state of a cluster.
type history struct {
	rounds    map[string]int // by table; every round overwrites all keys
	setting   string         // of the replicated table
	droppedID int32
}

// key returns a hash key in partition i % servers.
func key(i int) []byte {
	k := fmt.Append(nil, "key", i)
	for proto.KeyHash(k)%servers != uint64(i%servers) {
		k = append(k, '.')
	}
	return k
}

func value(i, round int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%03d:%03d,", i, round), 150) }

// makeHistory fills a new cluster over two runs, ends it, and returns its files.
func makeHistory(c *cluster) (*history, image) {
	h := &history{rounds: map[string]int{}}
	c.startMetas(0)
	c.startReplicas(0)
	for i := range servers {
		c.awaitReport(i)
	}
	tables := map[string]int{replicated: servers, unreplicated: 1, dropped: servers}
	for _, name := range []string{replicated, unreplicated, dropped} {
		c.retry("creating "+name, func(ctx context.Context) (err error) {
			h.droppedID, err = c.client.CreateTable(ctx, clientlib.TableSpec{Name: name, Partitions: servers, Replicas: int32(tables[name]), IfMissing: true})
			return err
		})
		c.awaitMembers(name, tables[name])
		h.write(c, name)
	}
	c.stop()
	c.startMetas(0)
	c.startReplicas(0)
	h.write(c, dropped)
	c.retry("the drop", func(ctx context.Context) error { return c.admin.DropTable(ctx, dropped, 0) })
	for range 24 {
		h.write(c, replicated)
		h.write(c, unreplicated)
	}
	if c.metas > 1 {
		c.stopMeta(c.metas - 1)
	}
	// The log of the first meta server must not reach back to its beginning.
	for n := 0; ; n++ {
		h.setting = strconv.Itoa(n)
		c.retry("a change of settings", func(ctx context.Context) error {
			return c.admin.SetEnvs(ctx, replicated, map[string]string{setting: h.setting})
		})
		if snapshots, _ := filepath.Glob(filepath.Join(c.metaDir(0), "snapshots", "*[0-9]")); n >= 3*snapshotEvery && len(snapshots) > 1 {
			break
		}
	}
	c.awaitMembers(replicated, servers)
	if !c.crash {
		c.stop()
	}
	return h, capture(c.t, c.root)
}

func (c *cluster) open(name string) (table *clientlib.Table) {
	c.t.Helper()
	c.retry("opening "+name, func(ctx context.Context) (err error) {
		table, err = c.client.OpenTable(ctx, name)
		return err
	})
	return table
}

func (h *history) write(c *cluster, name string) {
	table := c.open(name)
	h.rounds[name]++
	for i := range keys {
		c.retry("a write to "+name, func(ctx context.Context) error { return table.Set(ctx, key(i), nil, value(i, h.rounds[name])) })
	}
}

// writeOnce shows that the replicated table takes writes again.
func (c *cluster) writeOnce() { (&history{rounds: map[string]int{}}).write(c, replicated) }

// read checks every key of a table. With mayBeDead, it accepts partitions that the meta servers
// report as dead. Any answer but the last acknowledged value fails the test at once.
func (h *history) read(c *cluster, name string, mayBeDead bool) {
	c.t.Helper()
	table := c.open(name)
	for i := range keys {
		c.retry(fmt.Sprintf("reading %s of %s", key(i), name), func(ctx context.Context) error {
			if mayBeDead && c.dead(ctx, proto.GPID{App: table.ID(), Part: int32(i % servers)}) {
				return nil
			}
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			got, err := table.Get(ctx, key(i), nil)
			if want := value(i, h.rounds[name]); err == nil && !bytes.Equal(got, want) {
				c.t.Fatalf("%s of %s is %.8q, want %.8q", key(i), name, got, want)
			}
			return err
		})
	}
}

func (c *cluster) dead(ctx context.Context, g proto.GPID) bool {
	list, err := c.admin.Diagnose(ctx, g)
	return err == nil && len(list) > 0
}

// trySetting fails the test if the meta servers answer with an old setting.
func (h *history) trySetting(c *cluster) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	tables, err := c.client.ListTables(ctx, proto.AppAvailable)
	current := func(a proto.AppInfo) bool { return a.AppName == replicated && a.Envs[setting] == h.setting }
	if err == nil && !slices.ContainsFunc(tables, current) {
		c.t.Fatalf("no table has %s = %s: %+v", setting, h.setting, tables)
	}
	return err
}

func (h *history) readSetting(c *cluster) {
	testenv.Succeeds(c.t, "listing the tables", func() error { return h.trySetting(c) })
}

// awaitReport waits until the meta servers count a replica server as alive.
func (c *cluster) awaitReport(i int) {
	c.t.Helper()
	c.retry(c.replicas[i]+" is alive", func(ctx context.Context) error {
		nodes, err := c.client.ListNodes(ctx, proto.NodeAlive)
		if err == nil && !slices.ContainsFunc(nodes, func(n proto.NodeInfo) bool { return n.Node.String() == c.replicas[i] }) {
			err = errors.New("it is not listed")
		}
		return err
	})
}

func (c *cluster) awaitMembers(name string, members int) {
	c.t.Helper()
	c.retry(fmt.Sprintf("%s has %d members", name, members), func(ctx context.Context) error { return c.client.WaitHealthy(ctx, name, members) })
}

func (c *cluster) recall(id int32) {
	c.t.Helper()
	c.retry("the recall", func(ctx context.Context) error {
		_, err := c.admin.RecallTable(ctx, id, dropped)
		if errors.Is(err, proto.ErrAppExist) { // the reply to an earlier attempt came too late
			return nil
		}
		return err
	})
}
