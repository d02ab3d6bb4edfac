package sim

import (
	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// splitState is the part of a replica that splits partitions, as the shard of a daemon does it.
type splitState struct {
	own     int32         // see split.Partitions
	splitAt proto.Decree  // of its last split
	split   *split.Parent // under way, at the primary of the parent
	member  split.Member
}

// splitPause is the interval at which a request that a split holds back is retried.
const splitPause = 3 * millisecond

// misplaced returns the routing error for a request with this hash, if any.
func (r *replica) misplaced(hash uint64) proto.ErrCode {
	switch n := r.own; {
	case n <= 0:
		return proto.ErrInvalidState // a learner
	case int(hash%uint64(n)) != r.part:
		return proto.ErrParentPartitionMisused
	}
	return proto.ErrOK
}

// held retries a request later if a split holds it back.
func (r *replica) held(req *request) bool {
	switch {
	case r.split == nil || !r.split.Holds(req.op.kind != opGet, req.hash):
		return false
	case r.split.Overdue(r.n.clock()):
		req.answer(proto.ErrSplitting, cell{})
	default:
		r.n.after(splitPause, func() { r.n.handle(r.part, req) })
	}
	return true
}

// learnPartitions takes the partition count from a configuration.
func (r *replica) learnPartitions(c *proto.PartitionConfig) {
	was := r.own
	r.splitAt = max(r.splitAt, c.SplitAt)
	if r.own = split.Learn(r.own, c); was > 0 && r.own != was {
		r.split = nil
	}
}

func (r *replica) splitView() split.View {
	return split.View{
		Now: r.n.clock(), Primary: !r.life.Failed() && r.machine.Role() == consensus.Primary, Ballot: r.machine.Ballot(),
		Prepared: r.machine.Prepared(), Committed: r.machine.Committed(), Writing: len(r.queue) > 0,
		ReadLeases: r.machine.ReadLeasesRun(r.n.clock()),
	}
}

func (r *replica) beginSplit(p *proto.Proposal) {
	if r.split != nil || r.life.Failed() || p.Config.Ballot != r.machine.Ballot() {
		return
	}
	var out split.Effects
	r.split = split.Begin(r.splitView(), gpid(r.part), r.n.name, r.machine.State().Config.Secondaries, r.own, p.App.PartitionCount, &out)
	if s := r.split; s != nil {
		r.n.s.notePart(r.part, r.n, "begins to split off partition %d", int64(s.Child().Part))
		r.n.s.loseReplies()
		r.carryOut(s, &out)
		r.watchSplit(s)
	}
}

func (r *replica) watchSplit(s *split.Parent) {
	r.n.after(int64(split.Retry), func() {
		if r.split != s || !r.alive() {
			return
		}
		var out split.Effects
		s.Look(r.splitView(), &out)
		r.carryOut(s, &out)
		r.watchSplit(s)
	})
}

// advanceSplits is called at the end of a turn.
func (n *node) advanceSplits() {
	for _, r := range n.parts {
		if r == nil || r.split == nil || !n.up {
			continue
		}
		var out split.Effects
		s := r.split
		s.Advance(r.splitView(), &out)
		r.carryOut(s, &out)
	}
}

func (r *replica) carryOut(s *split.Parent, out *split.Effects) {
	order := s.Order()
	if out.Ask || out.Order != nil && order.Decree != 0 {
		r.n.s.disturb(r.n, out.Ask)
	}
	for _, m := range out.Order {
		if m == r.n.name {
			r.obey(&order, func() { r.halfMade(m, &order) })
		} else {
			r.n.transmit(r.part, m, &order)
		}
	}
	if out.Mark {
		mark := r.machine.Prepared() + 1
		r.step(&consensus.Event{Kind: consensus.EventPropose, Timestamp: r.timestamp()})
		if r.alive() && r.machine.Prepared() == mark {
			r.n.s.notePart(r.part, r.n, "marks decree %d for a split", int64(mark))
			s.Marked(mark)
		}
	}
	if out.Ask {
		r.n.s.notePart(r.part, r.n, "asks meta to take in partition %d as of decree %d", int64(s.Child().Part), int64(order.Decree))
		r.n.link.update(s.Registration())
	}
	if out.Renew {
		r.step(&consensus.Event{Kind: consensus.EventRenew})
	}
	if out.Ended != "" && r.split == s {
		r.n.s.notePart(r.part, r.n, "puts its split off: "+out.Ended)
		r.split = nil
	}
}

func (r *replica) halfMade(from proto.NodeID, m *proto.ReplMessage) {
	if s := r.split; s != nil {
		var out split.Effects
		s.Done(from, m.Ballot, m.Decree, r.n.clock(), &out)
		r.carryOut(s, &out)
	}
}

// childRefused tells a parent of an answer of meta about its child.
func (n *node) childRefused(child proto.GPID) {
	if parent, ok := split.ParentOf(child); ok && n.up && n.parts[parent.Part] != nil {
		if r := n.parts[parent.Part]; r.split != nil {
			var out split.Effects
			r.split.Refused(child, &out)
			r.carryOut(r.split, &out)
		}
	}
}

// ordered takes a message of a split.
func (r *replica) ordered(from proto.NodeID, m *proto.ReplMessage) {
	if m.Type == proto.ReplSplitDone {
		r.halfMade(from, m)
		return
	}
	if r.life.Failed() || !split.Obeys(r.machine.Role(), r.machine.Ballot(), r.machine.Primary(), from, m) {
		return
	}
	if split.Behind(m, r.machine.Committed()) {
		point := proto.ReplMessage{Type: proto.ReplCommitPoint, GPID: m.GPID, Ballot: m.Ballot, Committed: m.Decree}
		r.step(&consensus.Event{Kind: consensus.EventMessage, Node: from, Message: &point})
	}
	answer := proto.ReplMessage{Type: proto.ReplSplitDone, GPID: m.GPID, Ballot: m.Ballot, Decree: m.Decree}
	r.obey(m, func() { r.n.transmit(r.part, from, &answer) })
}

// obey carries out a split order on this member, and then answers it.
func (r *replica) obey(order *proto.ReplMessage, done func()) {
	if !r.alive() || !r.life.Open() {
		return
	}
	child := int(order.Term)
	finish := func(well bool) {
		r.member.Finished(order, well)
		if well {
			done()
		}
	}
	switch r.member.Ordered(order, r.media.store.AppliedDecree()) {
	case split.Answer:
		done()
	case split.Clear:
		cleared, closes := r.n.clearChild(child)
		again := *order
		r.flush(func() {
			finish(cleared)
			if closes { // an order that is repeated meanwhile finds it closed
				r.n.after(r.n.diskTime(), func() { r.obey(&again, done) })
			}
		})
	case split.Make:
		r.makeChild(child, order.Decree, finish)
	}
}

// clearChild removes the leftover of an abandoned split, unless the child is in use or has to be
// closed first.
func (n *node) clearChild(child int) (cleared, closes bool) {
	switch c, m := n.parts[child], n.media[child]; {
	case c != nil && c.assigned.Newest() == 0:
		c.setAside()
		c.close()
		return false, true
	case c != nil, m != nil && m.ballot > 0:
		return false, false
	case m != nil:
		n.s.halves.cleared(n, child)
		n.media[child] = nil
	}
	return true, false
}

// makeChild makes a replica of the child with what the store holds. It is on the disk before it is
// open.
func (r *replica) makeChild(child int, at proto.Decree, finish func(bool)) {
	n, store, newest := r.n, r.media.store, r.machine.Timestamp()
	r.errand(4*n.diskTime(), func() {
		elsewhere := store.AppliedDecree() != at && !plantedbug.Is(consensus.MakeElsewhere)
		if !r.life.Open() || n.media[child] != nil || elsewhere {
			finish(false)
			return
		}
		m := &media{store: copyStore(store), partitions: 2 * r.own, timestamp: newest, receipts: r.receipts.forChild()}
		n.media[child] = m
		n.after(n.diskTime(), func() {
			if n.media[child] != m || n.parts[child] != nil {
				finish(false)
				return
			}
			delete(n.s.prefix.lost[child], n.name)
			c := n.newReplica(child, m)
			c.created = true
			c.open(nil)
			finish(true)
		})
	})
}
