package shard

import (
	"fmt"
	"runtime"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/engine/rocks"
	"pegasus/netcore/lane"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/request/secondaryread"
)

// Version and Commit are what the node calls itself in /version and in the remote command version. The build sets them.
var (
	Version = "dev"
	Commit  = "unknown"
)

// Stats are the sums over all shards, at most a second old. It may be called from any goroutine.
func (n *Node) Stats() Stats {
	var sum Stats
	for _, sh := range n.shards {
		if s := sh.published.Load(); s != nil {
			sum.Add(s)
		}
	}
	return sum
}

// publication asks a shard to publish its counters.
type publication struct{ done chan<- struct{} } // has room for it

func (m *publication) deliver(sh *Shard) {
	sh.publish()
	m.drop()
}

func (m *publication) drop() { m.done <- struct{}{} }

// countersPatience bounds how long Counters waits for loops that are busy.
const countersPatience = time.Second

// Counters are the numbers of Stats by name, for the debug port: as they are now, because a measurement takes their differences, or a
// second old if a loop does not answer for countersPatience. It may be called from any goroutine.
func (n *Node) Counters() map[string]uint64 {
	done := make(chan struct{}, len(n.shards))
	for _, sh := range n.shards {
		sh.deliverLater(&publication{done: done})
	}
	timer := time.NewTimer(countersPatience)
	defer timer.Stop()
wait:
	for range n.shards {
		select {
		case <-done:
		case <-timer.C:
			break wait
		}
	}
	s := n.Stats()
	var connections uint64 // open now, so not a counter
	for _, sh := range n.shards {
		connections += uint64(sh.loop.Snapshot().Sessions)
	}
	return s.ByName(connections)
}

// build says what this program is made of.
func build() string {
	return fmt.Sprintf("Pegasus Server %s (%s, rocksdb %s)", Version, runtime.Version(), rocks.BuildProfile())
}

// Stats count a shard's work since it started. They are plain fields of the loop; a copy is
// published once a second, see Node.Stats.
type Stats = monitor.Stats

func (n *Node) newCollector() *monitor.Collector {
	s := monitor.Server{
		Version: Version, Commit: Commit, Started: n.started, Shared: n.shared, Disks: n.disks, Health: n.space, Logger: n.logger,
		Lanes: []*lane.Lane{n.background, n.recording, n.learning, n.fetching, n.dialer, n.evaluating}, Logins: n.logins(), Unknown: n.opts.Login.UnauthenticatedPeers,
		Memory: n.opts.Limits.memory, ProblemsChanged: n.statusChanged, Stalls: n.stalls,
	}
	for _, sh := range n.shards {
		m := newSnapshotAsked()
		s.Shards = append(s.Shards, monitor.Shard{Loop: sh.loop, Ask: func(to *monitor.Snapshot) error {
			m.to = to // there is one under way at a time
			return sh.loop.PostMust(m)
		}})
		short, long := sh.reads.Lanes()
		heavy, restricted := sh.reads.HeavyLanes()
		s.Lanes = append(s.Lanes, short, long, heavy, restricted, sh.log.Lane())
	}
	c := monitor.New(s)
	n.problems.Watch(c.Pressure.Problems)
	return c
}

// watchStalls starts to record the stalls of the loops.
func (n *Node) watchStalls() {
	var loops []loopstall.Loop
	for _, sh := range n.shards {
		loops = append(loops, sh.lag)
	}
	n.problems.Watch(n.stalls.Problems)
	n.watching.Go(func() { n.stalls.Run(n.life, loops, n.statusChanged) })
}

// snapshotAsked asks a shard to fill in a snapshot. It is reused, with its memory.
type snapshotAsked struct {
	to   *monitor.Snapshot
	list []*partition
	take func(*partition)
	done func()
}

func newSnapshotAsked() *snapshotAsked {
	m := &snapshotAsked{}
	m.take = m.describe
	m.done = func() {
		clear(m.list)
		m.to.Done()
	}
	return m
}

func (m *snapshotAsked) deliver(sh *Shard) {
	s := m.to
	s.At, s.Time = sh.clock(), sh.node.clock.Now()
	s.TableFailures, sh.replies.TableFailures = sh.replies.TableFailures, s.TableFailures
	s.Stats, s.Failures, s.LogMeter, s.Log = sh.counters(), sh.replies.Failures, sh.logMeter, sh.log.Stats()
	if sh.id == 0 {
		s.Links = sh.node.leases.Health()
	}
	if sh.opts.Limits.memory.Scarce() {
		s.Replies = sh.repliesByTenant()
	}
	m.list = sh.everyPartition(m.list[:0])
	sh.gradually(m.list, m.take, m.done)
}

// roleName returns the replica's role or state in one word.
func (p *partition) roleName() string {
	switch p.life.State() {
	case driver.Opening:
		return monitor.Opening
	case driver.Closing:
		return monitor.Closing
	case driver.Failed:
		return monitor.Failed
	case driver.Replacing:
		return monitor.Installing
	}
	switch p.replica.Role() {
	case consensus.Primary:
		return monitor.Primary
	case consensus.Secondary:
		return monitor.Secondary
	case consensus.Learner:
		return monitor.Learner
	}
	return monitor.Inactive
}

// describe adds a replica to the snapshot.
func (m *snapshotAsked) describe(p *partition) {
	s := m.to
	p.recordCurrentPrimary()
	p.offerToRedis()
	r := s.Replica(p.gpid)
	if s.Last {
		p.hotReads.EndPeriod(&r.HotReads)
		p.hotWrites.EndPeriod(&r.HotWrites)
	}
	r.Table, r.Disk, r.Store = p.app.AppName, p.dir.Tag, p.committed.Upkeep()
	r.Role, r.Compaction = p.roleName(), p.compactStatus()
	r.Prepared, r.Committed, r.Flushed = 0, 0, p.flushed
	if p.replica != nil {
		r.Prepared, r.Committed = p.replica.Prepared(), p.replica.Committed()
	}
	r.InFlight, r.Scanners = p.writes.Len(), p.scanners.Len()
	r.ArchiveLag = p.archiveLag()
	r.Duplications = p.shared.States(r.Committed, p.shard.loop.Now())
	r.DuplicationLag = p.shared.Lag(r.Committed, p.shard.loop.Now())
	r.Kinds.Copy(&p.meter)
	r.ThrottledReads, r.ThrottledWrites = p.throttled.reads, p.throttled.writes
	r.Transactions, r.InDoubt = p.txnStats.Counters(), health.Awaited(p.gpid.App, p.txns.Doubts(time.Second))
	r.Transactions.Oversized = p.oversized.count.Load()
	r.SecondaryReads, r.HasLocalReads = p.secondaryReads(), p.local != nil
	if _, known := s.Accounts[p.gpid.App]; !known {
		s.Accounts[p.gpid.App] = monitor.Account{Table: r.Table, Stats: p.account.Stats(p.shard.clock()), Restricted: p.account.Restricted()}
	}
}

// secondaryReads returns the outcomes of the local reads since the replica was opened.
func (p *partition) secondaryReads() secondaryread.Counts {
	if p.local == nil {
		return secondaryread.Counts{}
	}
	return p.local.outcomes
}
