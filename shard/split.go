package shard

import (
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/engine/rrdb"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/relay"
)

// Package consensus/split defines a partition split and makes its decisions. This file drives it on
// the parent's primary; splitmember.go has the part of every member.

// splitPause is the delay before a held request is retried.
const splitPause = 3 * time.Millisecond

// partitions returns the partition count by which this replica divides keys, or at most 0 if it is
// unknown.
func (p *partition) partitions() int32 { return split.Partitions(p.own, p.app.PartitionCount) }

// learnPartitions adopts the partition count and the split decree of a configuration.
func (p *partition) learnPartitions(c *proto.PartitionConfig) {
	was := p.partitions()
	p.own = split.Learn(p.own, c)
	p.splitAt = max(p.splitAt, c.SplitAt)
	if p.split == nil {
		p.noSplit()
	}
	if p.partitions() == was && p.settings.ValidateHash == p.validates() {
		return
	}
	p.settings.ValidateHash = p.validates()
	p.env.PartitionVersion = p.tableOptions().PartitionVersion
	p.updateStoreOptions()
	p.throttles = newRateLimits(&p.settings, max(p.partitions(), 1))
	p.cacheRows()
	if was > 0 && p.partitions() != was {
		p.assigned.refresh() // at once: rolled-back meta servers would not repeat it
		p.archived.Resign()  // a new archive chain starts
		if s := p.split; s.under() {
			waited, mark, made, registered := s.Times(p.shard.loop.Now())
			p.shard.logger.Info("partition split", zap.Stringer("gpid", p.gpid), zap.Stringer("child", s.Child()), zap.Duration("waited", waited),
				zap.Duration("marking", mark), zap.Duration("making", made), zap.Duration("registering", registered))
			p.noSplit()
		}
	}
	if p.txns != nil {
		p.txns.Refresh()
	}
}

// noSplit resets the split state.
func (p *partition) noSplit() {
	p.split = nil
	if p.splitAt > 0 {
		p.split = &parentSplit{p: p}
	}
}

// validates reports whether requests must carry the hash of this partition. The table may ask for
// that. After a split it is mandatory, or a client with the old partition count would write to a
// partition that no longer serves the key. It is also mandatory in the restored backup of a split
// table, whose scans would otherwise return the stale keys of the other half.
func (p *partition) validates() bool {
	grown := p.app.InitPartitionCount > 0 && p.app.InitPartitionCount < p.app.PartitionCount
	return p.settings.ValidateHash || p.splitAt > 0 || grown || p.splitUnknown()
}

// splitUnknown reports whether the replica has been split further than the metas know, whose state
// was rolled back. Clients then send it keys that it no longer has.
func (p *partition) splitUnknown() bool {
	return p.app.PartitionCount > 0 && p.own > p.app.PartitionCount
}

// splitView returns the replica state that a split depends on.
func (p *partition) splitView() split.View {
	return split.View{
		Now: p.shard.loop.Now(), Primary: p.life.Open() && p.replica.Role() == consensus.Primary, Ballot: p.replica.Ballot(),
		Prepared: p.replica.Prepared(), Committed: p.replica.Committed(),
		Writing: !p.writes.Quiet() || !p.backlog.empty(), ReadLeases: p.replica.ReadLeasesRun(p.shard.recent()),
	}
}

// beginSplit starts a split that the meta leader has proposed.
func (p *partition) beginSplit() {
	if p.split.under() || p.migrating != nil {
		return
	}
	var out split.Effects
	parent := split.Begin(p.splitView(), p.gpid, p.shard.node.id, p.replica.State().Config.Secondaries, p.partitions(), p.app.PartitionCount, &out)
	if parent != nil {
		p.split = &parentSplit{Parent: parent, p: p}
		p.local.updateOffer()
		p.split.carryOut(&out)
		p.shard.loop.After(split.Retry, p.split.watch)
	}
}

// parentSplit drives the split of a partition whose primary is here. After the split it remains,
// without a Parent, to refuse the scans of clients that have missed it.
type parentSplit struct {
	*split.Parent
	p       *partition
	refuses bool // the last result of holdsBack was a refusal
	fragile bool // whether that request has no hash, see relay
}

