package shard

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/split"
	"pegasus/engine"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/storage/scrub"
)

// Package scrub finds corruption, and the meta leader decides about repairs. This file connects
// both to the loops, which own the stores and the order of decrees.

// integrityLink implements metalink.Integrity.
type integrityLink struct{ node *Node }

func (l integrityLink) Connected(managed bool) {
	l.node.integrity.managed.Store(managed)
	l.node.integrity.scrubber.ReportSoon()
}

func (l integrityLink) Order(o *proto.IntegrityOrder) {
	sh := l.node.owner(o.GPID)
	sh.call(func() {
		if p := sh.partitions[o.GPID]; p != nil && p.available() && p.integrity.tracked != nil {
			p.integrity.obey(o)
		}
	})
}

// replicaIntegrity is the integrity state of a replica. It belongs to the loop.
type replicaIntegrity struct {
	p       *partition
	tracked *scrub.Replica // nil if the store has no files
	primary bool           // as tracked was last told
	// The digest of round needs a snapshot at pinned, while partition.pinning is set.
	round  int64
	pinned proto.Decree
	// newestRecord is the latest timestamp that the last digest saw.
	newestRecord int64
}

// track hands a store that was just opened to the scrubber.
func (ri *replicaIntegrity) track(store engine.Upkeep) {
	ri.tracked, ri.primary, ri.p.pinning = nil, false, false
	if files, ok := store.(engine.Scrubbable); ok && ri.p.life.State() < driver.Closing {
		ri.tracked = ri.p.shard.node.integrity.scrubber.Track(ri.p.gpid, ri.p.dir.Path, files)
	}
}

// tick is called once a second.
func (ri *replicaIntegrity) tick() {
	p := ri.p
	if primary := p.role == consensus.Primary; primary != ri.primary {
		ri.primary = primary
		ri.tracked.SetPrimary(primary)
	}
}

// tolerates takes corruption that a read has found, and reports whether the replica stays in
// service until the meta leader has found an intact copy.
func (ri *replicaIntegrity) tolerates(err error) bool {
	if ri.tracked == nil || !errors.Is(err, engine.ErrCorruption) || !ri.p.shard.node.integrity.managed.Load() {
		return false
	}
	ri.tracked.MarkDamaged(err)
	return true
}

func (ri *replicaIntegrity) obey(o *proto.IntegrityOrder) {
	p := ri.p
	switch {
	case o.Task == proto.IntegrityCancel:
		ri.tracked.Cancel(o.Round)
	case o.Task == proto.IntegrityConclude:
		ri.tracked.Conclude(o.Reason)
	case o.Ballot != p.replica.Ballot():
	case o.Task == proto.IntegrityQuarantine:
		p.shard.node.problems.Raise(problem.CorruptionRepaired.OfPartition(p.gpid, "quarantined and copied again from an intact member; "+o.Reason))
		p.quarantine(o.Reason)
	case o.Task == proto.IntegrityVerify:
		ri.tracked.Accept(o)
	case o.Task == proto.IntegrityDigest:
		if ri.tracked.Accept(o) && p.replica.Role() == consensus.Primary {
			ri.announce(o)
		}
	}
}

// announce has all members take a snapshot at the last prepared decree. None of them can have
// committed a later one, because this message precedes its prepare.
func (ri *replicaIntegrity) announce(o *proto.IntegrityOrder) {
	p := ri.p
	m := proto.ReplMessage{
		Type: proto.ReplCheck, GPID: p.gpid, Ballot: o.Ballot, Decree: p.replica.Prepared(), Committed: p.replica.Committed(), Batch: proto.Marshal(nil, o),
	}
	for _, secondary := range p.replica.State().Config.Secondaries {
		p.shard.peers.Send(secondary, &m)
	}
	ri.pin(o.Round, m.Decree)
}

// announced takes the primary's ReplCheck.
func (ri *replicaIntegrity) announced(from proto.NodeID, m *proto.ReplMessage) {
	p := ri.p
	var o proto.IntegrityOrder
	if !p.available() || ri.tracked == nil || !split.Obeys(p.replica.Role(), p.replica.Ballot(), p.replica.Primary(), from, m) ||
		proto.Unmarshal(m.Batch, &o) != nil || o.Task != proto.IntegrityDigest {
		return
	}
	ri.tracked.Accept(&o)
	ri.pin(o.Round, m.Decree)
	if p.life.Open() && m.Committed > p.replica.Committed() {
		point := proto.ReplMessage{Type: proto.ReplCommitPoint, GPID: p.gpid, Ballot: m.Ballot, Committed: m.Committed}
		p.step(&consensus.Event{Kind: consensus.EventMessage, Node: from, Message: &point})
	}
}

func (ri *replicaIntegrity) pin(round int64, d proto.Decree) {
	ri.round, ri.pinned, ri.p.pinning = round, d, true
	if d <= ri.p.replica.Committed() {
		ri.snapshot()
	}
}

// commitUpToPin takes the snapshot if the pinned decree is among the mutations, and returns those
// that it has not handed to the store.
func (ri *replicaIntegrity) commitUpToPin(list []consensus.Mutation, now int64) []consensus.Mutation {
	i := slices.IndexFunc(list, func(m consensus.Mutation) bool { return m.Decree == ri.pinned })
	if i < 0 {
		return list
	}
	ri.p.committed.Commit(list[:i+1], now)
	ri.snapshot()
	return list[i+1:]
}

func (ri *replicaIntegrity) snapshot() {
	p, decree := ri.p, ri.pinned
	p.pinning = false
	if !p.Settled() {
		return // the task times out
	}
	snapshot, err := scrub.TakeSnapshot(p.settled(), decree, p.tableOptions(), p.shard.node.clock.Now())
	if err != nil {
		ri.tracked.Fail(ri.round, err)
		return
	}
	p.Hold()
	ri.tracked.Digest(ri.round, snapshot, func() {
		go p.shard.call(func() { // Digest may call it on this loop
			if newest, ok := snapshot.NewestTimestamp(); ok {
				ri.newestRecord = newest
			}
			p.Release()
		})
	})
}

// verified returns the store for a use in which its files leave this disk.
func (ri *replicaIntegrity) verified(store engine.Store) engine.Store {
	return ri.tracked.Verified(store, ri.p.shard.node.shared)
}

// verifyingWorkers make and verify checkpoints. That takes as long as reading a store, so they do
// not share a lane with short jobs.
const verifyingWorkers = 2

// nodeIntegrity is the integrity state of a server.
type nodeIntegrity struct {
	scrubber  scrub.Scrubber
	verifying *lane.Lane
	// managed is set if the last meta leader repairs damaged replicas. Earlier releases do not.
	managed atomic.Bool
}

func (ni *nodeIntegrity) start(n *Node, period time.Duration, rate int64) {
	ni.scrubber.Start(n.life, scrub.Options{
		Period: period, Rate: rate, Clock: n.clock, Logger: n.logger.Named("scrub"),
		Report: func(r *proto.IntegrityReport) {
			if !ni.managed.Load() {
				return
			}
			n.tell(func(l *metalink.Link) {
				if ni.managed.Load() { // the link may have changed meanwhile, on this loop
					l.Tell(proto.PeerIntegrityReport, r)
				}
			})
		},
	})
	n.watching.Go(ni.scrubber.Wait)
	n.problems.Watch(ni.scrubber.Problems)
}
