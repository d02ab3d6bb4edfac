package core

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// partitionIndex is the leader's index of the registers: replica counts per server, the servers
// that each partition concerns, and the partitions that need attention. A command updates it at
// once, unless it changes very many partitions. Then the index catches up incrementally, and no
// proposal is made until it has.
type partitionIndex struct {
	// A new leader starts with an empty index, and adds all partitions in order while the registers
	// keep changing. Partitions from next on are not indexed yet.
	counting bool
	next     proto.GPID
	late     int // incremental tasks with changes that are not indexed yet
	// arrivals queues the Hellos of servers that wait for an answer.
	helloQueue
}

// move is a partition's change of members.
type move struct {
	state.PartitionChange
	primary     proto.NodeID
	secondaries []proto.NodeID
}

func (c *Core) moveOf(ch state.PartitionChange) move {
	p := c.st.Partition(ch.GPID)
	return move{ch, p.Primary, p.Secondaries}
}

// behind reports whether the index is incomplete.
func (b *partitionIndex) behind() bool { return b.counting || b.late > 0 }

// has reports whether a partition is indexed, possibly in an earlier state.
func (b *partitionIndex) has(g proto.GPID) bool { return !b.counting || g.Compare(b.next) < 0 }

// buildIndex builds the index of a new leader.
func (c *Core) buildIndex(now Now, limit int, out *Effects) (visited int, done bool) {
	for visited < limit {
		rest := c.st.TablesFrom(c.next.App)
		if len(rest) == 0 {
			c.counting = false
			c.begin(now, c.answerHellos, out)
			return visited, true
		}
		a := rest[0]
		if a.Info.AppID != c.next.App {
			c.next = proto.GPID{App: a.Info.AppID}
		}
		for ; visited < limit && int(c.next.Part) < len(a.Partitions); c.next.Part++ {
			visited++
			p := &a.Partitions[c.next.Part]
			c.indexAllNodes(c.next, p)
			if a.Available() {
				c.countAll(&move{state.PartitionChange{GPID: c.next}, p.Primary, p.Secondaries})
				c.watch(c.next)
			}
		}
		if int(c.next.Part) == len(a.Partitions) {
			visited++
			c.next = proto.GPID{App: a.Info.AppID + 1}
		}
	}
	return visited, false
}

// index applies c.delta to the index.
func (c *Core) index(now Now, out *Effects) {
	if len(c.delta.Nodes) > 0 {
		c.counts, c.directory = census{}, nil
	}
	for _, id := range c.delta.Nodes {
		switch m := c.byID[id]; {
		case c.st.Node(id) == nil && m != nil:
			c.removeMember(m)
		case c.st.Node(id) != nil && m == nil:
			c.addMember(id, now)
		}
		c.news = append(c.news, id)
	}
	if len(c.delta.Parts) > control.PieceSize || c.late > 0 && len(c.delta.Parts) > 0 {
		c.indexLater(now, out)
	} else {
		for _, ch := range c.delta.Parts {
			if c.has(ch.GPID) {
				c.indexChange(now, c.moveOf(ch))
			}
		}
	}
	for _, id := range c.delta.Jobs {
		c.jobChanged(id)
	}
	for _, id := range c.delta.Apps {
		if a := c.st.App(id); a != nil && !c.delta.Covers(a) {
			c.begin(now, c.watchTable(id), out)
		}
	}
}

// indexLater indexes a large change and pushes it to the servers incrementally.
func (c *Core) indexLater(now Now, out *Effects) {
	left := c.delta.Keep()
	if c.counting {
		left = slices.DeleteFunc(slices.Clone(left), func(ch state.PartitionChange) bool { return !c.has(ch.GPID) })
	}
	// became holds the new members, because the partitions may change again before they are
	// indexed. Large changes usually affect whole tables and leave no members; then it is nil.
	var became []move
	if slices.ContainsFunc(left, func(ch state.PartitionChange) bool { return c.st.Partition(ch.GPID).Members() > 0 }) {
		became = make([]move, len(left))
		for i := range left {
			became[i] = c.moveOf(left[i])
		}
	}
	c.late++
	c.begin(now, func(now Now, limit int, out *Effects) (int, bool) {
		some := left[:min(max(limit/looksPerChange, 1), len(left))]
		for i := range some {
			m := move{PartitionChange: some[i]}
			if became != nil {
				m = became[i]
			}
			if c.st.Partition(m.GPID) != nil {
				c.indexChange(now, m)
			}
		}
		c.push(now, some, nil, out)
		left = left[len(some):]
		if became != nil {
			became = became[len(some):]
		}
		if len(left) == 0 {
			c.late--
		}
		return len(some) * looksPerChange, len(left) == 0
	}, out)
}

// looksPerChange is the cost of indexing and pushing one change, in partition visits.
const looksPerChange = 4

// indexChange indexes the new members of a partition.
func (c *Core) indexChange(now Now, m move) {
	g := m.GPID
	if !c.awaitsSlowHandOver(g, m.primary) {
		c.settled(g)
	}
	c.countAll(&m)
	c.indexNewMembers(&m)
	if !m.OldPrimary.IsZero() && (m.primary.IsZero() || len(m.OldSecondaries) > len(m.secondaries)) {
		c.dropped[g] = now.Mono
	}
	if !c.st.App(g.App).Available() {
		delete(c.plans, g)
		delete(c.dropped, g)
		delete(c.ahead, g)
		delete(c.appointed, g)
		c.backups.ForgetPartition(g)
		c.duplications.ForgetPartition(g)
	}
	c.watch(g)
}

// watchTable checks all partitions of a table that changed as a whole. Partitions without a primary
// are queued already.
func (c *Core) watchTable(id int32) incrementalTask {
	next := 0
	return func(_ Now, limit int, _ *Effects) (visited int, done bool) {
		a := c.st.App(id)
		if a == nil {
			return 0, true
		}
		from := next
		next = min(from+limit, len(a.Partitions))
		for i := from; i < next; i++ {
			if g := (proto.GPID{App: id, Part: int32(i)}); c.has(g) && !a.Partitions[i].Primary.IsZero() {
				c.watch(g)
			}
		}
		return next - from, next == len(a.Partitions)
	}
}
