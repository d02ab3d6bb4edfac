package shard

import (
	"errors"
	"os"
	"strings"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// A disk that fails its probe is given up: its replicas fail, those of the other disk serve, meta is told at once, and new
// replicas go elsewhere.
func TestBrokenDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, TwoDisks(t))
	c.Table(1, 8, nil)
	onTwo := func() (n int) {
		for i := range int32(8) {
			if onPartition(c.Node, proto.GPID{App: 1, Part: i}, func(p *partition) string { return p.dir.Tag }) == "two" {
				n++
			}
		}
		return n
	}
	if n := onTwo(); n != 4 {
		t.Fatalf("%d of 8 replicas on the second disk", n)
	}
	cause := errors.New("a scratch")
	root := c.Node.disks.ByTag("two")
	c.Node.space.Fail(root, cause)
	for i := range int32(8) {
		g := proto.GPID{App: 1, Part: i}
		switch onPartition(c.Node, g, func(p *partition) string { return p.dir.Tag }) {
		case "two":
			testenv.Eventually(t, "the replica is reported", func() bool { return strings.Contains(c.Meta.Report(g).Failure, "a scratch") })
		default:
			if !onPartition(c.Node, g, func(p *partition) bool { return p.mayRead(false) }) {
				t.Errorf("%v on the other disk does not serve", g)
			}
		}
	}
	testenv.Eventually(t, "meta is told of the disk", func() bool {
		s := status(c.Meta, c.Node.id)
		return len(s.Disks) == 2 && s.Disks[0].Status == 0 && s.Disks[1].Status == 2 && s.Disks[1].Tag == "two"
	})
	c.Table(2, 4, nil)
	for i := range int32(4) {
		if tag := onPartition(c.Node, proto.GPID{App: 2, Part: i}, func(p *partition) string { return p.dir.Tag }); tag != "one" {
			t.Errorf("a new replica on %s", tag)
		}
	}
}

// A node starts without a directory that cannot be used, and is the same node; the replicas there come back with it.
func TestStartWithoutADisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, TwoDisks(t))
	c.Table(1, 4, nil)
	fixture.Fill(c.Dial(), 1, 4, 40, "v")
	id := c.Node.id
	dirs := c.Opts.DataDirs
	c.Stop()
	away := dirs[1].Path + ".away"
	rename := func(from, to string) {
		t.Helper()
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	rename(dirs[1].Path, away)
	if err := os.WriteFile(dirs[1].Path, nil, 0o644); err != nil { // where a directory cannot be made
		t.Fatal(err)
	}
	again := func() {
		fresh := NodeOptions(t, c.Dir, 2, c.Opts.Metas...)
		c.Opts.Listen, c.Opts.ShardPort = fresh.Listen, fresh.ShardPort
		c.Start()
	}
	again()
	if c.Node.id != id || c.Node.disks.All()[1].Status() != datadir.Failed {
		t.Errorf("node %v was %v, disk %v", c.Node.id, id, c.Node.disks.All()[1].Status())
	}
	served := 0
	for i := range int32(4) {
		if onPartition(c.Node, proto.GPID{App: 1, Part: i}, func(p *partition) bool { return p != nil }) {
			served++
		}
	}
	if served != 2 {
		t.Errorf("%d replicas on the disk that is left", served)
	}
	c.Stop()
	if err := os.Remove(dirs[1].Path); err != nil {
		t.Fatal(err)
	}
	rename(away, dirs[1].Path)
	again()
	c.Served(1, 4)
	fixture.CheckFill(c.Dial(), 1, 4, 40, "v")
	c.Stop()

	// Directories of two nodes are no node.
	stranger := t.TempDir()
	if err := datadir.WriteIdentity(stranger, proto.NodeID{9}); err != nil {
		t.Fatal(err)
	}
	o := NodeOptions(t, c.Dir, 2, c.Opts.Metas...)
	o.DataDirs = append(o.DataDirs, datadir.Spec{Path: stranger})
	if n, err := Start(o); err == nil || !strings.Contains(err.Error(), "is of node") {
		t.Errorf("started: %v, %v", n, err)
	}
}
