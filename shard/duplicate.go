package shard

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/localread"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/request/session"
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
	p.env.Sends = len(t.Duplications) > 0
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

// due returns the decree that another cluster needs to be up to date. An unresolved intent counts
// as a further write, so that a switch-over that waits for the lag leaves no half transaction.
func (s *duplicationState) due(committed proto.Decree) proto.Decree {
	if s.p.hasOpenIntents() {
		return committed + 1
	}
	return committed
}

// States is Position.States up to the due decree.
func (s *duplicationState) States(committed proto.Decree, now int64) []proto.DuplicationState {
	return s.Position.States(s.due(committed), now)
}

// Lag is Position.Lag up to the due decree.
func (s *duplicationState) Lag(committed proto.Decree, now int64) time.Duration {
	return s.Position.Lag(s.due(committed), now)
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
		Partitions: r.own, SplitAt: r.splitAt, Hold: r.Hold, Release: r.Release,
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
		r := &proto.DuplicationReport{GPID: g, Committed: p.shared.due(committed), States: states, Receives: p.shared.receives}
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

// Block covers reads once no secondary can answer them any more.
func (r featureReplica) Block() proto.ClientBlock {
	block := r.settings.Block
	if r.replica.ReadLeasesRun(r.shard.recent()) && !plantedbug.Is(localread.BlockBeforeLeasesEnd) {
		block.Reads = false
	}
	return block
}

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

// Incoming duplication. The sender retries rejected writes indefinitely, so nothing is lost. It
// must never get ERR_INVALID_DATA or a storage status other than OK, on which servers of Apache
// Pegasus stop.

// maxAhead is the maximum clock skew of a write from another cluster. Local writes get later
// timestamps than all stored records, so a clock that is far ahead would pull the timestamps of all
// clusters with it.
const maxAhead = 5 * time.Second

// incoming takes a DUPLICATE that was admitted.
func (s *duplicationState) incoming(c *session.Call, packed []byte) {
	p := s.p
	count, span := uint64(max(p.partitions(), 0)), rrdb.IncomingSpan{}
	belongs := func(hash uint64) bool { return count == 0 || hash%count == uint64(p.gpid.Part) }
	args, guard, err := duplicate.Unpack(packed)
	if self := s.identity(); self != s.announced || p.env.DuplicateVerdict == nil {
		s.announced, p.env.DuplicateVerdict = self, self.Verdict(proto.GuardPassed)
	}
	if guard != nil && !s.admit(c, guard, belongs, args == nil) {
		return
	}
	if err == nil {
		span, err = p.env.Survey(args, belongs)
	}
	ahead := time.Duration(span.Last-p.shard.loop.WallMicros()) * time.Microsecond
	switch {
	case errors.Is(err, rrdb.ErrForeignKey):
		s.forward(*c, args)
		return
	case err != nil:
		s.complain("refused writes of another cluster", err)
		p.shard.replies.Fail(c, proto.ErrOperationDisabled)
		return
	case ahead > maxAhead:
		s.complain("refused writes of another cluster whose clock is ahead by "+ahead.String(), nil)
		p.shard.replies.Fail(c, proto.ErrBusy)
		return
	}
	if !s.receives {
		s.receives, p.env.Tombstones = true, true
		if !p.shard.tables[p.gpid.App].Shared {
			s.reportReceiving()
		}
	}
	p.writes.Merge(c, args, span.First)
}

// admit checks the guard of a DUPLICATE. It answers the call unless there are entries to apply.
func (s *duplicationState) admit(c *session.Call, g *proto.DuplicateGuard, belongs func(hash uint64) bool, checkOnly bool) bool {
	p := s.p
	if g.Key != "" && !belongs(proto.RawKeyHash([]byte(g.Key))) {
		p.shard.replies.Fail(c, proto.ErrParentPartitionMisused) // the sender does not know of a split yet
		return false
	}
	outcome := s.Admit(g, s.announced, p.shard.tables[p.gpid.App].Duplications, p.gpid.Part)
	switch outcome {
	case proto.GuardPassed:
		if !checkOnly {
			return true
		}
	case proto.GuardRetry:
		s.readWatermark(*c, g)
		return false
	case proto.GuardOtherCluster, proto.GuardOtherSender:
		s.complain("refused writes of cluster "+g.Sender.String()+": the cluster UUIDs do not match", nil)
	}
	s.answerGuard(c, outcome)
	return false
}

// readWatermark verifies a watermark in a lane. The sender then repeats its request, which has to
// pass admission again.
func (s *duplicationState) readWatermark(c session.Call, g *proto.DuplicateGuard) {
	p, sh := s.p, s.p.shard
	if ready, _ := p.Evaluable(); !ready {
		sh.replies.Fail(&c, proto.ErrInvalidState)
		return
	}
	store, reign := p.settled(), p.reigns
	p.RunAsync(sh.node.learning, func() func() {
		var get engine.GetBatch
		get.Add([]byte(g.Key))
		store.MultiGet(&get, engine.TierAll)
		return func() {
			switch {
			case p.reigns != reign || !p.mayReadAt(false, sh.clock()):
				sh.replies.Fail(&c, proto.ErrInvalidState)
			case get.Outcome(0) == engine.Failed:
				sh.replies.Fail(&c, proto.ErrLocalAppFailure)
				p.StoreFailed(get.Err(0))
			case s.Verify(g, p.FreshEnv().StoredTimetag(get.Outcome(0), get.Value(0))):
				s.answerGuard(&c, proto.GuardRetry)
			default:
				s.complain("this table lacks writes that it has confirmed to another cluster; they are sent again", nil)
				s.answerGuard(&c, proto.GuardRolledBack)
			}
		}
	})
}

// answerGuard answers a DUPLICATE of which nothing is written.
func (s *duplicationState) answerGuard(c *session.Call, outcome proto.GuardOutcome) {
	resp := proto.DuplicateResponse{TakesPacked: true, Verdict: s.announced.Verdict(outcome)}
	buf, mark := s.p.shard.replies.Begin(c)
	s.p.shard.replies.End(c, resp.AppendResult(buf), mark)
}

// forwardTimeout bounds how long a DUPLICATE may be on its way to other partitions.
const forwardTimeout = 10 * time.Second

// forward relays a DUPLICATE to the partitions that own its records, as a client of this cluster.
func (s *duplicationState) forward(c session.Call, args []byte) {
	sh, table, id, args := s.p.shard, s.p.app.AppName, s.p.gpid.App, bytes.Clone(args)
	go func() {
		ctx, cancel := context.WithTimeout(sh.node.life, forwardTimeout)
		defer cancel()
		err := sh.node.home.Forward(ctx, sh.opts.Metas, table, id, args)
		sh.call(func() {
			if err != nil {
				s.complain("writes of another cluster cannot be handed to their partitions", err)
				sh.replies.Fail(&c, proto.ErrBusy)
				return
			}
			buf, mark := sh.replies.Begin(&c)
			sh.replies.End(&c, new(proto.DuplicateResponse).AppendResult(buf), mark)
		})
	}()
}

// complain logs an error of incoming duplication, at most once a minute.
func (s *duplicationState) complain(what string, err error) {
	if now := s.p.shard.loop.Now(); now >= s.complainAt {
		s.complainAt = now + int64(time.Minute)
		s.p.shard.logger.Warn(what, zap.Stringer("gpid", s.p.gpid), zap.Error(err))
	}
}
