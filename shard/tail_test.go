package shard

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
	"pegasus/shard/nodetest/fixture"
)

// seldomAnnounced keeps commit points for a while from members that no prepare tells of them.
func seldomAnnounced(o *Options) { o.Timing.Announce = 300 * time.Millisecond }

// kept tells whether a closed replica has left something that was not decided beside its store.
func (m *groupNode) kept() bool {
	at, ok := m.node.disks.Find(part0)
	if !ok {
		return false
	}
	_, err := os.Stat(at.Salvage())
	return err == nil
}

// status drops or recalls the table of part0 and waits until all nodes have followed.
func (g *group) status(s proto.AppStatus, nodes ...*groupNode) {
	g.t.Helper()
	g.meta.SetStatus(1, s)
	for _, m := range nodes {
		testenv.Eventually(g.t, fmt.Sprint("the replica is open: ", s == proto.AppAvailable), func() bool {
			return onPartition(m.node, part0, func(p *partition) bool {
				return (p != nil && p.life.Open()) == (s == proto.AppAvailable) && (p == nil || p.life.State() != driver.Closing)
			})
		})
	}
}

// A write that was acknowledged just before its table was dropped is there when the table is recalled, even when the primary is lost
// meanwhile and the secondaries never learned that it was decided. Also when the nodes are restarted in between, or twice closed.
func TestDropKeepsWhatIsNotDecided(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(g *group, rest []*groupNode){
		"only the primary is lost": func(*group, []*groupNode) {},
		"recalled and dropped again": func(g *group, rest []*groupNode) {
			g.status(proto.AppAvailable, rest...)
			g.status(proto.AppDropped, rest...)
		},
		"restarted": func(g *group, rest []*groupNode) {
			for _, m := range rest {
				m.stop()
				m.restart(2)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, []int{1, 1, 1}, seldomAnnounced, func(o *Options) {
				// The frozen meta would not replace a member that is lost to a stall.
				o.Timing.Beacon, o.Timing.Grace = 200*time.Millisecond, 5*time.Second
			})
			g.meta.GroupTable(1, 1, 3)
			g.full(1, 1, 3)
			c := g.client()
			primary := g.primary(part0)
			var rest []*groupNode
			for _, m := range g.nodes {
				if m != primary {
					rest = append(rest, m)
				}
			}
			g.meta.With(func() { g.meta.Group.Frozen = true })
			for try := 0; try == 0 || !rest[0].kept() || !rest[1].kept(); try++ { // the secondaries may have been told in time
				if try > 20 {
					t.Fatal("the secondaries always know what is decided: the test proves nothing")
				}
				if try > 0 {
					g.status(proto.AppAvailable, g.nodes...)
				}
				// A reopened primary commits its first write in a tick, which also announces it.
				for _, value := range []string{"earlier", "last"} {
					if err := c.put(1, 1, "k", value); err != nil {
						t.Fatal(err)
					}
				}
				g.status(proto.AppDropped, g.nodes...)
			}
			for _, m := range rest {
				var held bool
				onShard(m.node, 0, func(sh *Shard) { held = sh.log.Holds(part0) })
				if held {
					t.Error("the log holds a replica that is closed")
				}
			}
			primary.stop()
			meanwhile(g, rest)
			g.meta.SetStatus(1, proto.AppAvailable)
			g.meta.With(func() { g.meta.Group.Frozen = false })
			if v, err := c.get(1, 1, "k"); err != nil || v != "last" {
				t.Errorf("after the recall: %q, %v", v, err)
			}
			if err := c.put(1, 1, "k", "more"); err != nil {
				t.Error(err)
			}
			for _, m := range rest {
				file := onPartition(m.node, part0, func(p *partition) string { return p.dir.Salvage() })
				if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("what was kept stays on disk: %v", err)
				}
			}
		})
	}
}

// When the number of shards changes while two logs hold what a replica has not decided, which a crash in the middle of an earlier
// change leaves behind, everything is found and goes on.
func TestUndecidedInTwoLogs(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			c := newCluster(t, 2)
			c.Table(1, 3, nil)
			fixture.Fill(c.Dial(), 1, 3, 60, "v")
			c.Crash(shards, func(dir string) {
				// Every log is found twice: as the one of its shard, and as that of one that another run had.
				for _, shard := range []string{"0", "1"} {
					from := filepath.Join(dir, "slog", "shard-"+shard)
					if err := os.CopyFS(filepath.Join(dir, "slog", "shard-4"+shard), os.DirFS(from)); err != nil {
						t.Fatal(err)
					}
				}
			})
			c.Served(1, 3)
			cl := c.Dial()
			fixture.CheckFill(cl, 1, 3, 60, "v")
			fixture.Fill(cl, 1, 3, 60, "w")
			c.Restart(2)
			c.Served(1, 3)
			fixture.CheckFill(c.Dial(), 1, 3, 60, "w")
			if logs, err := os.ReadDir(filepath.Join(c.Dir, "slog")); err != nil || len(logs) != 2 {
				t.Errorf("logs left: %v, %v", logs, err)
			}
		})
	}
}

