package shard

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

var part0 = fixture.Part0

func TestGroupFillsUnderLoad(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 2, 3})
	g.meta.GroupTable(1, 4, 3)
	l := g.load(1, 4, 4)
	g.full(1, 4, 3)
	l.more(g, 200)
	l.verify(g, 1, 4)
}

func TestGroupOutlivesEveryStop(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2, 2, 2})
	g.meta.GroupTable(1, 2, 3)
	g.full(1, 2, 3)
	l := g.load(1, 2, 3)
	for i, m := range g.nodes {
		l.more(g, 50)
		m.stop()
		l.more(g, 50)
		m.restart(i + 1)
		g.full(1, 2, 3)
	}
	l.verify(g, 1, 2)
}

// A primary that sleeps longer than its leases is replaced. Reads that wait in its sockets when it wakes up are not answered
// from what it had: by then its successor has written.
func TestSleepingPrimaryServesNothingStale(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 2, 1})
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	c := g.client()
	for round := range 3 {
		before, after := seqName(2*round), seqName(2*round+1)
		if err := c.put(1, 1, "k", before); err != nil {
			t.Fatal(err)
		}
		old := g.primary(part0)
		waiting := fixture.DialNode(t, old.opts.Listen)
		waiting.Call(proto.CodeGet, part0, 0, fixture.KeyArgs("k", "s")) // the connection is accepted, whatever the answer
		thaw := old.freeze()
		defer thaw()
		for range 50 {
			waiting.Add(proto.CodeGet, part0, 0, fixture.KeyArgs("k", "s"))
		}
		waiting.Flush()
		testenv.Eventually(t, "another one is primary", func() bool { return g.meta.Config(part0).Primary != old.id })
		if err := c.put(1, 1, "k", after); err != nil {
			t.Fatal(err)
		}
		thaw()
		for range 50 {
			r := waiting.Recv()
			if r.Code() != proto.ErrOK {
				continue
			}
			if v, _ := waiting.Value(r); v != after {
				t.Fatalf("the former primary says %q, %q was acknowledged", v, after)
			}
		}
		g.full(1, 1, 3)
		g.same(1, 1)
	}
}

// A secondary that sleeps is removed; it comes back as a learner and is fed from where it stands.
func TestSleepingSecondaryComesBack(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1})
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	l := g.load(1, 1, 2)
	for range 2 {
		m := g.secondary(part0)
		thaw := m.freeze()
		defer thaw()
		testenv.Eventually(t, "the sleeper is removed", func() bool { c := g.meta.Config(part0); return !holds(&c, m.id) })
		l.more(g, 50)
		thaw()
		g.full(1, 1, 3)
	}
	l.verify(g, 1, 1)
}

// stopTogether stops nodes so that none has the time to go on without the others.
func stopTogether(nodes ...*groupNode) {
	var all sync.WaitGroup
	for _, m := range nodes {
		all.Go(m.stop)
	}
	all.Wait()
	g, running := nodes[0].group, 0
	for _, m := range g.nodes {
		if m.node != nil {
			running++
		}
	}
	testenv.Eventually(g.t, "meta has taken the last words of those that were stopped", func() bool {
		return fixture.Get(g.meta, func() bool { return len(g.meta.Conns) <= running })
	})
}

func TestPrimaryThatRestartsTakesANewBallot(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1})
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	c := g.client()
	if err := c.put(1, 1, "k", "v"); err != nil {
		t.Fatal(err)
	}
	for together := false; !together; {
		first, second, before := g.primary(part0), g.secondary(part0), g.meta.Config(part0)
		stopTogether(first, second)
		// On a busy machine one may be gone for so long that the other has moved the ballot.
		together = g.meta.Config(part0).Ballot == before.Ballot
		first.restart(1)
		second.restart(1)
		g.full(1, 1, 2)
		if after := g.meta.Config(part0); after.Ballot <= before.Ballot {
			t.Errorf("ballot %d, and %d after the restart", before.Ballot, after.Ballot)
		}
	}
	if v, err := c.get(1, 1, "k"); err != nil || v != "v" {
		t.Errorf("%q, %v", v, err)
	}
	g.same(1, 1)
}

