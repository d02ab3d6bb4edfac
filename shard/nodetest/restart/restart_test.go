package restart

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

func TestRestartWithOtherNumbersOfShards(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 5, nil)
	fixture.Fill(c.Dial(), 1, 5, 100, "first")
	for i, shards := range []int{3, 1, 2, 2} {
		c.Restart(shards)
		c.Served(1, 5)
		cl := c.Dial()
		was := "first"
		if i > 0 {
			was = fmt.Sprint("round", i-1, "-")
		}
		fixture.CheckFill(cl, 1, 5, 100, was)
		fixture.Fill(cl, 1, 5, 100, fmt.Sprint("round", i, "-"))
	}
	c.Quiet()
	logs, err := os.ReadDir(filepath.Join(c.Dir, "slog"))
	if err != nil || len(logs) != 2 {
		t.Errorf("logs left: %v, %v", logs, err)
	}
}

func TestDamagedReplicaFailsAlone(t *testing.T) {
	t.Parallel()
	bad := proto.GPID{App: 1, Part: 1}
	rep := func(dir, file string) string {
		return filepath.Join(dir, datadir.ReplicasDir, bad.String()+".pegasus", file)
	}
	for name, damage := range map[string]func(dir string) error{
		"no record":     func(dir string) error { return os.Remove(rep(dir, datadir.RecordFile)) },
		"broken record": func(dir string) error { return os.WriteFile(rep(dir, datadir.RecordFile), []byte("{"), 0o644) },
		"foreign record": func(dir string) error {
			return os.WriteFile(rep(dir, datadir.RecordFile), []byte(`{"format":1,"app_id":7,"partition":0}`), 0o644)
		},
		"newer record": func(dir string) error {
			return os.WriteFile(rep(dir, datadir.RecordFile), []byte(`{"format":99,"app_id":1,"partition":1}`), 0o644)
		},
		"no store":     func(dir string) error { return os.RemoveAll(rep(dir, "rdb")) },
		"broken store": func(dir string) error { return os.WriteFile(rep(dir, "rdb/CURRENT"), []byte("junk\n"), 0o644) },
	} {
		t.Run(name, func(t *testing.T) {
			c := nodetest.NewCluster(t, 2)
			c.Table(1, 3, nil)
			fixture.Fill(c.Dial(), 1, 3, 60, "v")
			c.Crash(2, func(dir string) {
				if err := damage(dir); err != nil {
					t.Fatal(err)
				}
			})
			c.Failed(bad)
			cl := c.Dial()
			for _, part := range []int32{0, 2} {
				testenv.Eventually(t, "neighbours serve", func() bool {
					return c.Node.Serves(proto.GPID{App: 1, Part: part})
				})
			}
			failures := 0
			for i := range 60 {
				key := fmt.Sprint("k", i)
				g, h := fixture.PartOf(1, 3, key)
				r := cl.Call(proto.CodeGet, g, h, fixture.KeyArgs(key, "s"))
				if g == bad {
					failures++
					if r.Code() != proto.ErrInvalidState {
						t.Fatalf("damaged replica answers %v", r.Code())
					}
				} else if v, ok := cl.Value(r); !ok || v != fmt.Sprint("v", i) {
					t.Fatalf("neighbour lost key %d: %q", i, v)
				}
			}
			if failures == 0 {
				t.Fatal("no key of the damaged replica was asked for")
			}
			c.Quiet()
		})
	}
}

func TestDamagedLogRecordFailsItsPartition(t *testing.T) {
	t.Parallel()
	// Only a log that syncs can tell a record that has rotted from one that was never written.
	c := nodetest.NewCluster(t, 1, func(o *shard.Options) { o.Log.Sync = mutlog.SyncGroup })
	c.Table(1, 3, nil)
	cl := c.Dial()
	fixture.Fill(cl, 1, 3, 60, "v")
	marker := "damage-me-0123456789"
	bad, _ := fixture.PartOf(1, 3, "marked")
	cl.Put(1, 3, "marked", "s", marker)
	fixture.Fill(cl, 1, 3, 60, "w")
	c.Crash(2, func(dir string) {
		files, err := filepath.Glob(filepath.Join(dir, "slog", "shard-*", "*"))
		if err != nil {
			t.Fatal(err)
		}
		hits := 0
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			if at := indexOf(b, marker); at >= 0 {
				b[at] ^= 1
				hits++
				if err := os.WriteFile(f, b, 0o644); err != nil {
					t.Fatal(err)
				}
			}
		}
		if hits != 1 {
			t.Fatalf("marker found in %d files", hits)
		}
	})
	c.Failed(bad)
	cl = c.Dial()
	for i := range int32(3) {
		if g := (proto.GPID{App: 1, Part: i}); g != bad {
			testenv.Eventually(t, "neighbours serve", func() bool {
				return c.Node.Serves(g)
			})
		}
	}
	for i := range 60 {
		key := fmt.Sprint("k", i)
		if g, _ := fixture.PartOf(1, 3, key); g != bad {
			if v, ok := cl.Get(1, 3, key, "s"); !ok || v != fmt.Sprint("w", i) {
				t.Fatalf("neighbour lost key %d: %q", i, v)
			}
		}
	}
	c.Quiet()
}

