package redisserver

import (
	"errors"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/databases"
)

// The meta leader assigns the list of databases when it admits the server, and may replace it
// later. No command uses a table by a number that the current list gives to another table.

// Databases returns the list in force. It must not be changed.
func (s *Server) Databases() databases.Numbering {
	if list := s.assigned.Load(); list != nil {
		return *list
	}
	return s.Tables
}

// SetDatabases replaces the list in force, which must not be empty.
func (s *Server) SetDatabases(list databases.Numbering) {
	if s.Catalog != nil {
		s.Catalog.SetNumbering(list)
	}
	s.assigned.Store(&list)
}

var errRenumbered = errors.New("the cluster has given the number of this database to another table; reconnect")

// confirmDatabase checks the selected table against the list in force. It ends a connection whose
// number has changed its table, as the restart for a new redis.tables does: its transaction, its
// subscriptions and the client's cache belong to the previous table.
func (c *Conn) confirmDatabase() verdict {
	d, list := &c.db, c.server.assigned.Load()
	if list == nil {
		switch {
		case c.server.readinessState() != readiness.Joining:
			return proceed
		case c.awaitCluster():
			return postpone
		}
		return verdict("ERR " + proto.ErrTimeout.String())
	}
	if table, _ := list.Table(d.number); !d.byName && table != d.table.Name {
		return c.refuseAndClose(errRenumbered)
	}
	d.confirmedBy = list
	return proceed
}
