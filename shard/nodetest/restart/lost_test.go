package restart

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// crashBefore has the node crash and start again, after prepare has worked on its directories. The
// first is dir, and the others are in opts.
func crashBefore(c *nodetest.Cluster, shards int, prepare func()) {
	c.T.Helper()
	c.Quiet()
	dirs := map[string]string{}
	for _, d := range c.Opts.DataDirs {
		dirs[d.Path] = fixture.CopyDir(c.T, d.Path)
	}
	if logs := c.Opts.LogDir; logs != "" && dirs[logs] == "" {
		dirs[logs] = fixture.CopyDir(c.T, logs)
	}
	c.Stop()
	for dir, image := range dirs {
		if err := errors.Join(os.RemoveAll(dir), os.Rename(image, dir)); err != nil {
			c.T.Fatal(err)
		}
	}
	c.Move(shards)
	prepare()
}

// unmount takes a directory away and leaves an empty one, as a disk does that is not mounted; mount
// brings it back.
func unmount(t *testing.T, dir string) (mount func()) {
	t.Helper()
	away := dir + ".away"
	if err := errors.Join(os.Rename(dir, away), os.Mkdir(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := errors.Join(os.Remove(dir), os.Rename(away, dir)); err != nil { // it is empty still
			t.Fatal(err)
		}
	}
}

// A disk that is not mounted at the first start after a crash costs no acknowledged write, whether
// it comes back while the server runs or before its next start, and whatever the number of shards
// is.
func TestMissingDiskCostsNothing(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		shards, then int
		running      bool
	}{
		"back while it runs":            {shards: 2, running: true},
		"back at the next start":        {shards: 2, then: 2},
		"with other shards":             {shards: 1, then: 2},
		"with other shards, one by one": {shards: 3, then: 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := nodetest.NewCluster(t, 2, nodetest.TwoDisks(t))
			c.Table(1, 4, nil)
			fixture.Fill(c.Dial(), 1, 4, 40, "v")
			var mount func()
			crashBefore(c, tc.shards, func() { mount = unmount(t, c.Opts.DataDirs[1].Path) })
			c.Start()
			served := 0
			for i := range int32(4) {
				g := proto.GPID{App: 1, Part: i}
				if c.Node.Holds(g) {
					served++
					continue
				}
				testenv.Eventually(t, "meta is told of the disk", func() bool { return strings.Contains(c.Meta.Report(g).Failure, c.Opts.DataDirs[1].Path) })
			}
			if served != 2 {
				t.Errorf("%d replicas on the disk that is left", served)
			}
			if tc.running {
				mount()
			} else {
				c.Stop()
				mount()
				c.Move(tc.then)
				c.Start()
			}
			c.Served(1, 4)
			fixture.CheckFill(c.Dial(), 1, 4, 40, "v")
			c.Quiet()
		})
	}
}

// The log records of lost replicas neither block other replicas' writes nor get lost.
func TestLostReplicasLeaveTheLog(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1, nodetest.TwoDisks(t), func(o *shard.Options) {
		o.Log.SegmentSize, o.Log.TotalSize, o.Log.MaxPending, o.Log.MaxRecord = 256<<10, 2<<20, 128<<10, 64<<10
	})
	c.Table(1, 4, nil)
	cl, value := c.Dial(), strings.Repeat("x", 20<<10)
	fixture.Fill(cl, 1, 4, 40, value) // nearly half of the log, without a flush
	var mount func()
	crashBefore(c, 1, func() { mount = unmount(t, c.Opts.DataDirs[1].Path) })
	c.Start()
	standIns := func() int {
		names, err := filepath.Glob(filepath.Join(c.Opts.DataDirs[0].Path, datadir.ReplicasDir, "*.away", datadir.SalvageFile))
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	here := proto.GPID{App: 1}
	for !c.Node.Holds(here) {
		here.Part++
	}
	testenv.Eventually(t, here.String()+" is served", func() bool { // those before it may be on the disk that is lost
		return c.Node.Serves(here)
	})
	key := "a"
	for g, _ := fixture.PartOf(1, 4, key); g != here; g, _ = fixture.PartOf(1, 4, key) {
		key += "a"
	}
	cl = c.Dial()
	_, hash := fixture.PartOf(1, 4, key)
	for written := 0; written < 2*int(c.Opts.Log.TotalSize); written += len(value) {
		testenv.Eventually(t, "the log has room", func() bool {
			r := cl.Call(proto.CodePut, here, hash, fixture.PutArgs(key, "", value))
			return r.Code() == proto.ErrOK
		})
	}
	if standIns() == 0 {
		t.Error("twice as much was written as the log may have, and it still has the lost replicas")
	}
	mount()
	c.Served(1, 4)
	fixture.CheckFill(c.Dial(), 1, 4, 40, value)
	if n := standIns(); n != 0 {
		t.Errorf("%d stand-ins are left", n)
	}
}

// A server without its logs knows of no replica whether it is whole, so it does not start, and
// takes nothing for new. Once the logs are there nothing is missing.
func TestMissingLogs(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	c := nodetest.NewCluster(t, 2, func(o *shard.Options) { o.LogDir = logs })
	c.Table(1, 4, nil)
	fixture.Fill(c.Dial(), 1, 4, 40, "v")
	var mount func()
	crashBefore(c, 2, func() { mount = unmount(t, logs) })
	if n, err := shard.Start(c.Opts); !errors.Is(err, datadir.ErrLogsAway) || !strings.Contains(err.Error(), logs) {
		t.Fatalf("started: %v, %v", n != nil, err)
	}
	mount()
	c.Start()
	c.Served(1, 4)
	fixture.CheckFill(c.Dial(), 1, 4, 40, "v")
}

// When log.dir is changed after a crash the logs are found where they were, and then deleted there.
func TestLogsElsewhere(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, nodetest.TwoDisks(t))
	c.Table(1, 4, nil)
	fixture.Fill(c.Dial(), 1, 4, 40, "v")
	crashBefore(c, 2, func() { c.Opts.LogDir = t.TempDir() })
	c.Start()
	c.Served(1, 4)
	fixture.CheckFill(c.Dial(), 1, 4, 40, "v")
	former := filepath.Join(c.Opts.DataDirs[0].Path, datadir.LogsDir)
	if names, err := disk.OS().List(former); err != nil || len(names) > 0 {
		t.Errorf("%s has %q, %v", former, names, err)
	}
}