func TestHandOver(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2, 1, 3}, noFailover)
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	l := g.load(1, 1, 3)
	for range 3 {
		g.leadBy(g.secondary(part0))
		g.full(1, 1, 3)
		l.more(g, 20)
	}
	l.verify(g, 1, 1)
}

func TestTooFewMembers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1})
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	c := g.client()
	if err := c.put(1, 1, "k", "v"); err != nil {
		t.Fatal(err)
	}
	p := g.primary(part0)
	for _, m := range g.nodes {
		if m != p {
			m.stop()
		}
	}
	g.full(1, 1, 1)
	if v, err := c.get(1, 1, "k"); err != nil || v != "v" {
		t.Errorf("read alone: %q, %v", v, err)
	}
	r, err := c.once(p.opts.Listen, proto.CodePut, part0, 0, fixture.PutArgs("k", "s", "w"))
	if err != nil || r.Code() != proto.ErrNotEnoughMember {
		t.Errorf("write alone: %s, %v", r.Err, err)
	}
	for _, m := range g.nodes {
		if m != p {
			m.restart(1)
		}
	}
	g.full(1, 1, 3)
	if err := c.put(1, 1, "k", "w"); err != nil {
		t.Error(err)
	}
	g.same(1, 1)
}

// stat sums a counter over the shards of a node.
func (m *groupNode) stat(of func(*Stats) uint64) (sum uint64) {
	for i := range m.node.shards {
		onShard(m.node, i, func(sh *Shard) { sum += of(&sh.stats) })
	}
	return sum
}

func logReads(s *Stats) uint64    { return s.LogReads }
func checkpoints(s *Stats) uint64 { return s.Checkpoints }
func installs(s *Stats) uint64    { return s.Installs }

// add starts one more node.
func (g *group) add(shards int) *groupNode {
	g.t.Helper()
	m := &groupNode{group: g, dir: g.t.TempDir()}
	m.opts = g.nodes[0].opts
	fresh := NodeOptions(g.t, m.dir, shards, g.meta.Addr())
	m.opts.Listen, m.opts.ShardPort, m.opts.Shards, m.opts.DataDirs = fresh.Listen, fresh.ShardPort, shards, fresh.DataDirs
	g.nodes = append(g.nodes, m)
	m.start()
	g.t.Cleanup(m.stop)
	return m
}

