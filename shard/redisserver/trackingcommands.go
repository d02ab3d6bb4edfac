package redisserver

import (
	"slices"
	"strings"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/tracking"
)

// CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR.

// Limits of the prefixes of a connection.
const (
	maxPrefixes    = 1000
	maxPrefixBytes = 64 << 10
)

// trackingMode says for which keys a connection gets invalidations.
type trackingMode struct{ broadcast, optIn, optOut bool }

// trackingOptions are the arguments of CLIENT TRACKING.
type trackingOptions struct {
	trackingMode
	noLoop   bool
	prefixes []string
	target   *redirection
}

// isTrackingSubcommand reports whether a CLIENT command is one of this file.
func isTrackingSubcommand(words [][]byte) bool {
	return slices.Contains([]string{"tracking", "caching", "trackinginfo", "getredir"}, strings.ToLower(string(words[1])))
}

// runTracking executes such a command outside a transaction. A broadcasting client gets its reply
// when the primaries know its prefixes, because it may then read through any connection.
func runTracking(c *Conn, cmd *command) verdict {
	w := resp.Writer{V3: c.v3}
	started := trackingCommand(c, cmd.words, &w)
	if !started || !c.tracking.broadcast {
		c.replyEncoded(w.B)
		return proceed
	}
	client, table, reply := c.tracking.client, c.db.table, c.replyLater()
	var confirm func()
	confirm = func() {
		switch {
		case c.closed:
		case client.Waits(table):
			c.host.After(recheckInterval, confirm)
		default:
			client.Rely(table)
			reply(w.B)
		}
	}
	confirm()
	return proceed
}

// trackingInTransaction executes such a command after the commit of its transaction.
func trackingInTransaction(c *Conn, words [][]byte, w *resp.Writer) {
	if trackingCommand(c, words, w) {
		t := c.tracking
		if t.broadcast {
			t.client.Rely(c.db.table)
		}
		t.ownQueue.add(invalidation{}) // the reads of this transaction were not tracked
		t.ownQueue.scheduleSend()
	}
	if c.tracking != nil {
		c.tracking.cachingRequested = false // it has ended with the transaction
	}
}

// trackingCommand writes the reply, and reports whether the command has turned tracking on.
func trackingCommand(c *Conn, words [][]byte, w *resp.Writer) (started bool) {
	sub, problem := strings.ToLower(string(words[1])), ""
	switch {
	case sub == "tracking" && len(words) >= 3:
		problem = setTracking(c, words[2], words[3:])
		started = problem == "" && c.tracking.isOn()
	case sub == "caching" && len(words) == 3:
		problem = setCaching(c.tracking, strings.ToLower(string(words[2])))
	case sub == "trackinginfo" && len(words) == 2:
		c.tracking.writeTrackingInfo(w)
		return false
	case sub == "getredir" && len(words) == 2:
		w.Int(c.tracking.redirectionID())
		return false
	default:
		problem = "ERR wrong number of arguments for 'client|" + sub + "' command"
	}
	if problem != "" {
		w.Error(problem)
	} else {
		w.Status("OK")
	}
	return started
}

func setCaching(t *trackingState, value string) (problem string) {
	switch {
	case !t.isOn():
		return "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
	case value == "yes" && !t.optIn:
		return "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
	case value == "no" && !t.optOut:
		return "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
	case value != "yes" && value != "no":
		return "ERR syntax error"
	}
	t.cachingRequested = true
	return ""
}

