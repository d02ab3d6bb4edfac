package core

import (
	"maps"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// A write needs every member of its group, so one member with a full disk stops all writes of the
// group. If the others suffice, the group continues without it: it is removed like a slow or failed
// member. Its replica stays where it is and is the cheapest to take back once there is space.

const (
	// fullPatience is how long a disk may be full before its replicas leave their groups: a
	// compaction may free space.
	fullPatience = 15 * time.Second
	// roomPatience is how long a disk must have had space before it gets replicas again. If it
	// fills up again before longRoom is over, the wait doubles each time, up to longRoom; otherwise
	// members would keep leaving and returning.
	roomPatience = 10 * time.Second
	longRoom     = 5 * time.Minute
	logTag       = control.LogTag

	diskFull = 1 // DiskStatus.Status
)

// shortage is a disk that is or recently was full.
type shortage struct {
	full  bool
	wary  bool  // it gets no replicas
	since int64 // monotonic time since which it is full, or has room
	times int   // how often it was full
}

// next returns the new state after a report of the node; over means that the shortage can be
// forgotten.
func (s shortage) next(full bool, now int64) (next shortage, over bool) {
	switch room := time.Duration(now - s.since); {
	case full && !s.full:
		return shortage{full: true, wary: true, since: now, times: s.times + 1}, false
	case full:
		return s, false
	case s.full:
		s.full, s.since = false, now
		return s, false
	case room >= longRoom:
		return shortage{}, true
	default:
		s.wary = room < min(roomPatience<<min(s.times-1, 8), longRoom)
		return s, false
	}
}

// shortOf reports whether a disk is full or has not had space for long enough.
func (m *member) shortOf(tag string) bool { return m.short[tag].wary }

// noteSpace processes a node's report on its disks.
func (c *Core) noteSpace(now Now, m *member, out *Effects) {
	c.expireStall(now, m)
	if m.short == nil {
		m.short = make(map[string]shortage)
	}
	maps.DeleteFunc(m.short, func(tag string, _ shortage) bool {
		return !slices.ContainsFunc(m.disks, func(d proto.DiskStatus) bool { return d.Tag == tag })
	})
	news := false
	for i := range m.disks {
		d := &m.disks[i]
		old, known := m.short[d.Tag]
		if !known && d.Status != diskFull {
			continue
		}
		s, over := old.next(d.Status == diskFull, now.Mono)
		news = news || s.full && !old.full
		if over {
			delete(m.short, d.Tag)
		} else {
			m.short[d.Tag] = s
		}
	}
	if news {
		c.watchNode(now, m, out)
	}
}

// lacks returns the full disk among those that the node needs for its replica, or "".
func (m *member) lacks(g proto.GPID) string {
	if len(m.short) == 0 {
		return ""
	}
	if tag := m.loads.Of(g).DiskTag; m.short[tag].full {
		return tag
	}
	if m.short[logTag].full {
		return logTag
	}
	return ""
}

// gaveUp reports whether the node was removed from the group for a full disk that has not had space
// for long enough since.
func (m *member) gaveUp(g proto.GPID) bool {
	return m.shortOf(m.left[g])
}

// rejoinsFull reports whether a former member may return to its group although its disk is full.
// While the primary's disk is full too, the group takes no writes anyway, and needs its members
// for reads to survive the next restart.
func (c *Core) rejoinsFull(m *member, g proto.GPID, p *state.Partition) bool {
	primary := c.byID[p.Primary]
	return primary != nil && primary.lacks(g) != "" && m.usable() && c.st.Node(m.id).Mode == state.NodeInService &&
		slices.ContainsFunc(m.disks, func(d proto.DiskStatus) bool { return d.Status == diskFull })
}

// discardIfOversized returns the order for a closed replica of a server with a full disk. Deletes
// do not reach a replica that has left its group, so it would keep the disk full for ever. It goes
// if at least two working members remain, and a new copy would be at least a fifth smaller. Without
// that margin, the server would fill up with the same data again and again.
func (c *Core) discardIfOversized(m *member, g proto.GPID) (order proto.Discard, ok bool) {
	a, p := c.st.App(g.App), c.st.Partition(g)
	if len(m.short) == 0 || p == nil || !a.Available() || p.IsMember(m.id) || c.asks[g] != nil || c.ahead[g] ||
		p.Members() < max(2, int(c.MinReplicas(a))) || c.st.ClusterVersion() < clusterversion.ExpendableReplicas {
		return order, false
	}
	var size int64
	for _, n := range append([]proto.NodeID{p.Primary}, p.Secondaries...) {
		other := c.byID[n]
		if other == nil || !other.usable() || other.failure(g) != "" || !other.loads.Has(g) {
			return order, false
		}
		size = max(size, other.loads.Of(g).Bytes+other.loads.Of(g).UnflushedBytes)
	}
	return proto.Discard{GPID: g, Ballot: p.Ballot, Expendable: true, AboveBytes: size + size/4 + 1<<20}, true
}

// relieve decides what to do about a member with a full disk: a primary hands over, a secondary is
// removed. It does nothing unless the others can take writes without that member.
func (c *Core) relieve(now Now, g proto.GPID, a *state.App, primary *member) (act action, ok bool) {
	p := &a.Partitions[g.Part]
	var full *member
	for _, n := range append([]proto.NodeID{p.Primary}, p.Secondaries...) {
		m := c.byID[n]
		switch {
		case m == nil || !m.usable() || m.failure(g) != "":
			return action{}, false
		case m.lacks(g) == "":
		case full != nil:
			return action{}, false
		default:
			full = m
		}
	}
	if full == nil || p.Members()-1 < int(c.MinReplicas(a)) || now.Mono-full.short[full.lacks(g)].since < int64(fullPatience) {
		return action{}, false
	}
	if full == primary {
		best := c.bestSecondary(now, g, p)
		return action{typ: proto.CTUpgradeToPrimary, node: best.id, to: primary}, true
	}
	if full.left == nil {
		full.left = make(map[proto.GPID]string)
	}
	full.left[g] = full.lacks(g)
	return action{typ: proto.CTRemove, node: full.id, to: primary}, true
}
