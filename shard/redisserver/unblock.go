package redisserver

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/inspect"
)

const unblockedReply = "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"

// unblockClient runs CLIENT UNBLOCK. It reaches the same clients as CLIENT KILL.
func unblockClient(c *Conn, cmd *command) verdict {
	args := toStrings(cmd.words[2:])
	if len(args) == 0 {
		return "ERR wrong number of arguments for 'client|unblock' command"
	}
	if len(args) > 2 {
		return "ERR unknown subcommand or wrong number of arguments for 'unblock'. Try CLIENT HELP."
	}
	u := inspect.Unblock{WithError: len(args) == 2 && strings.EqualFold(args[1], "error")}
	if len(args) == 2 && !u.WithError && !strings.EqualFold(args[1], "timeout") {
		return "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"
	}
	var err error
	if u.ID, err = strconv.ParseInt(args[0], 10, 64); err != nil {
		return "ERR value is not an integer or out of range"
	}
	if c.inquiryMustWait(cmd) {
		return postpone
	}
	if v := c.server.gateCommand(clusterversion.ClientUnblock, "client unblock"); c.db.appearsAsOneServer() && v != proceed {
		return v
	}
	filter := inspect.ClientFilter{IDs: []int64{u.ID}, Blocked: true}
	user := c.host.User()
	if c.host.(pubSubHost).Restricted() {
		filter.User = &user
	}
	in := c.newInquiry(c.db.appearsAsOneServer())
	in.ask(&inspect.Query{Clients: &filter}, func(reports []inspect.Report) {
		if len(sortedClients(reports)) == 0 {
			in.reply(func(w *resp.Writer) { w.Int(0) })
			return
		}
		in.applyChange(&inspect.Query{Unblock: &u}, []byte(":1\r\n"), func(reports []inspect.Report) []byte {
			var w resp.Writer
			w.Yes(slices.ContainsFunc(reports, func(r inspect.Report) bool { return r.Unblocked }))
			return w.B
		})
	})
	return proceed
}

// Unblock implements inspect.Client. It moves the timeout to the past, so an attempt that is under
// way still delivers its element.
func (i inspectedConn) Unblock(withError bool) bool {
	b := i.conn.blocked
	if b == nil {
		return false
	}
	b.timeout, b.unblockWithError = time.Nanosecond, withError
	i.conn.host.Soon()
	return true
}
