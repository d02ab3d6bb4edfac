package serversim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/sim/simcluster"
)

// These scenarios are regression tests, because a seed may not find its fault again.

// inTable runs a test in a cluster whose database 0 is the table temp, which the user writer may use.
func inTable(t *testing.T, logins bool, test func(*testing.T, *simcluster.Cluster)) {
	o := simcluster.Options{Logins: logins, Replica: func(o *shard.Options) { o.Redis.Tables = []string{"temp"} }}
	simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
		_, err := c.Client.CreateTable(t.Context(), clientlib.TableSpec{Name: "temp", Partitions: 4})
		testenv.Must(t, err)
		testenv.Must(t, c.Admin.SetPassword(t.Context(), writer, password))
		testenv.Must(t, c.Admin.Grant(t.Context(), admin.Grant{To: writer, On: "temp", Rights: []string{"read", "write"}}))
		testenv.Must(t, c.Client.WaitHealthy(t.Context(), "temp", 3))
		test(t, c)
	})
}

// neverGets sends a command through every server during a step, and fails if an error contains text.
func neverGets(t *testing.T, c *simcluster.Cluster, text string, step func(), command ...string) {
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, s := range c.Replicas {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				conn, err := c.DialRedis(s.RedisAddress())
				if err != nil {
					continue // the server is down
				}
				_, _ = conn.Do("auth", writer, password)
				r, _ := conn.Do(command...)
				_ = conn.Close()
				if r.IsError() && strings.Contains(string(r.Text), text) {
					t.Errorf("%s: %s", s.Name, r.Text)
					return
				}
			}
		})
	}
	defer clients.Wait()
	defer stop()
	step()
	time.Sleep(5 * time.Second)
}

func neverGetsDuringAMerge(t *testing.T, logins bool, text string, command ...string) {
	inTable(t, logins, func(t *testing.T, c *simcluster.Cluster) {
		neverGets(t, c, text, func() {
			_, err := c.Shell(t.Context(), "merge", "temp", "--to", "1", "--yes")
			testenv.Must(t, err)
		}, command...)
	})
}

func TestGrantHoldsThroughAMerge(t *testing.T) { neverGetsDuringAMerge(t, true, "NOPERM", "get", "k") }

func TestConfigSetFollowsAMerge(t *testing.T) {
	neverGetsDuringAMerge(t, false, "NOT_FOUND", "config", "set", "notify-keyspace-events", "Ex")
}

func TestFunctionIsFoundAfterALayoutChange(t *testing.T) {
	inTable(t, false, func(t *testing.T, c *simcluster.Cluster) {
		setLayout := func(layout string) {
			_, err := c.Shell(t.Context(), "set_layout", "temp", layout, "--yes")
			testenv.Must(t, err)
		}
		setLayout(proto.LayoutSingle)
		conn, err := c.DialRedis(c.Replicas[0].RedisAddress())
		testenv.Must(t, err)
		defer conn.Close()
		loaded, err := conn.Do("function", "load", "#!lua name=l\nredis.register_function('f', function(k) return redis.call('incr', k[1]) end)")
		if string(loaded.Text) != "l" {
			t.Fatalf("got %q, %v", loaded.Text, err)
		}
		neverGets(t, c, "TIMEOUT", func() { setLayout(proto.LayoutSpread) }, "fcall", "f", "1", "k")
	})
}

func TestMergedTableIsNoCopyAfterARestart(t *testing.T) {
	inTable(t, false, func(t *testing.T, c *simcluster.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = c.Shell(ctx, "merge", "temp", "--to", "2", "--yes") }() // the faults interrupt it
		var app proto.AppInfo
		for ; app.PartitionCount != 2; time.Sleep(time.Millisecond) {
			apps, err := c.Client.ListTables(ctx, proto.AppAvailable)
			testenv.Must(t, err)
			app = apps[slices.IndexFunc(apps, func(a proto.AppInfo) bool { return a.AppName == "temp" })]
		}
		for _, s := range c.Replicas[:2] { // one of them has a primary
			testenv.Must(t, s.Kill())
			c.Network.Cut(c.Metas[0].IP, s.IP)
			testenv.Must(t, s.Start())
		}
		neverGets(t, c, "DISABLED", func() {}, "mset", "a", "1", "b", "1", "c", "1", "d", "1")
	})
}

