package shard

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// status is the newest one of a node.
func status(m *fixture.FakeMeta, node proto.NodeID) (s proto.NodeStatusReport) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if all := m.Statuses[node]; len(all) > 0 {
		s = all[len(all)-1]
	}
	return s
}

func quickStatus(o *Options) { o.StatusInterval = 50 * time.Millisecond }

// Meta is told what every replica serves and takes on disk, of the disks, and of what is closed.
func TestStatus(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, quickStatus)
	c.Table(1, 2, nil)
	c.Table(2, 1, nil)
	cl := c.Dial()
	value := strings.Repeat("v", 1000)
	load := func(g proto.GPID) (l proto.ReplicaLoad) {
		s := status(c.Meta, c.Node.id)
		if i := slices.IndexFunc(s.Replicas, func(l proto.ReplicaLoad) bool { return l.GPID == g }); i >= 0 {
			l = s.Replicas[i]
		}
		return l
	}
	hot, _ := fixture.PartOf(1, 2, "hot")
	testenv.Eventually(t, "the load is told", func() bool {
		for range 50 {
			cl.Put(1, 2, "hot", "", value)
			cl.Get(1, 2, "hot", "")
		}
		l := load(hot)
		return l.ReadsPerSec > 0 && l.WritesPerSec > 0 && l.ReadBytesPerS >= 1000*l.ReadsPerSec && l.WriteBytesPerS >= 1000*l.WritesPerSec
	})
	if l := load(proto.GPID{App: 1, Part: 1 - hot.Part}); l.GPID.App != 1 || l.ReadsPerSec != 0 || l.DiskTag != "disk1" {
		t.Errorf("the idle replica: %+v", l)
	}
	onPartition(c.Node, hot, func(p *partition) error {
		_, err := p.Upkeep().Flush()
		return err
	})
	testenv.Eventually(t, "the size is told", func() bool { return load(hot).Bytes > 100 })
	s := status(c.Meta, c.Node.id)
	if len(s.Disks) != 1 || s.Disks[0].Dir != c.Dir || s.Disks[0].CapacityMB == 0 || s.Disks[0].Status != 0 || len(s.Closed) != 0 {
		t.Errorf("status %+v", s)
	}
	c.Meta.SetStatus(2, proto.AppDropped)
	testenv.Eventually(t, "the closed replica is told", func() bool {
		return slices.Equal(status(c.Meta, c.Node.id).Closed, []proto.GPID{{App: 2}})
	})
}

// aside lists the directories of replicas with a suffix.
func (c *cluster) aside(suffix string) (names []string) {
	all, err := disk.OS().List(filepath.Join(c.Dir, datadir.ReplicasDir))
	if err != nil {
		c.T.Fatal(err)
	}
	for _, n := range all {
		if strings.HasSuffix(n, suffix) {
			names = append(names, n)
		}
	}
	return names
}

// What meta has no use for is moved aside with the time, unless the replica knows better.
func TestDiscard(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, quickStatus)
	c.Table(1, 3, nil)
	g := proto.GPID{App: 1}
	ballot := fixture.Get(c.Meta, func() proto.Ballot { return c.Meta.Parts[g].Ballot })
	discard := func(g proto.GPID, b proto.Ballot) {
		c.Meta.Push(proto.PeerDiscard, &proto.Discard{GPID: g, Ballot: b})
	}
	discard(g, ballot+5) // it is a member, by its own knowledge
	c.put(1, 3)
	if names := c.aside(".gar"); len(names) > 0 || !onPartition(c.Node, g, func(p *partition) bool { return p != nil && p.mayRead(false) }) {
		t.Fatalf("a member was discarded: %q", names)
	}
	c.Meta.SetStatus(1, proto.AppDropped)
	testenv.Eventually(t, "the replicas are closed", func() bool { return len(status(c.Meta, c.Node.id).Closed) == 3 })
	discard(g, ballot-1) // decided on an older register
	discard(proto.GPID{App: 1, Part: 1}, ballot)
	discard(proto.GPID{App: 7}, ballot) // never heard of
	testenv.Eventually(t, "one is moved aside", func() bool { return len(c.aside(".gar")) == 1 && len(status(c.Meta, c.Node.id).Closed) == 2 })
	if names := c.aside(".gar"); !strings.HasPrefix(names[0], "1.1.pegasus.") {
		t.Errorf("moved aside: %q", names)
	}
	c.Meta.SetStatus(1, proto.AppAvailable) // recalled; what was thrown away is missing
	testenv.Eventually(t, "what is there serves again", func() bool {
		return onPartition(c.Node, g, func(p *partition) bool { return p != nil && p.mayRead(false) })
	})
	testenv.Eventually(t, "what is not is reported", func() bool { return c.Meta.Report(proto.GPID{App: 1, Part: 1}).Failure == "no data on this node" })
}

// A replica that is open and in no configuration is closed and moved aside.
func TestDiscardOpenReplica(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	g := proto.GPID{App: 1}
	ballot := fixture.Get(c.Meta, func() proto.Ballot { return c.Meta.Parts[g].Ballot })
	c.Meta.Push(proto.PeerAssign, &proto.Assignments{Partitions: []proto.PartitionConfig{{GPID: g, Ballot: ballot + 1, Primary: proto.NodeID{9}}}})
	testenv.Eventually(t, "it is no member", func() bool {
		return onPartition(c.Node, g, func(p *partition) bool { return p.assigned.Durable() == ballot+1 && !p.assigned.Named() })
	})
	c.Meta.Push(proto.PeerDiscard, &proto.Discard{GPID: g, Ballot: ballot + 1})
	testenv.Eventually(t, "it is moved aside", func() bool { return len(c.aside(".gar")) == 1 })
}

// put makes sure that every partition of a table serves.
func (c *cluster) put(id, partitions int32) {
	c.T.Helper()
	fixture.Fill(c.Dial(), id, partitions, 20, "v")
}

// The folder of the logs is told to metas where it is on a disk of its own: all replicas of the
// node need it.
func TestDiskOfTheLogs(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	for logs, want := range map[string][]string{data: {"disk1"}, "/dev/shm": {"disk1", "(log)"}} {
		n := &Node{disks: datadir.NewSet([]datadir.Spec{{Path: data}})}
		n.space = datadir.NewHealth(disk.OS(), 0, n.disks, logs, zap.NewNop())
		if n.logsApart = n.space.LogsApart(); logs != data && !n.logsApart {
			t.Skip("/dev/shm is no disk of its own here")
		}
		var told []string
		for _, d := range n.space.Report(n.logsApart) {
			told = append(told, d.Tag)
		}
		if !slices.Equal(told, want) {
			t.Errorf("logs in %s: told are %q, want %q", logs, told, want)
		}
	}
}