func (s *parentSplit) under() bool { return s != nil && s.Parent != nil }

// watch periodically repeats the split's messages, which may be lost.
func (s *parentSplit) watch() {
	p := s.p
	if p.split != s || p.shard.stopped {
		return
	}
	var out split.Effects
	s.Look(p.splitView(), &out)
	s.carryOut(&out)
	p.note(workWrite)
	p.shard.loop.After(split.Retry, s.watch)
}

// carryOut applies the effects of a split.
func (s *parentSplit) carryOut(out *split.Effects) {
	p, order := s.p, s.Order()
	for _, n := range out.Order {
		if n == p.shard.node.id {
			p.half.obey(&order, func() { p.split.memberDone(n, &order) })
		} else {
			p.shard.peers.Send(n, &order)
		}
	}
	if out.Mark {
		mark := p.replica.Prepared() + 1
		p.step(&consensus.Event{Kind: consensus.EventPropose, Timestamp: p.writes.Stamp()})
		if p.replica.Prepared() == mark { // else it was refused, and the next look tries again
			s.Marked(mark)
		}
	}
	if out.Ask && !holdpoint.SplitRegister.Held() {
		p.shard.node.updateConfig(s.Registration())
	}
	if out.Renew {
		p.step(&consensus.Event{Kind: consensus.EventRenew})
	}
	if out.Ended != "" && p.split == s {
		p.shard.logger.Info("partition split postponed", zap.Stringer("gpid", p.gpid), zap.String("reason", out.Ended))
		p.noSplit()
	}
}

// memberDone takes a member's confirmation of an order. Without a running split it is ignored.
func (s *parentSplit) memberDone(from proto.NodeID, m *proto.ReplMessage) {
	if s.under() {
		var out split.Effects
		s.Done(from, m.Ballot, m.Decree, s.p.shard.loop.Now(), &out)
		s.carryOut(&out)
		s.p.note(workWrite)
	}
}

// advance is called when the partition has had a turn.
func (s *parentSplit) advance() {
	if !s.under() {
		return
	}
	var out split.Effects
	s.Advance(s.p.splitView(), &out)
	s.carryOut(&out)
}

// childRefused notifies the parent that the meta servers have refused to register its child.
type childRefused struct{ parent, child proto.GPID }

func (m *childRefused) deliver(sh *Shard) {
	if p := sh.partitions[m.parent]; p != nil && p.split.under() {
		var out split.Effects
		p.split.Refused(m.child, &out)
		p.split.carryOut(&out)
	}
}

// coversPartition reports whether a request is a step of a Redis command on a whole table. Its hash
// is not that of a key, but shows which keys it must cover; see route.Share.
func coversPartition(req *proto.Request) bool {
	if req.Code != proto.CodeRedisRead && req.Code != proto.CodeRedisWrite || req.Hash == 0 {
		return false
	}
	ofKey, _ := rrdb.RequestHash(req.Code, req.Args)
	return ofKey == 0
}

// holdsBack reports whether a request has to wait, or is refused.
func (s *parentSplit) holdsBack(req *proto.Request) bool {
	if s.refuses = relay.OfRefusedScan(req, true); s.refuses || !s.under() {
		return s.refuses
	}
	hash := req.Hash
	s.fragile = hash == 0
	if req.Code == proto.CodeDuplicate || req.Code == proto.CodeGetScanner || coversPartition(req) {
		hash = 0 // they are about many keys
	}
	return s.Holds(req.Code.IsWrite(), hash)
}

// delay postpones a request, or refuses it if the split has held writes for too long.
func (s *parentSplit) delay() throttleVerdict {
	if s.refuses {
		return throttleVerdict{Err: proto.ErrInvalidState}
	}
	if s.Overdue(s.p.shard.loop.Now()) {
		if s.fragile {
			return throttleVerdict{Err: proto.ErrBusy}
		}
		return throttleVerdict{Err: proto.ErrSplitting}
	}
	return throttleVerdict{After: splitPause}
}
