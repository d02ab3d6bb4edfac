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

// tracker is a Host that supports tracking.
type tracker interface {
	broker
	// Tracking returns the subscriptions of the connection's loop.
	Tracking() *tracking.Hub
	// OnLoop runs fn on that loop. Any goroutine may call it.
	OnLoop(fn func())
}

// cache is the state of a connection that has had tracking on, or has received the invalidations of
// another. It implements tracking.Cache. A nil cache tracks nothing.
type cache struct {
	conn   *Conn
	client *tracking.Client // nil while tracking is off
	trackingMode

	caching  bool   // CLIENT CACHING applies to the next command or the open transaction
	readsEnd uint64 // the number of the first reply after all tracked reads

	target *redirection  // nil: the client gets its own invalidations
	own    invalidations // caused by this connection's reads
	other  invalidations // redirected to this connection, and notices
}

// redirection is the connection that gets the invalidations of another.
type redirection struct {
	id     int64
	conn   *Conn // belongs to its own loop
	user   string
	broken bool
}

func (c *Conn) localCache() *cache {
	if c.cache == nil {
		t := &cache{conn: c}
		t.own = invalidations{conn: c, memory: c.server.Memory.Account(membudget.Tracking, c.owner)}
		t.other = t.own
		c.cache = t
	}
	return c.cache
}

func (t *cache) on() bool { return t != nil && t.client != nil }

// tracksReads reports whether the reads of a command need a primary's record.
func (t *cache) tracksReads(in *scope) bool { return in.tracksReads && t.on() && !t.broadcast }

// stop turns tracking off. Invalidations that have arrived are still sent.
func (t *cache) stop() {
	if t.on() {
		t.client.Close()
		t.client, t.trackingMode, t.caching, t.conn.db.tracksReads = nil, trackingMode{}, false, false
	}
}

// close is called when the client has disconnected.
func (t *cache) close() {
	if t != nil {
		t.stop()
		t.own.clear()
		t.other.clear()
	}
}

// admit decides whether the reads of a command are tracked, and postpones it while the primaries of
// its table are being subscribed to.
func (t *cache) admit(cmd *command) verdict {
	if !t.on() {
		return proceed
	}
	c := t.conn
	mayRead := cmd.Route == redis.ToKeys && (!cmd.Write || cmd.Group == redis.ScriptGroup) || cmd.Name == "exec"
	c.db.tracksReads = mayRead && (!t.optIn && !t.optOut || t.optIn == t.caching)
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

// served is called after each command that was not postponed.
func (t *cache) served(cmd *command) {
	if !t.on() {
		return
	}
	c := t.conn
	if c.db.tracksReads {
		t.readsEnd = c.replies.headNumber + uint64(c.replies.size())
	}
	switch {
	case cmd.Command == nil:
	case cmd.Name == "select" && t.broadcast:
		t.client.Rely(c.db.table)
	case cmd.Name == "client":
		// EXEC runs it too late, so the whole transaction is tracked.
		t.caching = t.caching || cmd.inTransaction && t.optIn && len(cmd.words) == 3 && isSubcommand(cmd.words, "caching")
		return
	case cmd.usesGeoIndex && c.db.tracksReads && len(cmd.words) > 1:
		t.Invalidate([]string{string(cmd.words[1])}) // the result depends on an index in another table
	}
	t.caching = t.caching && c.transaction != nil
}

// identity returns the connection's identity for a request.
func (t *cache) identity(in *scope) proto.Tracker {
	if !t.on() {
		return proto.Tracker{}
	}
	return t.client.Tracker(in.table, in.tracksReads)
}

// release sends the invalidations that have waited for replies.
func (t *cache) release() {
	if t != nil && len(t.own.held)+len(t.other.held) > 0 {
		t.own.release()
		t.other.release()
	}
}

// MayRead and the following methods implement tracking.Cache.
func (t *cache) MayRead(table access.Table) bool { return t.conn.host.(broker).MayRead(table) }

func (t *cache) Flush() { t.Invalidate(nil) }

func (t *cache) Invalidate(keys []string) {
	t.own.add(invalidation{keys: keys})
	t.own.release()
}

// redirect sends the invalidations to another connection, or with nil to the client again.
func (t *cache) redirect(to *redirection) {
	t.target, t.own.forward = to, nil
	if to == nil {
		return
	}
	home := t.conn.host.(tracker)
	t.own.forward = func(list []invalidation) {
		to.conn.host.(tracker).OnLoop(func() {
			if !to.deliver(list) {
				home.OnLoop(func() { t.lost(to) })
			}
		})
	}
}

// deliver runs on the loop of the target, and reports whether that is still open for its user.
func (r *redirection) deliver(list []invalidation) bool {
	if r.conn.closed || r.conn.host.User() != r.user {
		return false
	}
	q := &r.conn.localCache().other
	for _, v := range list {
		q.add(v)
		q.release()
	}
	return true
}

// lost tells the client that an invalidation has not reached its target.
func (t *cache) lost(target *redirection) {
	if t.on() && t.target == target {
		target.broken = true
		t.other.add(invalidation{lostTarget: target.id})
		t.other.release()
	}
}

// redirectionID returns the reply to CLIENT GETREDIR.
func (t *cache) redirectionID() int64 {
	switch {
	case !t.on():
		return -1
	case t.target == nil:
		return 0
	}
	return t.target.id
}

// flags returns the connection's letters in CLIENT LIST.
func (t *cache) flags() string {
	if !t.on() {
		return ""
	}
	flags := "t"
	if t.target != nil && t.target.broken {
		flags += "R"
	}
	if t.broadcast {
		flags += "B"
	}
	return flags
}

// describe answers CLIENT TRACKINGINFO.
func (t *cache) describe(w *resp.Writer) {
	flags, prefixes := []string{"off"}, []string(nil)
	if t.on() {
		flags, prefixes = []string{"on"}, t.client.Prefixes()
		for _, flag := range []struct {
			name string
			set  bool
		}{
			{"bcast", t.broadcast}, {"optin", t.optIn}, {"caching-yes", t.optIn && t.caching}, {"optout", t.optOut},
			{"caching-no", t.optOut && t.caching}, {"noloop", t.client.NoLoop}, {"broken_redirect", t.target != nil && t.target.broken},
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
