package inspect

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// PartitionIterator iterates over the partitions of all tables, one piece per iteration of the
// driver's loop. The cluster may change between two pieces. The zero value starts at the first
// table.
type PartitionIterator struct{ at proto.GPID }

// IterateFrom returns an iterator that starts at a table. A caller that wants only this table stops
// at the next one.
func IterateFrom(app int32) PartitionIterator { return PartitionIterator{proto.GPID{App: app}} }

// VisitPartitions calls show for the next piece, with the partitions [from, to) of each table in
// the order of table IDs; from is 0 at the start of a table. Dropped tables are shown too, without
// partitions. The iteration ends when show returns false. more is false when nothing is left.
func (c *Controller) VisitPartitions(t *PartitionIterator, show func(a *state.App, from, to int) bool) (more bool) {
	for left := control.PieceSize; left > 0; {
		rest := c.State().TablesFrom(t.at.App)
		if len(rest) == 0 {
			return false
		}
		a, from := rest[0], 0
		if a.Info.AppID == t.at.App {
			from = int(t.at.Part)
		}
		to := 0
		if a.Available() {
			to = max(from, min(len(a.Partitions), from+left))
		}
		visited := 1 + max(to-from, 0)
		c.Visit(visited)
		left -= visited
		if (from == 0 || from < to) && !show(a, from, to) {
			return false
		}
		t.at = proto.GPID{App: a.Info.AppID, Part: int32(to)}
		if !a.Available() || to >= len(a.Partitions) {
			t.at = proto.GPID{App: a.Info.AppID + 1}
		}
	}
	return true
}

// Listed are the ids of the registered nodes that have an address, in the order of the addresses.
func (c *Controller) Listed() []proto.NodeID {
	var ids []proto.NodeID
	for _, m := range c.ListedMembers() {
		ids = append(ids, m.ID())
	}
	return ids
}

// VisitNodes calls show for some of the nodes, and returns the rest for a later iteration.
func (c *Controller) VisitNodes(now control.Now, ids []proto.NodeID, show func(*NodeLook)) (others []proto.NodeID) {
	for left := control.PieceSize; left > 0 && len(ids) > 0; ids = ids[1:] {
		m := c.Member(ids[0])
		if m == nil || c.State().Node(m.ID()) == nil {
			continue
		}
		look := c.lookAt(now, m)
		show(&look)
		c.Visit(1 + len(m.Loads().All()))
		left -= 1 + len(m.Reports()) + len(m.Loads().All())
	}
	return ids
}

// LoadOf returns the load that the primary of a partition last reported, with the reads of its
// secondaries, or nil. The caller must not modify it.
func (c *Controller) LoadOf(a *state.App, i int) *proto.ReplicaLoad {
	g := proto.GPID{App: a.Info.AppID, Part: int32(i)}
	if m := c.Member(a.Partitions[i].Primary); m != nil && m.Loads().Has(g) {
		return c.WithSecondaryReads(a, i, m.Loads().Of(g))
	}
	return nil
}
