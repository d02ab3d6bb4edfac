package redisserver

import (
	"pegasus/engine/redis"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/tracking"
)

// The connection's side of client-side caching; see package tracking.

// trackingHost is a Host that supports tracking.
type trackingHost interface {
	pubSubHost
	// Tracking returns the subscriptions of the connection's loop.
	Tracking() *tracking.Hub
	// OnLoop runs fn on that loop. Any goroutine may call it.
	OnLoop(fn func())
}

// trackingState is the state of a connection that has had tracking on, or has received the
// invalidations of another. It implements tracking.Cache. A nil pointer tracks nothing.
type trackingState struct {
	conn   *Conn
	client *tracking.Client // nil while tracking is off
	trackingMode

	cachingRequested bool   // CLIENT CACHING applies to the next command or the open transaction
	readsEnd         uint64 // the number of the first reply after all tracked reads

	target          *redirection      // nil: the client gets its own invalidations
	ownQueue        invalidationQueue // caused by this connection's reads
	redirectedQueue invalidationQueue // redirected to this connection, and notices
}

// redirection is the connection that gets the invalidations of another.
type redirection struct {
	id       int64
	conn     *Conn // belongs to its own loop
	user     string
	isBroken bool
}

func (c *Conn) ensureTracking() *trackingState {
	if c.tracking == nil {
		t := &trackingState{conn: c}
		t.ownQueue = invalidationQueue{conn: c, memory: c.server.Memory.Account(membudget.Tracking, c.owner)}
		t.redirectedQueue = t.ownQueue
		c.tracking = t
	}
	return c.tracking
}

func (t *trackingState) isOn() bool { return t != nil && t.client != nil }

// tracksReads reports whether the reads of a command need a primary's record.
func (t *trackingState) tracksReads(in *scope) bool {
	return in.tracksReads && t.isOn() && !t.broadcast
}

// stop turns tracking off. Invalidations that have arrived are still sent.
func (t *trackingState) stop() {
	if t.isOn() {
		t.client.Close()
		t.client, t.trackingMode, t.cachingRequested, t.conn.db.tracksReads = nil, trackingMode{}, false, false
	}
}

// close is called when the client has disconnected.
func (t *trackingState) close() {
	if t != nil {
		t.stop()
		t.ownQueue.clear()
		t.redirectedQueue.clear()
	}
}

// admit decides whether the reads of a command are tracked, and postpones it while the primaries of
// its table are being subscribed to.
func (t *trackingState) admit(cmd *command) verdict {
	if !t.isOn() {
		return proceed
	}
	c := t.conn
	mayRead := cmd.Route == redis.ToKeys && (!cmd.Write || cmd.Group == redis.ScriptGroup) || cmd.Name == "exec"
	c.db.tracksReads = mayRead && (!t.optIn && !t.optOut || t.optIn == t.cachingRequested)
	table := c.db.table
	switch {
	case cmd.Name == "select" && t.broadcast && !cmd.inTransaction:
		_, name, ok := c.server.resolveDatabase(cmd.words[1])
		if !ok {
			return proceed
		}
		table = c.server.Routes.Table(name)
	case !c.db.tracksReads:
		return proceed
	}
	if t.client.Waits(table) && c.awaitCluster() {
		return postpone
	}
	return proceed
}

// updateAfterCommand is called after each command that was not postponed.
func (t *trackingState) updateAfterCommand(cmd *command) {
	if !t.isOn() {
		return
	}
	c := t.conn
	if c.db.tracksReads {
		t.readsEnd = c.replies.nextNumber()
	}
	switch {
	case cmd.Command == nil:
	case cmd.Name == "select" && t.broadcast:
		t.client.Rely(c.db.table)
	case cmd.Name == "client":
		// EXEC runs it too late, so the whole transaction is tracked.
		t.cachingRequested = t.cachingRequested || cmd.inTransaction && t.optIn && len(cmd.words) == 3 && isSubcommand(cmd.words, "caching")
		return
	case cmd.usesGeoIndex && c.db.tracksReads && len(cmd.words) > 1:
		t.Invalidate([]string{string(cmd.words[1])}) // the result depends on an index in another table
	}
	t.cachingRequested = t.cachingRequested && c.transaction != nil
}

