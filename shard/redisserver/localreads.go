package redisserver

import (
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// In a table with proto.EnvLocalReads, a read of one hash key is first sent to the nearest member
// of its partition. If a secondary gives no result, the read is repeated at the primary.
//
// The order of the connection does not depend on the member. Such a call is order.Direct until it
// ends, so no write to its hash key is in flight with either attempt.

// secondaryPatience is how long a read waits for a secondary that is alive, such as one with a
// stuck disk. The host fails a read at a silent server much sooner.
const secondaryPatience = time.Second

// allowsLocalReads reports whether the connection's reads are independent of any state that a
// primary keeps for it.
func (c *Conn) allowsLocalReads() bool { return !c.tracking.isOn() && len(c.watchedKeys) == 0 }

// mayBeLocal reports whether a secondary may answer a command.
func (c *Conn) mayBeLocal(cmd *redis.Command) bool {
	return cmd.AtSecondary() && c.allowsLocalReads()
}

// chooseMember returns the server for the next attempt of a call, and sets Call.Local.
func (l *callList) chooseMember(call *Call, g proto.GPID) (address string) {
	m := call.routeMap
	if m.LocalReads && call.mayBeLocal && !call.isWrite && !call.isCrossTag {
		address = l.conn.nearerSecondary(m, g)
	}
	call.Local = address != ""
	if !call.Local {
		return m.Entries[g.Part].Primary
	}
	l.enableRouteChecks()
	return address
}

// nearerSecondary returns a secondary that is nearer than the primary, or "".
func (c *Conn) nearerSecondary(m *route.Map, g proto.GPID) string {
	s, e := c.server, &m.Entries[g.Part]
	switch {
	case e.Primary == s.Address:
		return ""
	case slices.Contains(e.Secondaries, s.Address):
		return s.Address
	case s.Zone == "", m.Zone(e.Primary) == s.Zone:
		return ""
	}
	for i := range e.Secondaries { // the connections share the secondaries of the zone
		address := e.Secondaries[(c.id+int64(i))%int64(len(e.Secondaries))]
		if m.Zone(address) == s.Zone && c.host.TakesLocalRead(address, g) {
			return address
		}
	}
	return ""
}

// fallBack has a read repeated at the primary, after its attempt at a secondary has failed. Until
// then a call that is in flight keeps its place in the window, or a pipeline that this server
// refuses at once would reach the primary all together.
func (l *callList) fallBack(call *Call, code proto.ErrCode) {
	if code == proto.ErrObjectNotFound { // the server is no longer a member
		call.table.Suspect(call.partition().index, call.routeMap)
	}
	call.Local, call.mayBeLocal = false, false
	l.sendSoon(call)
}

// sendToPrimary completes fallBack for a call that is in flight.
func (l *callList) sendToPrimary(call *Call) {
	l.markReturned(call)
	if m := call.table.View().Map; m != nil && keystore.LayoutNamed(m.RedisLayout) != call.layout {
		l.scheduleRetry(call, 0) // rejoinParts needs all parts of a command to have returned
		return
	}
	l.send(call)
}

// isStuckAtSecondary reports whether a call in flight has waited too long for a secondary. As in
// deadline, the time for the connection's earlier commands does not count.
func (l *callList) isStuckAtSecondary(call *Call, now int64) bool {
	if !call.Local {
		return false
	}
	since := max(call.windowEntry.sentAt, l.progress.restartedAt(call.firstSeq), l.progress.replyProgressAt)
	return now-since >= int64(secondaryPatience)
}

// setReadOnly returns the handler of READONLY or READWRITE.
func setReadOnly(on bool) handler {
	return handler{respond: func(c *Conn, words [][]byte, w *resp.Writer) {
		c.isReadOnly = on
		respondOK(c, words, w)
	}}
}

// readsAsReplica reports whether this server answers a command for another server's slot, as a
// replica of Redis Cluster does after READONLY.
func (c *Conn) readsAsReplica(cmd *command, m *route.Map, e *route.Entry) bool {
	return c.isReadOnly && m.LocalReads && slices.Contains(e.Secondaries, c.server.Address) && c.mayBeLocal(cmd.Command)
}
