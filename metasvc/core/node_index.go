package core

import (
	"encoding/binary"
	"slices"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Indexes that save the leader from scanning all partitions for each server, or all servers for
// each partition.

// census caches the node counts until a node joins, leaves, dies or returns.
type census struct {
	alive, all int
	known      bool
}

// opening is a node that can accept new replicas.
type opening struct {
	*member
	zone  int32 // see openings
	black bool  // blacklisted: it gets no secondaries
	free  int64 // MB on its disks
	sum   load
}

// candidateCache caches the nodes that can accept replicas, in the order of members, and their
// loads for the tables that were queried. It is reset by any event that may change the list.
type candidateCache struct {
	nodes  []opening
	tables map[int32][]load
	zones  map[string]int32 // numbers of the zones where they are; 0: the node is in none
}

// maxTallied bounds the tables whose loads are cached.
const maxTallied = 1 << 10

// candidatesFor returns the nodes that can accept replicas, and the load of each for a table.
func (c *Core) candidatesFor(app int32) ([]opening, []load) {
	if c.open.nodes == nil {
		c.open = candidateCache{make([]opening, 0, len(c.members)), make(map[int32][]load), map[string]int32{"": 0}}
		c.visit(len(c.members))
		for _, m := range c.members {
			if c.takes(m) {
				m.open = len(c.open.nodes)
				zone, known := c.open.zones[c.st.Node(m.id).Zone]
				if !known {
					zone = int32(len(c.open.zones))
					c.open.zones[c.st.Node(m.id).Zone] = zone
				}
				c.open.nodes = append(c.open.nodes, opening{m, zone, c.st.BlackListed(m.id), m.freeMB(), m.load})
			}
		}
	}
	table := c.open.tables[app]
	if table == nil {
		table = make([]load, len(c.open.nodes))
		for i := range table {
			table[i] = c.open.nodes[i].of(app)
		}
		if len(c.open.tables) == maxTallied {
			clear(c.open.tables)
		}
		c.open.tables[app] = table
	}
	return c.open.nodes, table
}

// of returns the cached entry of a node, or nil.
func (k *candidateCache) of(m *member) *opening {
	if m.open < len(k.nodes) && k.nodes[m.open].member == m {
		return &k.nodes[m.open]
	}
	return nil
}

// tally keeps the loads of openings up to date.
func (k *candidateCache) tally(m *member, app int32, l load) {
	if o := k.of(m); o != nil {
		o.sum = m.load
		if table := k.tables[app]; table != nil {
			table[m.open] = l
		}
	}
}

// refreshCandidate updates the cache after a node has reported its disks.
func (c *Core) refreshCandidate(m *member) {
	if o := c.open.of(m); (o != nil) != c.takes(m) {
		c.open = candidateCache{}
	} else if o != nil {
		o.free = m.freeMB()
	}
}

// keepsCandidates reports whether an event usually leaves the set of candidate nodes unchanged. The
// handlers of these events reset the cache themselves when it does change.
func keepsCandidates(ev Event) bool {
	switch ev.(type) {
	case Committed, Beacon, Update, Report, Status, IntegrityNews, Tick:
		return true
	}
	return false
}

// zonesOf lists the zone of each member of a partition, omitting zones without a candidate node.
func (c *Core) zonesOf(p *state.Partition) []int32 {
	zones := make([]int32, 0, 8)
	add := func(id proto.NodeID) {
		if n := c.st.Node(id); n != nil && c.open.zones[n.Zone] != 0 {
			zones = append(zones, c.open.zones[n.Zone])
		}
	}
	add(p.Primary)
	for _, id := range p.Secondaries {
		add(id)
	}
	return zones
}

func countOf(zones []int32, zone int32) (n int) {
	for _, z := range zones {
		if z == zone {
			n++
		}
	}
	return n
}

// nodePartitions lists the partitions that may concern a node. It may hold stale entries and
// duplicates: readers check each entry anyway, and prune the list.
type nodePartitions struct {
	parts []proto.GPID
	limit int // the length at which it is pruned again
}

// fewNear is the slack below which pruning is not worthwhile.
const fewNear = 64

// indexPartition adds a partition to the list of a node.
func (c *Core) indexPartition(id proto.NodeID, g proto.GPID) {
	m := c.byID[id]
	if m == nil {
		return
	}
	m.near.parts = append(m.near.parts, g)
	if len(m.near.parts) > m.near.limit && !c.counting { // nothing is stale during the initial count
		c.partitionsOfNode(m)
	}
}

// indexNewMembers adds a partition to the lists of the nodes that a change made members. Former
// members already have it.
func (c *Core) indexNewMembers(m *move) {
	if m.OldPrimary.IsZero() {
		c.indexAllNodes(m.GPID, c.st.Partition(m.GPID))
		return
	}
	for _, id := range m.secondaries {
		if id != m.OldPrimary && !slices.Contains(m.OldSecondaries, id) {
			c.indexPartition(id, m.GPID)
		}
	}
	if m.primary != m.OldPrimary && !slices.Contains(m.OldSecondaries, m.primary) {
		c.indexPartition(m.primary, m.GPID)
	}
}

// indexAllNodes adds a partition to the lists of all nodes that it concerns.
func (c *Core) indexAllNodes(g proto.GPID, p *state.Partition) {
	if p.Fresh() && len(c.holders.of(g)) == 0 {
		return
	}
	c.indexPartition(p.Primary, g)
	for _, id := range p.Secondaries {
		c.indexPartition(id, g)
	}
	for _, id := range p.LastDrops {
		c.indexPartition(id, g)
	}
	for _, m := range c.holders.of(g) {
		c.indexPartition(m.id, g)
	}
}

// partitionsOfNode lists the partitions that concern a node, in order.
func (c *Core) partitionsOfNode(m *member) []proto.GPID {
	list := m.near.parts
	c.visit(len(list) / 4) // contiguous memory is cheap to scan
	slices.SortFunc(list, proto.GPID.Compare)
	var a *state.App
	list = slices.DeleteFunc(slices.Compact(list), func(g proto.GPID) bool {
		if a == nil || a.Info.AppID != g.App {
			a = c.st.App(g.App)
		}
		return a == nil || int(g.Part) >= len(a.Partitions) || !c.concerns(m, g, &a.Partitions[g.Part])
	})
	// The limits vary, or a change to a large table would prune all lists at once.
	room := len(list) + fewNear
	m.near = nodePartitions{list, len(list) + room + int(binary.BigEndian.Uint16(m.id[:])*0x9e35)%room}
	return list
}

// reports holds a node's latest report on each of its replicas.
type reports map[proto.GPID]*proto.ReplicaReport

// emptyReport is the empty report, for a replica that the node has not reported.
var emptyReport proto.ReplicaReport

// of returns the report on a replica, for reading.
func (r reports) of(g proto.GPID) *proto.ReplicaReport {
	if said := r[g]; said != nil {
		return said
	}
	return &emptyReport
}

// reported stores a node's report on a replica of p, which is nil for an unknown partition.
func (c *Core) reported(m *member, r *proto.ReplicaReport, p *state.Partition) {
	if old := m.reports[r.GPID]; old != nil {
		m.failed += failures(r) - failures(old)
		*old = *r
		return
	}
	m.failed += failures(r)
	m.reports[r.GPID] = r
	c.holders.add(r.GPID, m)
	if p == nil || !p.Concerns(m.id) { // otherwise it is already listed
		c.indexPartition(m.id, r.GPID)
	}
}

func failures(r *proto.ReplicaReport) int {
	if r.Failure != "" {
		return 1
	}
	return 0
}

// failure returns the failure that the node has reported for a replica, or "".
func (m *member) failure(g proto.GPID) string {
	if m.failed == 0 { // avoids a cache miss on the report
		return ""
	}
	return m.reports.of(g).Failure
}

// unreported forgets a replica of a node.
func (c *Core) unreported(m *member, g proto.GPID) {
	m.failed -= failures(m.reports.of(g))
	delete(m.reports, g)
	c.holders.remove(g, m)
}

// unreportedAll forgets all replicas of a node.
func (c *Core) unreportedAll(m *member) {
	c.visit(len(m.reports))
	for g := range m.reports {
		c.unreported(m, g)
	}
}

// eachNodeOfPartition calls do for every connected node that a partition concerns, perhaps more
// than once.
func (c *Core) eachNodeOfPartition(g proto.GPID, p *state.Partition, do func(*member)) {
	named := func(id proto.NodeID) {
		if m := c.byID[id]; m != nil && m.link != 0 {
			do(m)
		}
	}
	named(p.Primary)
	for _, id := range p.Secondaries {
		named(id)
	}
	for _, id := range p.LastDrops {
		named(id)
	}
	for _, m := range c.holders.of(g) {
		if m.link != 0 {
			do(m)
		}
	}
}

// eachNodeOfTable calls do once for every connected node that a table concerns.
func (c *Core) eachNodeOfTable(a *state.App, do func(*member)) {
	c.marks++
	left := len(c.byLink)
	for i := range a.Partitions {
		c.visit(1)
		if left == 0 {
			return
		}
		c.eachNodeOfPartition(proto.GPID{App: a.Info.AppID, Part: int32(i)}, &a.Partitions[i], func(m *member) {
			if m.marked != c.marks {
				m.marked = c.marks
				left--
				do(m)
			}
		})
	}
}
