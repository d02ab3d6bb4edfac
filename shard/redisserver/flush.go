package redisserver

import (
	"bytes"
	"strings"

	"pegasus/clientlib/route"
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/network/routes"
)

const flushDisabled = "ERR flushing is disabled on this server, see redis.flush in its configuration: " +
	`set flush = "yes" in the section [redis] of every replica server, and restart them in turn`

// flushHandler returns the handler of FLUSHDB or FLUSHALL.
func flushHandler(tables func(*Conn) []*routes.Table) handler {
	return handler{
		check: func(c *Conn, cmd *command) verdict {
			if !redis.ValidFlushOptions(cmd.words[1:]) {
				return "ERR syntax error"
			}
			if !c.server.AllowFlush {
				return flushDisabled
			}
			return proceed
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
			c.transaction.hasFlush = true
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

func auditFlush(c *Conn, table *routes.Table, outcome string) {
	if a, ok := c.host.(auditingHost); ok {
		a.Audit("FLUSHDB", table.Name, outcome)
	}
}

// newFlushWalker returns the walker that empties a table with redis.Wipe.
func newFlushWalker() walker {
	cursorless := []byte("none") // the position in a partition whose primary's release knows no cursor
	return walker{
		begin: (*route.Map).Serving,
		request: func(position []byte) [][]byte {
			if bytes.Equal(position, cursorless) {
				return [][]byte{[]byte(redis.Wipe)}
			}
			return [][]byte{[]byte(redis.Wipe), position}
		},
		handleReply: func(text []byte) (next, reply []byte) {
			switch step, _, _ := resp.Cut(text); {
			case step.IsString():
				return step.Text, nil
			case string(text) == ":0\r\n":
				return nil, nil
			case text[0] == ':', bytes.HasPrefix(text, []byte("-ERR wrong number of arguments")):
				return cursorless, nil
			case bytes.Equal(text, errorText(proto.ErrOperationDisabled)): // the primary's setting differs
				return nil, []byte("-" + flushDisabled + "\r\n")
			}
			return nil, text
		},
		finalReply: func() []byte { return okReply },
	}
}

// flush deletes all keys of tables, a part of a partition at a time. Commands that follow wait.
func flush(c *Conn, tables []*routes.Table) {
	for _, t := range tables {
		if index, ok := c.server.Indexes[t.Name]; ok {
			tables = append(tables, c.server.Routes.Table(index))
		}
	}
	number := c.replies.add(pendingReply{missingParts: len(tables), split: redis.All, parts: make([][]byte, len(tables))})
	c.order.BeginExclusive()
	left := len(tables)
	for i, t := range tables {
		call := c.prepareWalk(number, true, newFlushWalker())
		step := call.convertReply
		call.replyPart, call.table = i, t
		auditFlush(c, t, "started") // the client may hang up before the end
		call.convertReply = func(call *Call, text []byte) ([]byte, bool) {
			text, done := step(call, text)
			if !done {
				return nil, false
			}
			if left--; left == 0 {
				c.order.EndExclusive()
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
