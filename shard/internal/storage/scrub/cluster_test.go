//go:build system

package scrub_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/rocks/rockstest"
	"pegasus/netcore/testenv"
)

// cluster is a real cluster with one meta server, whose tables have one partition.
type cluster struct {
	*testcluster.Cluster
	t      *testing.T
	shell  *testcluster.Shell
	client *clientlib.Client
}

func startCluster(t *testing.T, o onebox.Options) *cluster {
	t.Helper()
	o.Metas, o.NoTables = 1, true
	c := testcluster.Start(t, o)
	return &cluster{Cluster: c, t: t, shell: c.Shell(), client: c.Connect()}
}

func (c *cluster) awaitHealth(healthy bool, texts ...string) string {
	c.t.Helper()
	if healthy {
		return c.shell.AwaitSuccess(c.t, "pegasus-shell health", texts...)
	}
	return c.shell.AwaitFailure(c.t, "pegasus-shell health", texts...)
}

// create makes a table whose records are all in one file on every member.
func (c *cluster) create(name string, replicas int) *clientlib.Table {
	c.t.Helper()
	c.shell.Succeeds(c.t, fmt.Sprintf("pegasus-shell create %s -p 1 -r %d", name, replicas))
	table := c.open(name)
	for i := range records {
		testenv.Succeeds(c.t, "a write", func() error { return table.Set(c.t.Context(), key(i), []byte("s"), value(i)) })
	}
	c.Settle()
	c.Must(admin.New(c.client).StartManualCompact(c.t.Context(), name, admin.CompactSpec{}))
	testenv.Succeeds(c.t, "the compaction", func() error {
		jobs, err := admin.New(c.client).Jobs(c.t.Context())
		if err == nil && slices.ContainsFunc(jobs, func(j admin.Job) bool { return !j.IsEnded() }) {
			return fmt.Errorf("jobs: %+v", jobs)
		}
		return err
	})
	return table
}

func (c *cluster) open(name string) (table *clientlib.Table) {
	c.t.Helper()
	testenv.Succeeds(c.t, "the table to open", func() (err error) {
		table, err = c.client.OpenTable(c.t.Context(), name)
		return err
	})
	return table
}

// replica is a member of partition 0.
type replica struct {
	*onebox.Node
	gpid, dir string
}

// members waits until the table has all its members, and returns them with the primary first.
func (c *cluster) members(table string) (list []replica) {
	c.t.Helper()
	c.Settle()
	config, err := c.client.QueryConfig(c.t.Context(), table)
	c.Must(err)
	gpid := config.Partitions[0].PID.String()
	for _, n := range c.Members(table)[0] {
		list = append(list, replica{n, gpid, filepath.Join(n.Dir, "data", "reps", gpid+".pegasus")})
	}
	return list
}

func (c *cluster) rot(r replica) { rockstest.Rot(c.t, filepath.Join(r.dir, "rdb")) }

// diverge removes a record from one replica and leaves its checksums and its decree valid.
func (c *cluster) diverge(r replica, hashKey []byte) {
	c.t.Helper()
	c.Must(c.Kill(r.Name))
	rockstest.Remove(c.t, filepath.Join(r.dir, "rdb"), hashKey)
	c.Must(c.Start(r.Name))
}

// wantAllRecords reads every record of a table.
func (c *cluster) wantAllRecords(name string) {
	c.t.Helper()
	table := c.open(name)
	for i := range records {
		c.wantRecord(table, i)
	}
}

func (c *cluster) wantRecord(table *clientlib.Table, i int) {
	c.t.Helper()
	testenv.Succeeds(c.t, "record "+string(key(i)), func() error {
		got, err := table.Get(c.t.Context(), key(i), []byte("s"))
		if err == nil && !slices.Equal(got, value(i)) {
			c.t.Fatalf("record %s is %q", key(i), got)
		}
		return err
	})
}

// setAside counts the replica directories that were quarantined.
func (c *cluster) setAside(r replica) int {
	paths, _ := filepath.Glob(r.dir + ".*.err")
	return len(paths)
}

func (c *cluster) awaitSetAside(r replica) {
	c.t.Helper()
	testenv.Eventually(c.t, "the quarantine on "+r.Name, func() bool { return c.setAside(r) == 1 })
}