func TestLearnsFromTheLog(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2}, noFailover)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 1)
	c := g.client()
	for i := range 500 {
		if err := c.put(1, 1, fmt.Sprint("k", i%100), fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	learner := g.add(3)
	g.full(1, 1, 2)
	if g.nodes[0].stat(logReads) == 0 || learner.stat(installs) > 0 {
		t.Errorf("%d log reads, %d checkpoints installed", g.nodes[0].stat(logReads), learner.stat(installs))
	}
	g.same(1, 1)
}

// smallLog makes the log forget quickly what the stores have flushed.
func smallLog(o *Options) {
	o.Log = mutlog.Options{Sync: mutlog.SyncOS, SegmentSize: 512 << 10, TotalSize: 4 << 20, MaxPending: 192 << 10, MaxRecord: 128 << 10, MaxPartitions: 64}
	o.Limits.MaxMutation, o.Limits.MaxWrite = 64<<10, 32<<10
}

// outgrow writes more than the log keeps, flushes, and waits until the log has forgotten the first decree.
func (g *group) outgrow(bytes int) {
	g.t.Helper()
	c := g.client()
	value := strings.Repeat("0123456789abcdef", 1<<10)
	for n := 0; n < bytes; n += len(value) {
		if err := c.put(1, 1, fmt.Sprint("k", n/len(value)%200), value+fmt.Sprint(n)); err != nil {
			g.t.Fatal(err)
		}
	}
	p := g.primary(part0)
	testenv.Eventually(g.t, "the log has forgotten the beginning", func() bool {
		return onPartition(p.node, part0, func(p *partition) bool {
			d, err := p.Upkeep().Flush()
			if err != nil {
				g.t.Error(err)
			}
			p.noteFlushed(d)
			r, err := p.shard.log.Read(part0, 1, 1)
			if err == nil {
				r.Close()
			}
			return err != nil
		})
	})
}

// Nobody writes while the checkpoint is installed: nothing but the installation itself moves the log of the learner.
func TestLearnsFromACheckpoint(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2}, smallLog)
	g.meta.GroupTable(1, 1, 3)
	g.meta.With(func() { g.meta.Group.Settings[1] = proto.TableSettings{AppID: 1, MinReplicas: 1} })
	g.full(1, 1, 1)
	g.outgrow(2 << 20)
	learner := g.add(1)
	g.full(1, 1, 2)
	if g.nodes[0].stat(checkpoints) == 0 || learner.stat(installs) != 1 {
		t.Errorf("%d checkpoints made, %d installed", g.nodes[0].stat(checkpoints), learner.stat(installs))
	}
	g.same(1, 1)

	// A third one learns while clients write, and the second one leads later.
	l := g.load(1, 1, 2)
	third := g.add(2)
	g.full(1, 1, 3)
	if third.stat(installs) == 0 {
		t.Error("the third one installed no checkpoint")
	}
	g.nodes[0].stop()
	l.more(g, 100)
	g.nodes[0].restart(1)
	g.full(1, 1, 3)
	l.verify(g, 1, 1)
	for _, m := range g.nodes {
		m.nothingLeft()
	}
}

// nothingLeft looks that learning has left neither files nor pins behind.
func (m *groupNode) nothingLeft() {
	m.group.t.Helper()
	testenv.Eventually(m.group.t, "nothing is left of learning", func() bool {
		for _, dir := range []string{"checkpoints", "learn", "replaced"} {
			left, err := filepath.Glob(filepath.Join(m.dir, datadir.ReplicasDir, "*", dir, "*"))
			if err != nil || len(left) > 0 {
				return false
			}
		}
		pins := 0
		for i := range m.node.shards {
			onShard(m.node, i, func(sh *Shard) { pins += sh.log.Stats().Pins })
		}
		return pins == 0
	})
}

// A replica that fails is replaced: its node is asked to learn again and puts what has failed aside, with the reason.
func TestFailedReplicasLearnAgain(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{2, 2, 2}, noFailover)
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	l := g.load(1, 1, 2)
	for _, who := range []func(proto.GPID) *groupNode{g.secondary, g.primary} {
		m := who(part0)
		l.more(g, 20)
		onPartition(m.node, part0, func(p *partition) any { p.quarantine("a test"); return nil })
		testenv.Eventually(t, "it is not primary", func() bool { return g.meta.Config(part0).Primary != m.id })
		testenv.Eventually(t, "it is well", func() bool {
			return onPartition(m.node, part0, func(p *partition) bool { return p != nil && p.life.Open() })
		})
		g.full(1, 1, 3)
		reasons, err := filepath.Glob(filepath.Join(m.dir, datadir.ReplicasDir, "*.err", "reason.txt"))
		if err != nil || len(reasons) != 1 {
			t.Fatalf("aside: %v, %v", reasons, err)
		}
		if b, err := os.ReadFile(reasons[0]); err != nil || !bytes.Contains(b, []byte("a test")) {
			t.Errorf("reason %q, %v", b, err)
		}
	}
	l.verify(g, 1, 1)
}

