package redisserver

import (
	"bytes"
	"strings"

	"pegasus/engine/redis"
	"pegasus/shard/internal/routes"
)

const flushDisabled = "ERR flushing is disabled on this server, see redis.flush in its configuration: " +
	`set flush = "yes" in the section [redis] of every replica server, and restart them in turn`

// flushHandler returns the handler of FLUSHDB or FLUSHALL.
func flushHandler(tables func(*Conn) []*routes.Table) handler {
	return handler{
		check: func(c *Conn, _ *command) verdict {
			if c.server.Flush {
				return proceed
			}
			for _, t := range tables(c) {
				auditFlush(c, t, "refused")
			}
			return flushDisabled
		},
		run: func(c *Conn, cmd *command) verdict {
			if cmd.Name == "flushall" {
				if v := awaitAllDatabases(c); v != proceed {
					return v
				}
			}
			flush(c, tables(c))
			return proceed
		},
		queue: func(c *Conn, cmd *command) verdict {
			c.transaction.flushes = true
			return queueForPrimary(c, cmd)
		},
	}
}

func selectedTable(c *Conn) []*routes.Table { return []*routes.Table{c.db.table} }

func numberedTables(c *Conn) (tables []*routes.Table) {
	for _, name := range c.server.listing().Tables {
		if name != "" {
			tables = append(tables, c.server.Routes.Table(name))
		}
	}
	return tables
}

// awaitAllDatabases keeps FLUSHALL from missing a database that has just been added.
func awaitAllDatabases(c *Conn) verdict {
	switch _, current := c.currentListing(); {
	case current:
		return proceed
	case c.awaitCluster():
		return postpone
	}
	return "ERR ERR_TIMEOUT the meta servers did not list the databases, so nothing was deleted"
}

// auditor is a Host that keeps an audit log.
type auditor interface {
	Audit(command, table, outcome string)
}

func auditFlush(c *Conn, table *routes.Table, outcome string) {
	if a, ok := c.host.(auditor); ok {
		a.Audit("FLUSHDB", table.Name, outcome)
	}
}

// wiper steps through the partitions of a table with redis.Wipe.
type wiper struct {
	conn *Conn
	// cursorless is set for a partition whose primary is of a release that knows no cursor.
	cursorless bool
}

// advance takes the reply to a step. It prepares the next request, or returns the final reply.
func (w *wiper) advance(call *Call, text []byte) (final []byte) {
	switch header, rest, _ := bytes.Cut(text, []byte("\r\n")); {
	case string(header) == "$0", string(header) == ":0":
		part := nextPart(call.seen, call.part)
		if part == 0 {
			return okReply
		}
		w.cursorless = false
		w.conn.further(call, part, []byte(redis.Wipe), nil)
	case text[0] == '$':
		w.conn.further(call, call.part, []byte(redis.Wipe), bytes.TrimSuffix(rest, []byte("\r\n")))
	case text[0] == ':', !w.cursorless && bytes.HasPrefix(text, []byte("-ERR wrong number of arguments")):
		w.cursorless = true
		w.conn.further(call, call.part, []byte(redis.Wipe))
	default:
		return text
	}
	return nil
}

// flush deletes all keys of tables, a part of a partition at a time. Commands that follow wait.
func flush(c *Conn, tables []*routes.Table) {
	for _, t := range tables {
		if index, ok := c.server.Indexes[t.Name]; ok {
			tables = append(tables, c.server.Routes.Table(index))
		}
	}
	number := c.replies.add(answer{left: len(tables), split: redis.All, parts: make([][]byte, len(tables))})
	c.alone++
	left := len(tables)
	for i, t := range tables {
		call := c.partition(number, 0, true, []byte(redis.Wipe), nil)
		w := wiper{conn: c}
		call.piece, call.table = i, t
		auditFlush(c, t, "started") // the client may hang up before the end
		call.turn = func(call *Call, text []byte) ([]byte, bool) {
			if text = w.advance(call, text); text == nil {
				return nil, false
			}
			if left--; left == 0 {
				c.alone--
			}
			outcome := strings.TrimSpace(string(text[1:]))
			if text[0] == '+' {
				outcome = "ok"
			}
			auditFlush(c, t, outcome)
			return text, true
		}
		c.calls.start(call)
	}
}