func setTracking(c *Conn, state []byte, args [][]byte) (problem string) {
	var o trackingOptions
	switch problem = o.parse(c, args); {
	case problem != "":
		return problem
	case strings.EqualFold(string(state), "off"):
		c.tracking.stop()
		return ""
	case !strings.EqualFold(string(state), "on"):
		return "ERR syntax error"
	}
	if err := c.server.requireVersion(clusterversion.ClientTracking, "CLIENT TRACKING"); err != nil {
		return "ERR " + err.Error()
	}
	if problem = o.conflict(c.tracking); problem != "" {
		return problem
	}
	t := c.ensureTracking()
	if t.client == nil {
		t.client = &tracking.Client{Hub: c.host.(trackingHost).Tracking(), Cache: t, ID: c.id}
	}
	t.trackingMode, t.client.NoLoop = o.trackingMode, o.noLoop
	t.redirect(o.target)
	if o.broadcast && len(o.prefixes) == 0 {
		o.prefixes = []string{""}
	}
	if o.broadcast {
		t.client.AddPrefixes(o.prefixes)
	}
	return ""
}

func (o *trackingOptions) parse(c *Conn, args [][]byte) (problem string) {
	for i := 0; i < len(args); i++ {
		switch option, more := strings.ToLower(string(args[i])), i+1 < len(args); {
		case option == "bcast":
			o.broadcast = true
		case option == "optin":
			o.optIn = true
		case option == "optout":
			o.optOut = true
		case option == "noloop":
			o.noLoop = true
		case option == "prefix" && more:
			i++
			o.prefixes = append(o.prefixes, string(args[i]))
		case option == "redirect" && more && o.target != nil:
			return "ERR A client can only redirect to a single other client"
		case option == "redirect" && more:
			i++
			id, ok := resp.ParseInt(args[i])
			if !ok {
				return "ERR value is not an integer or out of range"
			}
			if o.target = redirectionTo(c, id); o.target == nil {
				return "ERR The client ID you want redirect to does not exist"
			}
		default:
			return "ERR syntax error"
		}
	}
	return ""
}

// redirectionTo returns the connection of this server with an ID, if it has the same user.
func redirectionTo(c *Conn, id int64) (found *redirection) {
	user := c.host.User()
	c.publishState()
	c.server.clients.each(func(s *clientState) {
		if s.id == id && s.user == user {
			found = &redirection{id: id, conn: s.conn, user: user}
		}
	})
	return found
}

// conflict returns the error for options that contradict each other or the connection's state.
func (o *trackingOptions) conflict(t *trackingState) (problem string) {
	const restart = " before disabling tracking for this client, and then re-enabling it with a different mode."
	switch on := t.isOn(); {
	case !o.broadcast && len(o.prefixes) > 0:
		return "ERR PREFIX option requires BCAST mode to be enabled"
	case on && o.broadcast != t.broadcast:
		return "ERR You can't switch BCAST mode on/off" + restart
	case o.broadcast && (o.optIn || o.optOut):
		return "ERR OPTIN and OPTOUT are not compatible with BCAST"
	case o.optIn && o.optOut:
		return "ERR You can't specify both OPTIN mode and OPTOUT mode"
	case on && (o.optIn && t.optOut || o.optOut && t.optIn):
		return "ERR You can't switch OPTIN/OPTOUT mode" + restart
	case on:
		return prefixConflict(t.client.Prefixes(), o.prefixes)
	}
	return prefixConflict(nil, o.prefixes)
}

func prefixConflict(existing, added []string) (problem string) {
	all, bytes := slices.Concat(existing, added), 0
	for _, prefix := range all {
		bytes += len(prefix)
	}
	if len(all) > maxPrefixes || bytes > maxPrefixBytes {
		return "ERR a connection may track 1000 prefixes with 64 KiB in all"
	}
	const rule = "'. Prefixes for a single client must not overlap."
	for i, prefix := range added {
		overlaps := func(other string) bool { return strings.HasPrefix(prefix, other) || strings.HasPrefix(other, prefix) }
		if at := slices.IndexFunc(existing, overlaps); at >= 0 {
			return "ERR Prefix '" + prefix + "' overlaps with an existing prefix '" + existing[at] + rule
		}
		if at := slices.IndexFunc(added[i+1:], overlaps); at >= 0 {
			return "ERR Prefix '" + prefix + "' overlaps with another provided prefix '" + added[i+1+at] + rule
		}
	}
	return ""
}