// A failed replica may have acknowledged writes under its ballot, so that its primary asks for its
// promotion: it gives its place up for a new one, which has nothing, under a newer ballot only.
func TestFailedReplicaWaitsForANewBallot(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, patientTiming)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	from := g.primary(part0).id
	if err := onPartition(g.secondary(part0).node, part0, func(p *partition) error {
		b := p.replica.Ballot()
		p.step(&consensus.Event{Kind: consensus.EventLogFailed}) // from now on it is inactive
		p.quarantine("a test")
		counted := func(b proto.Ballot) bool { return p.assigned.Counted(p.replica, b) }
		if counted(b+1) || !counted(b) {
			return fmt.Errorf("counted on under %d: %v, under the next: %v", b, counted(b), counted(b+1))
		}
		p.shard.handleMessage(from, &proto.ReplMessage{Type: proto.ReplLearnInvite, GPID: part0, Ballot: b})
		if p.life.Doing() == driver.SetAside {
			return fmt.Errorf("failed under %d, and set aside for an invitation under the same", b)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	g.full(1, 1, 2)
}

// A node whose replicas are gone, but that the register names, as secondary or as primary, learns them again.
func TestLostDataLearnsAgain(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1})
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	c := g.client()
	for i, who := range []func(proto.GPID) *groupNode{g.secondary, g.primary} {
		if err := c.put(1, 1, "k", seqName(i)); err != nil {
			t.Fatal(err)
		}
		var lost, other *groupNode
		for stopped := false; !stopped; {
			lost, other = who(part0), g.nodes[0]
			if other == lost {
				other = g.nodes[1]
			}
			g.same(1, 1)
			stopTogether(other, lost)
			// On a busy machine one may be gone for so long that the other has removed it, and is
			// the only member then.
			if stopped = len(g.meta.Config(part0).Secondaries) == 1; !stopped {
				lost.restart(1)
				other.restart(1)
				g.full(1, 1, 2)
			}
		}
		for _, dir := range []string{datadir.ReplicasDir, "slog"} {
			if err := os.RemoveAll(filepath.Join(lost.dir, dir)); err != nil {
				t.Fatal(err)
			}
		}
		lost.restart(1)
		other.restart(1)
		g.full(1, 1, 2)
		if v, err := c.get(1, 1, "k"); err != nil || v != seqName(i) {
			t.Fatalf("round %d: %q, %v", i, v, err)
		}
		g.same(1, 1)
	}
}

// A secondary answers the reads whose clients allow it, and no others.
func TestBackupReads(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1})
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	for _, m := range g.nodes {
		for _, backup := range []bool{false, true} {
			testenv.Eventually(t, fmt.Sprintf("a read of node %v, backup %v, is allowed or refused as it should be", m.id, backup), func() bool {
				v := onPartition(m.node, part0, func(p *partition) throttleVerdict {
					return p.admitRead(&proto.Request{GPID: part0, Code: proto.CodeGet, Backup: backup}, false)
				})
				return (v.Err == proto.ErrOK) == (backup || m == g.primary(part0)) // a lease may lapse for a moment
			})
		}
	}
}

// slowCopies makes a copy of a few megabytes take for ever.
const slowCopies = 4 << 10

// learningSlowly returns a group whose second node is in the middle of a copy, or waits for the first one to offer it.
func learningSlowly(t *testing.T, offered bool) (g *group, learner *groupNode) {
	g = newGroup(t, []int{1}, noFailover, smallLog, func(o *Options) {
		o.Store.Compression = "none"
		if !offered {
			o.TransferRate = slowCopies
		}
	})
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 1)
	g.outgrow(4 << 20)
	g.nodes[0].opts.TransferRate = slowCopies // the learner's
	learner = g.add(1)
	testenv.Eventually(t, "a checkpoint is being copied", func() bool {
		if !offered {
			return onPartition(g.nodes[0].node, part0, func(p *partition) bool { return p.learners.Holds(learner.id) })
		}
		return onPartition(learner.node, part0, func(p *partition) bool { return p != nil && p.install.fetcher.Fetching() })
	})
	return g, learner
}

func TestStopWhileLearning(t *testing.T) {
	t.Parallel()
	for _, offered := range []bool{false, true} {
		t.Run(fmt.Sprint("offered=", offered), func(t *testing.T) { stopWhileLearning(t, offered) })
	}
}

