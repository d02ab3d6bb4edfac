package shard

import (
	"iter"
	"slices"

	"pegasus/consensus"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/duplicate"
	"pegasus/shard/internal/metalink"
)

// duplicationState is a partition's state for sending to and receiving from other clusters.
type duplicationState struct {
	duplicate.Position
	p          *partition
	receives   bool               // it has received duplicated writes
	keepsHalf  bool               // see storeTable
	complainAt int64              // when the next problem may be logged
	announced  duplicate.Identity // that env.DuplicateVerdict was encoded for
}

// join applies the table's duplication settings from the meta servers.
func (s *duplicationState) join() {
	p := s.p
	t := p.shard.tables[p.gpid.App]
	p.env.ClusterID = uint8(t.ClusterID)
	now, before := p.shard.node.clock.Read(), p.env.Tombstones
	lingers := t.TombstonesUntil != 0 && (!now.Confirmed || now.Micros/1e6 < t.TombstonesUntil)
	p.env.Tombstones = s.receives || t.Shared || t.Loading || len(t.Duplications) > 0 || lingers
	if p.env.Tombstones && !before && p.role == consensus.Primary {
		p.writes.Restore(now.Micros) // no log may tell how late the stored records are
	}
	s.Retain(t.Duplications)
	if len(t.Duplications) > 0 {
		p.shard.duplicator.Wake()
	}
}

// identity returns the UUIDs of the cluster and the table.
func (s *duplicationState) identity() duplicate.Identity {
	sh := s.p.shard
	return duplicate.Identity{Cluster: sh.node.cluster.UUID(), Table: sh.tables[s.p.gpid.App].Table, Version: sh.node.cluster.Version()}
}

// sends reports whether the partition's log is duplicated to other clusters.
func (s *duplicationState) sends() bool { return s.p.app.Duplicating != nil && *s.p.app.Duplicating }

// lacksPreSplitWrites reports whether another cluster may lack writes from before the last split.
// After a restart this is assumed until the meta servers and the primary have reported.
func (s *duplicationState) lacksPreSplitWrites() bool {
	everywhere := s.Everywhere()
	return s.sends() && (everywhere == 0 || everywhere < s.p.splitAt || s.p.assigned.Wanted().Ballot == 0)
}

// duplicationHost implements duplicate.Host.
type duplicationHost struct{ featureHost }

func (h duplicationHost) ClusterUUID() proto.ClusterUUID { return h.sh.node.cluster.UUID() }
func (h duplicationHost) Log() duplicate.Log             { return h.sh.log }

func (h duplicationHost) Table(app int32) (proto.AppInfo, proto.TableSettings) {
	return h.sh.apps[app], h.sh.tables[app]
}

func (h duplicationHost) Replicas() iter.Seq2[duplicate.Replica, []proto.TableDuplication] {
	return func(yield func(duplicate.Replica, []proto.TableDuplication) bool) {
		for g, p := range h.sh.partitions {
			if list := h.sh.tables[g.App].Duplications; len(list) > 0 && p.life.Open() && !yield(featureReplica{p}, list) {
				return
			}
		}
	}
}

// These methods complete duplicate.Replica.

func (r featureReplica) Duplication() *duplicate.Position { return &r.shared.Position }

func (r featureReplica) DuplicationPart() (duplicate.Part, bool) {
	store := r.settled()
	if store == nil || r.committed.Len() > 0 || !r.CaughtUp() {
		return duplicate.Part{}, false
	}
	return duplicate.Part{
		Position: &r.shared.Position, GPID: r.gpid, Committed: r.Committed(), Store: store, Until: r.writes.StampedUntil(),
		Hold: r.Hold, Release: r.Release,
	}, true
}

// reportDuplications reports the progress of duplications to the meta servers and the other
// replicas. It is called once a second.
func (sh *Shard) reportDuplications() {
	now := sh.loop.Now()
	for g, p := range sh.partitions {
		t := sh.tables[g.App]
		if !p.shared.sends() && len(t.Duplications) == 0 && !p.shared.Wanted(now) {
			p.shared.Forget()
			if p.shared.receives && !t.Shared && p.life.Open() && p.replica.Role() == consensus.Primary {
				p.shared.reportReceiving() // the meta servers do not know yet
			}
			continue
		}
		if !p.life.Open() {
			continue
		}
		committed := p.replica.Committed()
		p.shared.Retain(t.Duplications)
		if p.replica.Role() == consensus.Primary {
			p.shared.publish()
		}
		p.shared.Hold(sh.log, g, committed, sh.pinBytes())
		if p.shared.keepsHalf && !p.shared.lacksPreSplitWrites() {
			p.updateStoreOptions()
		}
		if p.replica.Role() != consensus.Primary {
			continue
		}
		states := p.shared.States(committed, now)
		if !p.shared.Changed(states) {
			continue
		}
		for _, s := range states {
			if s.Trouble != "" {
				p.shared.complain("duplication is stalled: "+s.Trouble, nil)
			}
		}
		r := &proto.DuplicationReport{GPID: g, Committed: committed, States: states, Receives: p.shared.receives}
		sh.node.tell(func(l *metalink.Link) { l.Tell(proto.PeerDuplicationState, r) })
	}
}

// publish sends the other replicas the state that they need to take over as primary. Learners get
// it too, because a move promotes them within moments.
func (s *duplicationState) publish() {
	p, sh := s.p, s.p.shard
	m, ok := s.Publish(sh.loop.Now())
	if !ok {
		return
	}
	m.GPID, m.Ballot = p.gpid, p.replica.Ballot()
	config := p.assigned.Wanted()
	for _, node := range slices.Concat([]proto.NodeID{config.Primary}, config.Secondaries, p.replica.State().Learners) {
		if !node.IsZero() && node != sh.node.id {
			sh.peers.Send(node, &m)
		}
	}
}

// handleProgress handles a ReplDuplicated message.
func (s *duplicationState) handleProgress(m *proto.ReplMessage) {
	now := s.p.shard.loop.Now()
	s.Hear(m.Decree, now)
	if err := s.Inherit(m.Batch, now); err != nil {
		s.complain("cannot decode the duplication state of the primary", err)
	}
}

// Resign is called when the replica stops being the primary. Its successor gets the latest state.
func (s *duplicationState) Resign() {
	s.publish()
	s.Position.Resign()
}

// reportReceiving notifies the meta servers that the partition receives duplicated writes.
func (s *duplicationState) reportReceiving() {
	p := s.p
	r := &proto.DuplicationReport{GPID: p.gpid, Committed: p.replica.Committed(), Receives: true}
	p.shard.node.tell(func(l *metalink.Link) { l.Tell(proto.PeerDuplicationState, r) })
}

// These methods complete changefeed.Primary.

func (r featureReplica) Identity() duplicate.Identity { return r.shared.identity() }
func (r featureReplica) Partitions() int32            { return r.partitions() }
func (r featureReplica) SplitAt() proto.Decree        { return r.splitAt }

// LogComplete needs the lease, like a read, and no child of a running split may be serving yet.
func (r featureReplica) LogComplete() bool {
	v := r.splitView()
	return v.Prepared == v.Committed && !v.Writing && r.Leased() && !(r.split.under() && r.split.Holds(false, 0))
}

func (r featureReplica) RetainLog(reader int64, got, committed proto.Decree) {
	sh := r.shard
	if r.shared.Reads(reader, got, sh.loop.Now()) {
		r.shared.publish()
	}
	r.shared.Hold(sh.log, r.gpid, committed, sh.pinBytes())
}
