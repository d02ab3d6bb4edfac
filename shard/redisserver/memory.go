package redisserver

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

// ReplyMemory is the part of a Host that accounts for the memory of replies.
type ReplyMemory interface {
	// ReplyBytes returns the memory of the replies that the client has not read.
	ReplyBytes() int
	// Crowded reports whether a further request has to wait for replies, or for the client to read
	// them. Unlike Full, it does not pause the input.
	Crowded() bool
	// Queued counts more or fewer bytes of replies that wait for their turn.
	Queued(bytes int)
	// MayKeep reports whether there is memory for more bytes of replies. next says that they wait
	// for no earlier reply.
	MayKeep(bytes int, next bool) bool
}

// followTenant gives the connection's memory to its user within its selected table.
func (c *Conn) followTenant() {
	name := fairshare.Name{User: c.host.User(), Selected: c.db.table.Name}
	if c.owner.Name() != name {
		c.owner.MoveTo(c.server.Memory.Owners().Clients(name.User, name.Selected))
	}
}

// roomPause is how often a crowded connection without requests in flight checks for room.
const roomPause = 2 * time.Millisecond

// hasRoom reports whether there is memory for the reply to a call. If not, the call waits.
func (l *calls) hasRoom(call *Call) bool {
	// The time limit of other retries does not stop for a slow client.
	if call.attempted && call.refusal != proto.ErrCapacityExceeded || !l.conn.host.Crowded() {
		return true
	}
	if l.window.requests == 0 && !l.awaitsRoom {
		l.awaitsRoom = true
		l.conn.host.After(roomPause, func() {
			l.awaitsRoom = false
			l.sendWaiting()
		})
	}
	return false
}

// maxRoomWait limits the time for which a call waits for the replies of other connections.
const maxRoomWait = 2 * time.Minute

// drainWatch observes whether the clients of the server read their large replies.
type drainWatch struct {
	count uint64
	until int64 // they count as reading before this time
}

// expectsRoom reports whether a call that has found no memory for its reply can expect some: its
// client has replies to read, or other clients are reading theirs.
func (l *calls) expectsRoom(call *Call) bool {
	if h, ok := l.conn.host.(interface{ Unsent() int }); ok && h.Unsent() > 0 {
		return true
	}
	budget, now := l.conn.server.Memory, l.conn.host.Now()
	if budget == nil {
		return false
	}
	if count := budget.Drains(); count != l.readers.count {
		l.readers = drainWatch{count: count, until: now + int64(l.conn.server.Limits.Reply)}
	}
	return now < l.readers.until && now-call.began < int64(maxRoomWait)
}

// mustDrop reports whether the reply to a read has no room, so that the read has to be repeated.
// That happens if replies are much larger than expected.
func (l *calls) mustDrop(call *Call, bytes int) bool {
	return bytes > membudget.Tiny && !call.write && !l.conn.host.MayKeep(bytes, l.list[l.next] == call)
}

// releaseInput drops the views into the input, which would keep a large buffer in memory.
func (c *Conn) releaseInput() {
	c.current = command{}
	c.parser.Release()
}