func stopWhileLearning(t *testing.T, offered bool) {
	g, learner := learningSlowly(t, offered)
	for _, m := range []*groupNode{learner, g.nodes[0]} {
		n := m.node
		m.node = nil
		if err := n.Stop(fixture.Within(t)); err != nil {
			t.Errorf("stop: %v", err)
		}
	}
}

func TestDropWhileLearning(t *testing.T) {
	t.Parallel()
	g, learner := learningSlowly(t, true)
	g.meta.SetStatus(1, proto.AppDropped)
	for _, m := range []*groupNode{learner, g.nodes[0]} {
		testenv.Eventually(t, "the replica is closed", func() bool {
			return onPartition(m.node, part0, func(p *partition) bool { return p == nil })
		})
	}
	g.meta.SetStatus(1, proto.AppAvailable)
	g.full(1, 1, 1)
}

// Members that stop together do not wait for each other: a write that needs both ends with an unknown outcome.
func TestStopsTogetherUnderLoad(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1}, noFailover)
	g.meta.GroupTable(1, 4, 3)
	g.full(1, 4, 3)
	cl := fixture.DialNode(t, g.primary(part0).opts.Listen)
	for i := range 200 {
		cl.Add(proto.CodePut, part0, 0, fixture.PutArgs(fmt.Sprint(i), "s", "v"))
	}
	var thaws []func()
	for _, m := range g.nodes {
		if m != g.primary(part0) {
			thaws = append(thaws, m.freeze())
		}
	}
	cl.Flush()
	testenv.Eventually(t, "writes are in flight", func() bool {
		return onPartition(g.primary(part0).node, part0, func(p *partition) bool { return p.writes.Len() > 0 })
	})
	g.primary(part0).stop()
	for _, thaw := range thaws {
		thaw()
	}
}

// A secondary whose log has no room takes no mutation, and fails nothing: it is slow, until there is room.
func TestFullLogOfASecondary(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, noFailover, smallLog)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	m := g.secondary(part0)
	// Another partition of the same shard fills what may be pending, behind a write that is held back in the lane.
	release := make(chan struct{})
	rec := mutlog.Record{GPID: proto.GPID{App: 99}, Ballot: 1}
	add := func(p *partition, size int) bool {
		rec.Payload = make([]byte, size)
		if p.shard.log.Check(rec.GPID, size) != nil {
			return false
		}
		rec.Decree++
		if err := p.shard.log.Append(&rec); err != nil {
			t.Error(err)
		}
		return true
	}
	onPartition(m.node, part0, func(p *partition) bool {
		started := make(chan struct{})
		if err := p.shard.log.Lane().Submit(func() { close(started); <-release }); err != nil {
			t.Error(err)
		}
		<-started
		return add(p, 1)
	})
	onPartition(m.node, part0, func(p *partition) any {
		if !p.shard.log.Busy() {
			t.Error("no write is in flight")
		}
		for _, size := range []int{60 << 10, 1 << 10} {
			for add(p, size) {
			}
		}
		return nil
	})
	refused := func() bool { return m.stat(func(s *Stats) uint64 { return s.LogRefusals }) > 0 }
	go func() {
		defer close(release)
		for end := time.Now().Add(patience); !refused() && time.Now().Before(end); time.Sleep(time.Millisecond) {
		}
	}()
	c := g.client()
	for i := range 20 {
		if err := c.put(1, 1, fmt.Sprint(i), strings.Repeat("v", 20<<10)); err != nil {
			t.Fatal(err)
		}
	}
	g.same(1, 1)
	onPartition(m.node, part0, func(p *partition) any {
		if !p.life.Open() || p.replica.Role() != consensus.Secondary || p.shard.stats.LogRefusals == 0 {
			t.Errorf("%s, %d mutations refused", describe(p), p.shard.stats.LogRefusals)
		}
		p.shard.log.Forget(proto.GPID{App: 99})
		return nil
	})
}
