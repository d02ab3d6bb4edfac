package shard

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
)

// crashBefore has the node crash and start again, after prepare has worked on its directories. The
// first is dir, and the others are in opts.
func (c *cluster) crashBefore(shards int, prepare func()) {
	c.t.Helper()
	c.quiet()
	dirs := map[string]string{}
	for _, d := range c.opts.DataDirs {
		dirs[d.Path] = copyDir(c.t, d.Path)
	}
	if logs := c.opts.LogDir; logs != "" && dirs[logs] == "" {
		dirs[logs] = copyDir(c.t, logs)
	}
	c.stop()
	for dir, image := range dirs {
		if err := errors.Join(os.RemoveAll(dir), os.Rename(image, dir)); err != nil {
			c.t.Fatal(err)
		}
	}
	c.moved(shards)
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
			c := newCluster(t, 2, twoDisks(t))
			c.table(1, 4, nil)
			fill(c.dial(), 1, 4, 40, "v")
			var mount func()
			c.crashBefore(tc.shards, func() { mount = unmount(t, c.opts.DataDirs[1].Path) })
			c.start()
			served := 0
			for i := range int32(4) {
				g := proto.GPID{App: 1, Part: i}
				if c.node.Holds(g) {
					served++
					continue
				}
				testenv.Eventually(t, "meta is told of the disk", func() bool { return strings.Contains(c.meta.report(g).Failure, c.opts.DataDirs[1].Path) })
			}
			if served != 2 {
				t.Errorf("%d replicas on the disk that is left", served)
			}
			if tc.running {
				mount()
			} else {
				c.stop()
				mount()
				c.moved(tc.then)
				c.start()
			}
			c.served(1, 4)
			checkFill(c.dial(), 1, 4, 40, "v")
			c.quiet()
		})
	}
}

// The log records of lost replicas neither block other replicas' writes nor get lost.
func TestLostReplicasLeaveTheLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, twoDisks(t), func(o *Options) {
		o.Log.SegmentSize, o.Log.TotalSize, o.Log.MaxPending, o.Log.MaxRecord = 256<<10, 2<<20, 128<<10, 64<<10
	})
	c.table(1, 4, nil)
	cl, value := c.dial(), strings.Repeat("x", 20<<10)
	fill(cl, 1, 4, 40, value) // nearly half of the log, without a flush
	var mount func()
	c.crashBefore(1, func() { mount = unmount(t, c.opts.DataDirs[1].Path) })
	c.start()
	standIns := func() int {
		names, err := filepath.Glob(filepath.Join(c.opts.DataDirs[0].Path, datadir.ReplicasDir, "*.away", datadir.SalvageFile))
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	here := proto.GPID{App: 1}
	for !c.node.Holds(here) {
		here.Part++
	}
	testenv.Eventually(t, here.String()+" is served", func() bool { // those before it may be on the disk that is lost
		return c.node.Serves(here)
	})
	key := "a"
	for g, _ := partOf(1, 4, key); g != here; g, _ = partOf(1, 4, key) {
		key += "a"
	}
	cl = c.dial()
	_, hash := partOf(1, 4, key)
	for written := 0; written < 2*int(c.opts.Log.TotalSize); written += len(value) {
		testenv.Eventually(t, "the log has room", func() bool {
			r := cl.call(proto.CodePut, here, hash, putArgs(key, "", value))
			return r.Code() == proto.ErrOK
		})
	}
	if standIns() == 0 {
		t.Error("twice as much was written as the log may have, and it still has the lost replicas")
	}
	mount()
	c.served(1, 4)
	checkFill(c.dial(), 1, 4, 40, value)
	if n := standIns(); n != 0 {
		t.Errorf("%d stand-ins are left", n)
	}
}

// A server without its logs knows of no replica whether it is whole, so it does not start, and
// takes nothing for new. Once the logs are there nothing is missing.
func TestMissingLogs(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	c := newCluster(t, 2, func(o *Options) { o.LogDir = logs })
	c.table(1, 4, nil)
	fill(c.dial(), 1, 4, 40, "v")
	var mount func()
	c.crashBefore(2, func() { mount = unmount(t, logs) })
	if n, err := Start(c.opts); !errors.Is(err, datadir.ErrLogsAway) || !strings.Contains(err.Error(), logs) {
		t.Fatalf("started: %v, %v", n != nil, err)
	}
	mount()
	c.start()
	c.served(1, 4)
	checkFill(c.dial(), 1, 4, 40, "v")
}

// When log.dir is changed after a crash the logs are found where they were, and then deleted there.
func TestLogsElsewhere(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, twoDisks(t))
	c.table(1, 4, nil)
	fill(c.dial(), 1, 4, 40, "v")
	c.crashBefore(2, func() { c.opts.LogDir = t.TempDir() })
	c.start()
	c.served(1, 4)
	checkFill(c.dial(), 1, 4, 40, "v")
	former := filepath.Join(c.opts.DataDirs[0].Path, datadir.LogsDir)
	if names, err := disk.OS().List(former); err != nil || len(names) > 0 {
		t.Errorf("%s has %q, %v", former, names, err)
	}
}
