package redisserver

import (
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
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
	// Queued counts more or fewer bytes of replies that wait for earlier ones.
	Queued(bytes int)
	// MayKeep reports whether there is memory for more bytes of replies. next says that they wait
	// for no earlier reply.
	MayKeep(bytes int, next bool) bool
	// Reservation returns an empty reservation for the replies that the port builds.
	Reservation() membudget.Reservation
	// CountOutput counts the unsent output, which then needs no reservation any more.
	CountOutput()
}

// The errors that take the place of a reply that the port builds. They say nothing of effects,
// because only commands without any have such replies.
const (
	noReplyMemory = "OOM the server has no memory for this reply now, see limits.max_replies"
	replyTooLarge = "ERR " + string(keystore.ErrReplyTooLarge)
)

// replyRoom is the memory of the reply that the port is building for a connection. There is one at
// a time, because a command that builds its reply later runs exclusively.
type replyRoom struct {
	membudget.Reservation
	execBytes int    // bytes of the elements of an EXEC that the port has built so far
	refusal   string // the reason for the latest refusal
}

// Grow implements resp.Room.
func (r *replyRoom) Grow(bytes int) (granted int) {
	if r.execBytes+bytes > keystore.MaxReply {
		r.refusal = replyTooLarge
		return 0
	}
	r.refusal = noReplyMemory
	return min(r.Reservation.Grow(r.execBytes+bytes), keystore.MaxReply) - r.execBytes
}

// newReply returns the writer for a reply whose size depends on the request or on the server's
// state. The reply follows the bytes of buffer, and must be passed to endReply.
func (c *Conn) newReply(buffer []byte) resp.Writer {
	w := resp.Writer{B: buffer, V3: c.v3}
	w.Limit(&c.room, membudget.Free)
	return w
}

// endReply returns the bytes of w, with an error in place of a reply that was refused memory.
func (c *Conn) endReply(w *resp.Writer) []byte {
	if w.Refused() {
		w.Replace(c.room.refusal)
	}
	return w.B
}

// releaseReplyRoom ends the reservation of a reply that is complete, and counted as output or as
// queued.
func (c *Conn) releaseReplyRoom() {
	if c.room.Held() > 0 && !c.order.IsExclusive() {
		c.host.CountOutput()
		c.room.Release()
	}
}

// updateMemoryOwner charges the connection's memory to its current user and selected table.
func (c *Conn) updateMemoryOwner() {
	name := fairshare.Name{User: c.host.User(), Selected: c.db.table.Name}
	if c.owner.Name() != name {
		c.owner.MoveTo(c.server.Memory.Owners().Clients(name.User, name.Selected))
	}
}

// roomCheckInterval is how often a crowded connection without requests in flight checks for room.
const roomCheckInterval = 2 * time.Millisecond

// hasRoom reports whether there is memory for the reply to a call. If not, the call waits.
func (l *callList) hasRoom(call *Call) bool {
	// The time limit of other retries does not stop for a slow client.
	if call.wasAttempted && call.lastRefusal != proto.ErrCapacityExceeded || !l.conn.host.Crowded() {
		return true
	}
	if l.window.inFlight == 0 && !l.roomTimerSet {
		l.roomTimerSet = true
		l.conn.host.After(roomCheckInterval, func() {
			l.roomTimerSet = false
			l.sendWaiting()
		})
	}
	return false
}

// maxRoomWait limits the time for which a call waits for the replies of other connections.
const maxRoomWait = 2 * time.Minute

// drainObserver observes whether the clients of the server read their large replies.
type drainObserver struct {
	count         uint64
	drainingUntil int64 // they count as reading before this time
}

// expectsRoom reports whether a call that has found no memory for its reply can expect some: its
// client has replies to read, or other clients are reading theirs.
func (l *callList) expectsRoom(call *Call) bool {
	if h, ok := l.conn.host.(interface{ Unsent() int }); ok && h.Unsent() > 0 {
		return true
	}
	budget, now := l.conn.server.Memory, l.conn.host.Now()
	if budget == nil {
		return false
	}
	if count := budget.Drains(); count != l.drains.count {
		l.drains = drainObserver{count: count, drainingUntil: now + int64(l.conn.server.Limits.Reply)}
	}
	return now < l.drains.drainingUntil && now-call.firstAttemptAt < int64(maxRoomWait)
}

// mustDropResult reports whether the reply to a read has no room, so that the read has to be
// repeated. That happens if replies are much larger than expected.
func (l *callList) mustDropResult(call *Call, bytes int) bool {
	return bytes > membudget.Tiny && !call.isWrite && !l.conn.host.MayKeep(bytes, l.active[l.head] == call)
}

// releaseInput drops the views into the input, which would keep a large buffer in memory.
func (c *Conn) releaseInput() {
	c.current = command{}
	c.parser.Release()
}
