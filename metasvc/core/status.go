package core

import (
	"math"

	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// What nodes tell of themselves from time to time: disks, loads, and replicas that lie there unused. Placement and balance
// weigh it; nothing of it decides who is a member.

// Status is a node's report of that kind.
type Status struct {
	Link uint64
	Msg  *proto.NodeStatusReport
}

func (Status) event() {}

// idle is a closed replica of a node, as far as this leader followed it.
type idle struct {
	since int64 // monotonic time since which nobody needs it; 0: somebody might
	seen  int   // reports that listed it since then
	told  int64 // when the node was told to discard it
}

// Discarding: a replica must have been without use for StaleDelay and been listed this often; then the node is told, again
// after a while if it is listed still. One report is never enough.
const (
	discardReports = 3
	discardAgain   = 60e9
)

// siftAgain is after how long what a node reported is compared with what it lists although it says
// that nothing went.
const siftAgain = 30e9

func (c *Core) status(now Now, e Status, out *Effects) {
	m := c.byLink[e.Link]
	if m == nil || m.id != e.Msg.Node {
		return
	}
	m.disks = e.Msg.Disks
	m.statusAt = now.Mono
	c.identities.NoteStatus(e.Msg)
	m.unsure = !m.loads.Take(e.Msg)
	c.noteSpace(now, m, out)
	c.refreshCandidate(m)
	c.catalog.NoteFileLimit(e.Msg, len(m.loads.All()))
	closed := make(map[proto.GPID]idle, len(e.Msg.Closed))
	for _, g := range e.Msg.Closed {
		closed[g] = c.discard(now, m, g, m.closed[g], out)
		if p := c.st.Partition(g); p != nil && p.Orphan() {
			c.watch(g)
		}
	}
	if len(m.short) > 0 { // the replicas of an expired table may lack the space to close
		for _, l := range m.loads.All() {
			if c.drops.Witnessed(l.GPID.App) && c.st.Forgotten(l.GPID.App) {
				closed[l.GPID] = c.discard(now, m, l.GPID, m.closed[l.GPID], out)
			}
		}
	}
	same := e.Msg.Changes && len(e.Msg.Gone) == 0 && len(closed) == len(m.closed)
	if m.closed = closed; same && now.Mono-m.sifted < siftAgain {
		return
	}
	m.sifted = now.Mono
	c.sift(m)
}

// sift forgets the replicas that a node reported and lists nowhere: they are not there any more.
// Members are left out, as a replica may have been made this moment.
func (c *Core) sift(m *member) {
	c.visit(len(m.reports))
	for g := range m.reports {
		_, isClosed := m.closed[g]
		if p := c.st.Partition(g); !m.loads.Has(g) && !isClosed && (p == nil || !p.IsMember(m.id)) {
			c.unreported(m, g)
			if p != nil && p.Rupture > 0 {
				c.watch(g)
			}
		}
	}
}

// discard tells a node to throw a closed replica aside, once it is certain that nobody needs it.
func (c *Core) discard(now Now, m *member, g proto.GPID, was idle, out *Effects) idle {
	order := proto.Discard{GPID: g}
	ballot, useless := c.useless(m, g)
	if useless {
		order.Ballot = ballot
		order.Expendable = c.drops.Witnessed(g.App) && c.st.ClusterVersion() >= clusterversion.ExpendableReplicas
	} else {
		order, useless = c.discardIfOversized(m, g)
	}
	if !useless || c.Level() < proto.LevelSteady {
		return idle{}
	}
	if was.since == 0 {
		was.since = now.Mono
	}
	was.seen++
	delay := c.st.NumberOption(state.OptStaleDelay, c.opt.StaleDelay.Milliseconds()) * 1e6
	if order.AboveBytes > 0 {
		delay = int64(fullPatience) // members that have just started have measured their stores by then
	} else if order.Expendable && len(m.short) > 0 {
		delay = 0
	}
	if was.seen < discardReports || now.Mono-was.since < delay || was.told != 0 && now.Mono-was.told < discardAgain {
		return was
	}
	was.told = now.Mono
	c.sendDiscardOrder(m, &order, out)
	return was
}

// sendDiscard has a node set a replica aside: in quarantine if it may hold writes that the partition
// has gone on without, else as garbage.
func (c *Core) sendDiscard(m *member, g proto.GPID, ballot proto.Ballot, out *Effects) {
	c.sendDiscardOrder(m, &proto.Discard{GPID: g, Ballot: ballot}, out)
}

// sendDiscardOrder adds the conditions for a quarantine to an order, and sends it.
func (c *Core) sendDiscardOrder(m *member, order *proto.Discard, out *Effects) {
	g := order.GPID
	if p := c.st.Partition(g); p != nil {
		if primary := c.byID[p.Primary]; primary != nil {
			order.Resumed = primary.reports.of(g).Resumed
		}
		if m.reports[g] != nil {
			order.Quarantine = c.misfit(m, g, p)
		} else {
			order.QuarantineBelow = p.Rupture
		}
	}
	out.Send = append(out.Send, Send{Link: m.link, Kind: proto.PeerDiscard, Msg: order})
}

// useless tells whether a closed replica serves no purpose any more: its table was forgotten after its time, or its
// partition has all the members that it wants, all alive and well, and this node is none of them. Tables that meta does not
// know are left alone: it may be meta that lost its memory.
func (c *Core) useless(m *member, g proto.GPID) (proto.Ballot, bool) {
	a := c.st.App(g.App)
	if a == nil {
		expired := c.st.Forgotten(g.App)
		return math.MaxInt64, expired
	}
	p := c.st.Partition(g)
	if p == nil && a.Available() && g.Part >= int32(len(a.Partitions)) {
		return 0, true // a child of a split that was canceled; the ballot 0 says that it was never registered
	}
	if !a.Available() || p == nil || p.IsMember(m.id) || !c.sound(a, g) || c.moving(g) || c.asks[g] != nil {
		return 0, false
	}
	if r, ok := m.reports[g]; ok && r.Ballot > p.Ballot {
		return 0, false
	}
	return p.Ballot, p.Ballot > 0
}

// full tells whether a node has no disk left with room for another replica, by its own word.
func (m *member) full() bool {
	if m.shortOf(logTag) {
		return true
	}
	for i := range m.disks {
		if m.roomy(&m.disks[i]) {
			return false
		}
	}
	return len(m.disks) > 0
}

// roomy tells whether a disk may get replicas.
func (m *member) roomy(d *proto.DiskStatus) bool {
	return d.Status == 0 && !m.shortOf(d.Tag) && d.Tag != logTag
}

// freeMB is the room on the node's good disks; -1 when it has not said.
func (m *member) freeMB() int64 {
	free := int64(-1)
	for i := range m.disks {
		if d := &m.disks[i]; m.roomy(d) {
			free = max(free, 0) + d.AvailableMB
		}
	}
	return free
}
