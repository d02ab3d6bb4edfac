package redisserver

import (
	"strconv"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/databases"
)

// scope is the state that a command takes from its connection when it is accepted. Later commands
// change the connection's copy, so code that continues a command uses the copy in its Call,
// batchEntry or splitCommand, unless the command runs exclusively.
//
// The user and the protocol version need no copy: the commands that change them wait until all
// earlier ones are answered (redis.Barrier). The reply mode is kept in the command's pendingReply.
type scope struct {
	table    *routes.Table
	geoIndex *routes.Table // the index of table, if it is a geo table
	// layout is the layout for which the command's requests are built. Only callList.adaptToLayout
	// changes it, when the table has been replaced.
	layout keystore.Layout
	// tracksReads says that the client may cache the keys that the command reads.
	tracksReads bool
}

// database is the table that a connection has selected.
type database struct {
	scope  // The current command uses this copy.
	server *Server
	number int // number is 0 if the table was selected by name.
	byName bool
	// confirmedBy is the assigned list that is known to give the table its number, or nil.
	confirmedBy *databases.Numbering

	// layoutView is the view from which layout was read. staleView is a view that the meta servers
	// failed to refresh in time, so that no further refusal waits for it.
	layoutView, staleView *routes.View

	// listingTicket is the listing that the command with the number ticketCommand waits for.
	listingTicket databases.Ticket
	ticketCommand uint64
}

// resolveDatabase resolves the argument of SELECT.
func (s *Server) resolveDatabase(word []byte) (number int, table string, ok bool) {
	number, err := strconv.Atoi(string(word))
	if err != nil {
		return 0, string(word), len(word) > 0 && len(word) <= maxNameBytes
	}
	list := s.Databases()
	table, ok = list.Table(number)
	return number, table, ok && (number < len(list) || s.numbersByName())
}

func (d *database) switchTo(number int, table string) {
	d.number, d.table, d.geoIndex = number, d.server.Routes.Table(table), nil
	d.layoutView, d.staleView, d.confirmedBy, d.byName = nil, nil, nil, false
	if index, ok := d.server.Indexes[table]; ok {
		d.geoIndex = d.server.Routes.Table(index)
	}
}

// knowsLayout reports whether the table's routing information has arrived. If it is stale, the
// primaries refuse keys under the wrong hash keys.
func (d *database) knowsLayout() bool {
	view := d.table.View()
	if view == d.layoutView && view.Map != nil {
		return true
	}
	d.layoutView, d.layout = view, keystore.Layout{}
	switch {
	case view.Gone != proto.ErrOK:
		// This layout refuses no keys, so every command gets the error for a missing table. A geo
		// table is refused if it has any layout.
		d.layout.Single = d.geoIndex == nil
	case view.Map != nil:
		d.layout = keystore.LayoutNamed(view.Map.RedisLayout)
	default:
		return false
	}
	return true
}

// confirmRefusal postpones the refusal of a command for its table's layout until the routes are
// recent. No primary sees such a command, so nothing else would reveal that the table was replaced.
func (c *Conn) confirmRefusal(refusal verdict) verdict {
	d := &c.db
	if d.layoutView == d.staleView || d.table.Recent(d.layoutView) {
		return refusal
	}
	if c.awaitMetadata(routingTimeout) {
		return postpone
	}
	d.staleView = d.layoutView
	return refusal
}

// appearsAsOneServer reports whether the table's layout makes the cluster appear as one Redis
// server.
func (d *database) appearsAsOneServer() bool {
	m := d.table.View().Map
	return m != nil && (m.RedisLayout == proto.LayoutSingle || m.RedisLayout == proto.LayoutSpread)
}

// isStandalone reports whether the table presents itself as a Redis without cluster support.
func (d *database) isStandalone() bool {
	return d.appearsAsOneServer() || !d.server.reachesClusterClients(d.table)
}

// redirectsBySlot reports whether clients are sent to the primaries of their keys.
func (d *database) redirectsBySlot() bool {
	return d.layout.BySlot && d.server.reachesClusterClients(d.table)
}