func indexOf(b []byte, s string) int {
	for i := 0; i+len(s) <= len(b); i++ {
		if string(b[i:i+len(s)]) == s {
			return i
		}
	}
	return -1
}

func TestMissingReplicaIsReportedAndNotServed(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2)
	c.Table(1, 2, nil)
	fixture.Fill(c.Dial(), 1, 2, 20, "v")
	gone := proto.GPID{App: 1, Part: 1}
	c.Crash(2, func(dir string) {
		if err := os.RemoveAll(filepath.Join(dir, datadir.ReplicasDir, gone.String()+".pegasus")); err != nil {
			t.Fatal(err)
		}
	})
	c.Failed(gone)
	cl := c.Dial()
	if r := cl.Call(proto.CodeGet, gone, 0, fixture.KeyArgs("k1", "s")); r.Code() != proto.ErrObjectNotFound {
		t.Errorf("missing replica answers %v", r.Code())
	}
	if _, err := os.Stat(filepath.Join(c.Dir, datadir.ReplicasDir, gone.String()+".pegasus")); err == nil {
		t.Error("an empty replica was made in place of the missing one")
	}
	c.Quiet()
}

// A clean stop under load loses no acknowledged write and no reply of what it carried out.
func TestStopUnderLoad(t *testing.T) {
	t.Parallel()
	for round := range 3 {
		c := nodetest.NewCluster(t, 2)
		c.Table(1, 4, nil)
		writers := make([]*writer, 4)
		var wg sync.WaitGroup
		for i := range writers {
			writers[i] = &writer{id: i, acked: map[string]int{}, sent: map[string]int{}}
		}
		startWriters(t, &wg, writers, c.Opts.Listen, 4)
		time.Sleep(time.Duration(20+60*round) * time.Millisecond) // the load, not a synchronisation
		c.Restart(2)
		wg.Wait()
		c.Served(1, 4)
		verifyAcked(t, c.Opts.Listen, 4, writers, "after a clean stop")
		c.Quiet()
	}
}

// Tables are created, filled, dropped and recalled while the node is stopped: nothing hangs, nothing is left open.
func TestStopWhileReplicasOpenAndClose(t *testing.T) {
	t.Parallel()
	for round := range testenv.Rounds(4) {
		c := nodetest.NewCluster(t, 2)
		c.Table(1, 4, nil)
		fixture.Fill(c.Dial(), 1, 4, 20, "v")
		c.Meta.Table(2, 8, nil)
		c.Meta.SetStatus(1, proto.AppDropped)
		c.Meta.SetStatus(1, proto.AppAvailable)
		time.Sleep(time.Duration(round*3) * time.Millisecond) // any moment will do
		c.Restart(2)
		c.Served(1, 4)
		fixture.CheckFill(c.Dial(), 1, 4, 20, "v")
	}
}

func TestStartRefuses(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1)
	second := nodetest.NodeOptions(t, c.Dir, 1, c.Meta.Addr())
	if n, err := shard.Start(second); err == nil {
		n.Stop(fixture.Within(t))
		t.Error("two nodes on one data directory")
	}
	taken := nodetest.NodeOptions(t, t.TempDir(), 2, c.Meta.Addr())
	taken.Listen = c.Opts.Listen
	if n, err := shard.Start(taken); err == nil {
		n.Stop(fixture.Within(t))
		t.Error("two nodes on one port")
	}
	for name, change := range map[string]func(*shard.Options){
		"shards": func(o *shard.Options) { o.Shards = 0 }, "data": func(o *shard.Options) { o.DataDirs = nil },
		"metas": func(o *shard.Options) { o.Metas = nil }, "address": func(o *shard.Options) { o.Listen = "nonsense" },
		"advertise": func(o *shard.Options) { o.Advertise = "[::1]" },
	} {
		o := nodetest.NodeOptions(t, t.TempDir(), 1, c.Meta.Addr())
		change(&o)
		if n, err := shard.Start(o); err == nil {
			n.Stop(fixture.Within(t))
			t.Errorf("%s: started", name)
		}
	}
}

// Clients that are there before all loops are: their requests wait until every shard can take its part.
func TestStartUnderConnections(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 3)
	c.Table(1, 6, nil)
	fixture.Fill(c.Dial(), 1, 6, 20, "v")
	for range 4 {
		c.Stop()
		stop := make(chan struct{})
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					cl, err := fixture.TryDial(c.Opts.Listen)
					if err != nil {
						continue
					}
					for i := range 12 {
						key := fmt.Sprint("k", i)
						g, h := fixture.PartOf(1, 6, key)
						cl.Add(proto.CodeGet, g, h, fixture.KeyArgs(key, "s"))
					}
					cl.Conn.Write(cl.Out)
					cl.Read()
					cl.Conn.Close()
				}
			})
		}
		// A client may hold the port for a moment, as its own end of a connection to nobody.
		var err error
		testenv.Eventually(t, "the node starts", func() bool {
			c.Node, err = shard.Start(c.Opts)
			return err == nil
		})
		n := c.Node
		t.Cleanup(func() {
			if c.Node == n {
				c.Stop()
			}
		})
		c.Served(1, 6)
		close(stop)
		wg.Wait()
		fixture.CheckFill(c.Dial(), 1, 6, 20, "v")
	}
	c.Quiet()
}
