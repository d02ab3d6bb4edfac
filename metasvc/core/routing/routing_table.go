package routing

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Table is the routing table for a client that opens a table. Apache Pegasus clients want every
// partition with its members, which is ten megabytes for 65,536 partitions. So it is built in
// pieces, each in another iteration of the driver's loop. Partitions may change between two pieces.
// That is harmless: any answer can be outdated when it arrives, and the replica servers then tell
// the client so.
type Table struct {
	// Revision is that of the state when the answer was begun. As long as nothing changes, another
	// answer would be the same.
	Revision int64

	query  *proto.QueryCfgRequest
	answer proto.QueryCfgResponse
	table  *state.App
	named  []int32 // the partitions that were asked for; nil: all
	of     int     // number of partitions in the answer
	shown  int
	pieces [][]proto.PartitionConfiguration
	shards map[proto.NodeID]bool // servers in answer.Shards; nil: they are not wanted
}

// RoutingTable begins the answer to a configuration query.
func (c *Controller) RoutingTable(r *proto.QueryCfgRequest) *Table {
	p := &Table{Revision: c.State().Revision(), query: r}
	a := c.State().AppByName(r.AppName)
	if a == nil {
		p.answer.Err = proto.ErrObjectNotFound
		return p
	}
	if p.answer.Err = a.Busy(); p.answer.Err != proto.ErrOK {
		return p
	}
	count := served(a, r)
	p.table, p.answer = a, proto.QueryCfgResponse{AppID: a.Info.AppID, PartitionCount: count, IsStateful: a.Info.IsStateful}
	p.answer.RedisSlots = r.WantShards != nil && *r.WantShards && a.Info.RedisSlots()
	p.answer.RedisSingle = r.WantShards != nil && *r.WantShards && a.Info.RedisLayout() == proto.LayoutSingle
	p.answer.RedisSpread = r.WantShards != nil && *r.WantShards && a.Info.RedisLayout() == proto.LayoutSpread
	p.answer.LocalReads = r.WantShards != nil && *r.WantShards && a.Info.LocalReads()
	// The order and repetitions of the request are kept, and indices out of range are left out, as
	// Apache Pegasus does. A request has no reason to name more partitions than the largest table
	// has.
	for _, i := range r.PartitionIndices[:min(len(r.PartitionIndices), state.MaxAppPartitions)] {
		if i >= 0 && i < count {
			p.named = append(p.named, i)
		}
	}
	if len(r.PartitionIndices) == 0 && r.Short {
		p.answer.Short = c.shortly(a, count, p.answer.LocalReads)
		return p
	}
	if p.of = len(p.named); p.of == 0 {
		p.of = int(count)
	}
	if r.WantShards != nil && *r.WantShards {
		p.answer.Shards, p.shards = []proto.ServerShards{}, make(map[proto.NodeID]bool)
	}
	return p
}

// served returns the partition count that a client is given.
func served(a *state.App, r *proto.QueryCfgRequest) int32 {
	if a.Splitting && r.Served != nil && *r.Served {
		return a.Parents()
	}
	return a.Info.PartitionCount
}

// ManyKnown reports whether LastKnown would take more than one piece.
func (c *Controller) ManyKnown(r *proto.QueryCfgRequest) bool {
	a := c.State().AppByName(r.AppName)
	return a != nil && a.Busy() == proto.ErrOK && (!r.Short || len(r.PartitionIndices) > 0) && max(len(a.Partitions), len(r.PartitionIndices)) > control.PieceSize
}

// ExtendRoutingTable adds a piece to an answer; more is false after the last one. It starts over if
// the table was dropped or its partition count has changed meanwhile.
func (c *Controller) ExtendRoutingTable(p *Table) (more bool) {
	if a := p.table; p.shown > 0 && (c.State().AppByName(p.query.AppName) != a || served(a, p.query) != p.answer.PartitionCount) {
		*p = *c.RoutingTable(p.query)
	}
	if p.shown == p.of {
		return false
	}
	a, to := p.table, min(p.of, p.shown+control.PieceSize)
	c.Visit(to - p.shown)
	piece := make([]proto.PartitionConfiguration, 0, to-p.shown)
	for ; p.shown < to; p.shown++ {
		i := int32(p.shown)
		if p.named != nil {
			i = p.named[p.shown]
		}
		piece = append(piece, c.Configuration(a, i))
		if p.shards != nil {
			c.addShards(p, a.Partitions[i].Primary)
			for _, s := range a.Partitions[i].Secondaries {
				c.addShards(p, s)
			}
		}
	}
	p.pieces = append(p.pieces, piece)
	return p.shown < p.of
}

// addShards lists a server that has per-shard ports, or any server if its zone is needed. Each
// server is listed once, in order of appearance.
func (c *Controller) addShards(p *Table, id proto.NodeID) {
	if p.shards[id] {
		return
	}
	p.shards[id] = true
	n, withZone := c.State().Node(id), p.answer.LocalReads
	if n != nil && (n.ShardPort > 0 && n.Shards > 0 || withZone && n.Address.IsValid()) {
		p.answer.Shards = append(p.answer.Shards, describe(n, withZone))
	}
}

// describe returns the entry of a server in a routing table.
func describe(n *state.Node, withZone bool) proto.ServerShards {
	s := proto.ServerShards{Server: n.IP, HPServer: n.Address, Count: n.Shards, First: n.ShardPort}
	if withZone {
		s.Zone = n.Zone
	}
	return s
}

// Answer returns the complete response. It does not use the leader.
func (p *Table) Answer() *proto.QueryCfgResponse {
	if len(p.pieces) > 0 {
		p.answer.Partitions, p.pieces = slices.Concat(p.pieces...), nil
	}
	return &p.answer
}

// Query builds a whole answer in one step.
func (c *Controller) Query(r *proto.QueryCfgRequest) *proto.QueryCfgResponse {
	p := c.RoutingTable(r)
	for more := true; more; {
		more = c.ExtendRoutingTable(p)
	}
	return p.Answer()
}

// LastKnown answers a table query from the state that this meta server has applied, even if it does
// not lead. It returns nil if that state has no such available table: the table may have been
// created since, so only a leader can report it missing.
func (c *Controller) LastKnown(r *proto.QueryCfgRequest) *proto.QueryCfgResponse {
	if q := c.Query(r); q.Err == proto.ErrOK {
		return q
	}
	return nil
}