// identity returns the connection's identity for a request.
func (t *trackingState) identity(in *scope) proto.Tracker {
	if !t.isOn() {
		return proto.Tracker{}
	}
	return t.client.Tracker(in.table, in.tracksReads)
}

// sendDue sends the invalidations that have waited for replies.
func (t *trackingState) sendDue() {
	if t != nil && len(t.ownQueue.pending)+len(t.redirectedQueue.pending) > 0 {
		t.ownQueue.sendDue()
		t.redirectedQueue.sendDue()
	}
}

// MayRead and the following methods implement tracking.Cache.
func (t *trackingState) MayRead(table access.Table) bool {
	return t.conn.host.(pubSubHost).MayRead(table)
}

func (t *trackingState) Flush() { t.Invalidate(nil) }

func (t *trackingState) Invalidate(keys []string) {
	t.ownQueue.add(invalidation{keys: keys})
	t.ownQueue.sendDue()
}

// redirect sends the invalidations to another connection, or with nil to the client again.
func (t *trackingState) redirect(to *redirection) {
	t.target, t.ownQueue.forward = to, nil
	if to == nil {
		return
	}
	home := t.conn.host.(trackingHost)
	t.ownQueue.forward = func(list []invalidation) {
		to.conn.host.(trackingHost).OnLoop(func() {
			if !to.deliver(list) {
				home.OnLoop(func() { t.reportLostTarget(to) })
			}
		})
	}
}

// deliver runs on the loop of the target, and reports whether that is still open for its user.
func (r *redirection) deliver(list []invalidation) bool {
	if r.conn.closed || r.conn.host.User() != r.user {
		return false
	}
	q := &r.conn.ensureTracking().redirectedQueue
	for _, v := range list {
		q.add(v)
		q.sendDue()
	}
	return true
}

// reportLostTarget tells the client that an invalidation has not reached its target.
func (t *trackingState) reportLostTarget(target *redirection) {
	if t.isOn() && t.target == target {
		target.isBroken = true
		t.redirectedQueue.add(invalidation{lostTarget: target.id})
		t.redirectedQueue.sendDue()
	}
}

// redirectionID returns the reply to CLIENT GETREDIR.
func (t *trackingState) redirectionID() int64 {
	switch {
	case !t.isOn():
		return -1
	case t.target == nil:
		return 0
	}
	return t.target.id
}

// flags returns the connection's letters in CLIENT LIST.
func (t *trackingState) flags() string {
	if !t.isOn() {
		return ""
	}
	flags := "t"
	if t.target != nil && t.target.isBroken {
		flags += "R"
	}
	if t.broadcast {
		flags += "B"
	}
	return flags
}

// writeTrackingInfo answers CLIENT TRACKINGINFO.
func (t *trackingState) writeTrackingInfo(w *resp.Writer) {
	flags, prefixes := []string{"off"}, []string(nil)
	if t.isOn() {
		flags, prefixes = []string{"on"}, t.client.Prefixes()
		for _, flag := range []struct {
			name string
			set  bool
		}{
			{"bcast", t.broadcast}, {"optin", t.optIn}, {"caching-yes", t.optIn && t.cachingRequested}, {"optout", t.optOut},
			{"caching-no", t.optOut && t.cachingRequested}, {"noloop", t.client.NoLoop}, {"broken_redirect", t.target != nil && t.target.isBroken},
		} {
			if flag.set {
				flags = append(flags, flag.name)
			}
		}
	}
	w.Map(3)
	w.Text("flags")
	w.Set(len(flags))
	for _, flag := range flags {
		w.Text(flag)
	}
	w.Text("redirect")
	w.Int(t.redirectionID())
	w.Text("prefixes")
	w.Array(len(prefixes))
	for _, prefix := range prefixes {
		w.Text(prefix)
	}
}