// While the log has no room, what is to be taken back waits, and the replica with it.
func TestTakeBackWaitsForRoom(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	c.put(1, 1)
	decree := onPartition(c.Node, only, func(p *partition) proto.Decree { return p.replica.Committed() })
	c.Meta.SetStatus(1, proto.AppDropped)
	testenv.Eventually(t, "the replica is closed", func() bool { return onPartition(c.Node, only, func(p *partition) bool { return p == nil }) })
	c.Meta.Close() // its next assignment would close the replica of the dropped table again
	dir, _ := c.Node.disks.Find(only)
	records := []mutlog.Record{{GPID: only, Ballot: 3, Decree: decree + 1, Committed: decree, Timestamp: 5}}
	if err := mutlog.SaveRecords(disk.OS(), dir.Salvage(), only, records); err != nil {
		t.Fatal(err)
	}
	other := proto.GPID{App: 99}
	onShard(c.Node, 0, func(sh *Shard) {
		junk := mutlog.Record{GPID: other, Ballot: 1, Payload: make([]byte, 256<<10)}
		for size := len(junk.Payload); size > 0; size /= 2 {
			junk.Payload = junk.Payload[:size]
			for junk.Decree++; sh.log.Append(&junk) == nil; junk.Decree++ {
			}
			junk.Decree--
		}
		p := newPartition(sh, only, dir)
		sh.partitions[only] = p
		found, err := recovery.Reopen(only, dir, sh.node.storeOptions(p))
		m := newOpened(p, found, err)
		if m.deliver(sh); p.life.State() != driver.Opening || !p.life.Busy() || len(sh.retries) != 1 {
			t.Errorf("opened without what was kept: %+v", p.life)
		}
		sh.log.Forget(other)
	})
	testenv.Eventually(t, "the replica is open with what was kept", func() bool {
		return onPartition(c.Node, only, func(p *partition) bool {
			return p != nil && p.life.Open() && p.replica.Prepared() == decree+1 && p.shard.log.Holds(only)
		})
	})
	if _, err := os.Stat(dir.Salvage()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file stays: %v", err)
	}
}

// What was kept beside a store stays there until the log has it durably.
func TestTailFileOutlivesTheWrite(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	p := newPartition(s.sh, part0, datadir.Replica{Path: t.TempDir()})
	if err := mutlog.SaveRecords(disk.OS(), p.dir.Salvage(), part0, []mutlog.Record{{GPID: part0, Ballot: 1, Decree: 1, Timestamp: 1}}); err != nil {
		t.Fatal(err)
	}
	s.turn(func() {
		p.life.Turn(driver.TakeBack)
		p.tasks.takeBack([]consensus.Mutation{{Ballot: 1, Decree: 1, Timestamp: 1}})
	})
	behind := make(chan struct{}) // whatever the turn has left to do in the background
	if err := s.node.background.Submit(func() { close(behind) }); err != nil {
		t.Fatal(err)
	}
	<-behind
	if _, err := os.Stat(p.dir.Salvage()); err != nil {
		t.Error("before the log has it:", err)
	}
	s.sync()
	next[onLoop](s)
	if _, err := os.Stat(p.dir.Salvage()); !errors.Is(err, fs.ErrNotExist) {
		t.Error("the file stays:", err)
	}
}

// A new replica is made when the log has forgotten the one before it, or a start would find the two
// together.
func TestNewReplicaWaitsForTheLog(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	s.node.shared, s.node.opening, s.node.disks = shared, s.node.background, datadir.NewSet([]datadir.Spec{{Path: t.TempDir()}})
	s.turn(func() {
		if err := s.sh.log.Append(&mutlog.Record{GPID: part0, Ballot: 1, Decree: 5}); err != nil {
			t.Error(err)
		}
	})
	s.sync()
	var p *partition
	s.turn(func() {
		s.sh.log.Forget(part0)
		p = s.sh.create(part0, &proto.AppInfo{Status: proto.AppAvailable, AppID: part0.App, PartitionCount: 1}, 1)
		if step := p.life.Step(); step != driver.Sync {
			t.Errorf("step %d while the log forgets", step)
		}
	})
	s.sync()
	m := next[*replicaOpened](s)
	s.turn(func() { m.deliver(s.sh) })
	if !p.life.Open() || m.restored.Committed != 0 {
		t.Errorf("not open and empty: %+v, %+v", p.life, m.restored)
	}
	s.do(func() { p.close() })
	s.finish()
}
