package shard

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/split"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/scrub"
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
	m, postponed := p.shard.postponedMoves[p.gpid]
	if !postponed || m.of == ri.tracked || p.status() != proto.PSSecondary {
		return
	}
	delete(p.shard.postponedMoves, p.gpid)
	if p.dir.Tag != m.to && time.Now().Before(m.until) {
		if code, why := p.shard.migrate(p, &proto.ReplicaDiskMigrateRequest{PID: p.gpid, OriginDisk: p.dir.Tag, TargetDisk: m.to}); code != proto.ErrOK {
			p.shard.logger.Warn("cannot move a repaired replica to another disk", zap.Stringer("gpid", p.gpid), zap.String("reason", why))
		}
	}
}

// postponedMove is a move to another disk that found its source corrupt. It starts again if the
// replica is rebuilt on this server.
type postponedMove struct {
	of    *scrub.Replica // the corrupt store
	to    string
	until time.Time
}

// moveAfterRepair postpones a move that has failed, if the reason is corruption.
func (ri *replicaIntegrity) moveAfterRepair(to string) {
	sh := ri.p.shard
	if ri.tracked == nil || ri.tracked.Damage() == nil {
		return
	}
	if sh.postponedMoves == nil {
		sh.postponedMoves = map[proto.GPID]postponedMove{}
	}
	sh.postponedMoves[ri.p.gpid] = postponedMove{of: ri.tracked, to: to, until: time.Now().Add(24 * time.Hour)}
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
	if ri.round, ri.pinned, ri.p.pinning = round, d, true; d <= ri.p.replica.Committed() {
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
	store := p.settled()
	if applied := store.AppliedDecree(); applied != decree {
		ri.tracked.Fail(ri.round, fmt.Errorf("the store is at decree %d, not %d", applied, decree))
		return
	}
	records, err := store.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		ri.tracked.Fail(ri.round, err)
		return
	}
	p.Hold()
	scan := &timestampScan{Iterator: records, version: store.DataVersion()}
	ri.tracked.Digest(ri.round, scrub.Snapshot{
		Records: scan, Decree: decree, Version: store.DataVersion(), Table: p.tableOptions(), Taken: p.shard.node.clock.Now(),
	}, func() {
		go p.shard.call(func() { // Digest may call it on this loop
			if scan.complete {
				ri.newestRecord = scan.newest
			}
			p.Release()
		})
	})
}

// verified returns the store for a use in which its files leave this disk.
func (ri *replicaIntegrity) verified(store engine.Store) engine.Store {
	if ri.tracked == nil {
		return store
	}
	return &verifiedStore{Store: store, tracked: ri.tracked, node: ri.p.shard.node}
}

// verifiedStore is a store that makes only intact checkpoints.
type verifiedStore struct {
	engine.Store
	tracked *scrub.Replica
	node    *Node
}

// Checkpoint fails with engine.ErrCorruption if a file is damaged, which starts a repair.
func (s *verifiedStore) Checkpoint(dir string, flush bool) (proto.Decree, error) {
	if err := s.tracked.Damage(); err != nil {
		return 0, err
	}
	decree, err := s.Store.Checkpoint(dir, flush)
	if err == nil {
		if err = rocks.VerifyCheckpoint(s.tracked.Context(), dir, s.node.shared); err == nil {
			return decree, nil
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}
	// The fault may be in the copy rather than the source, and a missing source file is an I/O
	// error.
	if errors.Is(err, engine.ErrCorruption) || errors.Is(err, engine.ErrKey) || errors.Is(err, engine.ErrIO) && !errors.Is(err, engine.ErrNoSpace) {
		err = cmp.Or(s.tracked.Verify(), err)
	}
	return 0, err
}
