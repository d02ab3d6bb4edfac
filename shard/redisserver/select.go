package redisserver

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/databases"
)

// SELECT, and the list of the databases that exist. Package databases has the rule for their
// numbers.

// numbersByName reports whether tables outside of redis.tables have numbers. A server of an earlier
// release would leave them out of FLUSHALL.
func (s *Server) numbersByName() bool { return s.Catalog != nil && s.namingRuleRefusal() == nil }

func (s *Server) namingRuleRefusal() error {
	return s.requireVersion(clusterversion.NumberedDatabases, "a database outside of redis.tables")
}

// listing returns the databases as last known.
func (s *Server) listing() databases.Listing {
	if !s.numbersByName() {
		return databases.Listing{Tables: s.Databases(), Recent: true}
	}
	return s.Catalog.Listing()
}

// recentListing returns false while the command has to wait for a recent listing. Without an answer
// from the meta servers, it uses the last one.
func (c *Conn) recentListing() (l databases.Listing, ready bool) {
	l = c.server.listing()
	return l, l.Recent || l.Stalled || !c.awaitMetadata(routingTimeout)
}

// currentListing reports whether the listing is newer than the command. If not, one is on its way.
func (c *Conn) currentListing() (l databases.Listing, current bool) {
	if !c.server.numbersByName() {
		return c.server.listing(), true
	}
	if c.db.listingTicket == 0 || c.db.ticketCommand != c.commandCount {
		c.db.listingTicket, c.db.ticketCommand = c.server.Catalog.Refresh(), c.commandCount
	}
	l = c.server.listing()
	return l, l.Ticket >= c.db.listingTicket
}

// awaitDatabaseCount postpones a CONFIG GET that includes the number of databases.
func awaitDatabaseCount(c *Conn, cmd *command) verdict {
	matches := func(pattern []byte) bool { return redis.Match(bytes.ToLower(pattern), []byte("databases")) }
	if !cmd.inTransaction && slices.ContainsFunc(cmd.words[2:], matches) {
		if _, ready := c.recentListing(); !ready {
			return postpone
		}
	}
	return proceed
}

var errUnlisted = errors.New("the meta servers have not listed the databases")

// checkSelect checks that a number outside of redis.tables has a table. It refuses a number only by
// a listing that is newer than the command, so a database works as soon as it has been created.
func checkSelect(c *Conn, cmd *command) verdict {
	number, _, ok := c.server.resolveDatabase(cmd.words[1])
	if !ok || number < len(c.server.Databases()) {
		return proceed
	}
	if l := c.server.listing(); l.Recent && l.Has(number) {
		return proceed
	}
	switch l, current := c.currentListing(); {
	case !current && !(l.Stalled && l.Has(number)) && c.awaitCluster():
		return postpone
	case l.Has(number):
		return proceed
	case current:
		return verdict(c.server.noDatabaseError(cmd.words[1]))
	}
	return c.refuseAndClose(errUnlisted)
}

// refuseAndClose makes a refusal the last reply, so that no pipelined command runs in the wrong
// database.
func (c *Conn) refuseAndClose(why error) verdict {
	c.closeReason = why
	c.host.After(0, func() {
		if !c.closed {
			c.flushReplies()
		}
	})
	return verdict("LOADING " + why.Error())
}

func selectTable(c *Conn, words [][]byte, w *resp.Writer) {
	if number, table, ok := c.server.resolveDatabase(words[1]); ok {
		if table != c.db.table.Name {
			c.order.ChangeTable()
		}
		c.db.switchTo(number, table)
		_, err := strconv.Atoi(string(words[1]))
		c.db.byName = err != nil
		c.updateMemoryOwner()
		w.Status("OK")
	} else {
		w.Error(c.server.noDatabaseError(words[1]))
	}
}

// noDatabaseError returns the error for an argument of SELECT that has no table.
func (s *Server) noDatabaseError(word []byte) string {
	const text = "ERR DB index is out of range" // clients match it
	number, err := strconv.Atoi(string(word))
	if err != nil || number < 0 || s.Catalog == nil {
		return text
	}
	table, ok := s.Databases().Table(number)
	switch err := s.namingRuleRefusal(); {
	case number >= databases.Limit:
		return fmt.Sprintf("%s: a number above %d must be in redis.tables; SELECT also takes the name of a table", text, databases.Limit-1)
	case !ok:
		return fmt.Sprintf("%s: redis.tables gives the table %s another number; choose another database, or extend redis.tables", text, databases.Name(number))
	case err != nil:
		return text + ": " + err.Error()
	}
	const mark = proto.EnvRedisNumbered + "=true"
	return fmt.Sprintf("%s: add database %d with `%s`; an existing table %s needs only the setting %s",
		text, number, s.createCommand(table), table, mark)
}

// createCommand returns the shell command that creates a table for Redis clients.
func (s *Server) createCommand(table string) string {
	command := "pegasus-shell create " + table + " -e " + proto.EnvRedisLayout + "=" + proto.LayoutSpread
	list := s.Databases()
	if number, ok := list.Number(table); ok && number >= len(list) {
		command += "," + proto.EnvRedisNumbered + "=true"
	}
	return command
}

// missingTableReply returns the reply to a command on a table that does not exist.
func (s *Server) missingTableReply(table string) []byte {
	text := "ERR " + proto.ErrAppNotExist.String() + " there is no table " + proto.Printable(table)
	geo := false // such tables cannot have a layout
	for points, index := range s.Indexes {
		geo = geo || table == points || table == index
	}
	if !geo && proto.ValidTableName(table) {
		text += ": create it with `" + s.createCommand(table) + "`"
	}
	var w resp.Writer
	w.Error(text)
	return w.B
}