func TestTableDroppedOnFullDisksIsRecalled(t *testing.T) {
	inTable(t, false, func(t *testing.T, c *simcluster.Cluster) {
		table, err := c.Client.OpenTable(t.Context(), "temp")
		testenv.Must(t, err)
		testenv.Must(t, table.Set(t.Context(), []byte("k"), nil, []byte("kept")))
		var heals []func()
		for _, s := range c.Replicas {
			heals = append(heals, s.Disk.Fill())
		}
		id := table.ID()
		testenv.Must(t, c.Client.DropTable(t.Context(), "temp"))
		time.Sleep(20 * time.Second)
		for _, heal := range heals {
			heal()
		}
		_, err = c.Admin.RecallTable(t.Context(), id, "temp")
		testenv.Must(t, err)
		testenv.Must(t, simcluster.Await(recoveryTime, func(ctx context.Context) error { return c.Client.WaitHealthy(ctx, "temp", 3) }))
		got, err := c.Shell(t.Context(), "-t", "temp", "get", "k", "")
		if err != nil || got != "\"kept\"\n" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// withLogFullOfUncommittedWrites fills the log of the first server while block keeps all partitions
// from committing. The cluster must become healthy after the function that block returns.
func withLogFullOfUncommittedWrites(t *testing.T, block func(*testing.T, *simcluster.Cluster) (release func())) {
	simcluster.Test(t, simcluster.Options{Replica: useSmallLog}, func(t *testing.T, c *simcluster.Cluster) {
		healthy := func(ctx context.Context) error { return c.Client.WaitHealthy(ctx, "temp", 3) }
		_, err := c.Client.CreateTable(t.Context(), clientlib.TableSpec{Name: "temp", Partitions: 64})
		testenv.Must(t, errors.Join(err, healthy(t.Context())))
		table, err := c.Client.OpenTable(t.Context(), "temp")
		testenv.Must(t, err)
		testenv.Must(t, table.Set(t.Context(), []byte("old"), nil, []byte("kept")))

		release := block(t, c)
		const keys = 200
		for key := range byte(keys) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
			if table.Set(ctx, []byte{key}, nil, make([]byte, 30<<10)) == nil {
				t.Error("a write was committed")
			}
			cancel()
		}
		time.Sleep(10 * time.Second) // past every failover
		if logged := c.Replicas[0].Node.Stats().LogBytes; logged < 512<<10 {
			t.Fatalf("%d bytes do not fill the log", logged)
		}
		release()

		for key := range byte(keys) {
			testenv.Must(t, simcluster.Await(recoveryTime, func(ctx context.Context) error { return table.Set(ctx, []byte{key}, nil, nil) }))
		}
		testenv.Must(t, simcluster.Await(recoveryTime, healthy))
		if got, err := table.Get(t.Context(), []byte("old"), nil); err != nil || string(got) != "kept" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestFullLogsRecoverAfterARestart(t *testing.T) {
	withLogFullOfUncommittedWrites(t, func(t *testing.T, c *simcluster.Cluster) func() {
		meta, a, b, absent := c.Metas[0], c.Replicas[0], c.Replicas[1], c.Replicas[2]
		testenv.Must(t, errors.Join(meta.Kill(), absent.Kill()))
		return func() {
			testenv.Must(t, errors.Join(a.Kill(), b.Kill(), a.Start(), b.Start(), meta.Start(), absent.Start()))
		}
	})
}

func TestDeposedPrimaryWithAFullLogRejoins(t *testing.T) {
	withLogFullOfUncommittedWrites(t, func(_ *testing.T, c *simcluster.Cluster) func() {
		var heals []func()
		for _, s := range slices.Concat(c.Metas, c.Replicas[1:]) {
			heals = append(heals, c.Network.Cut(c.Replicas[0].IP, s.IP), c.Network.Cut(s.IP, c.Replicas[0].IP))
		}
		return func() {
			for _, heal := range heals {
				heal()
			}
		}
	})
}
