package redisserver

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/membudget"
)

// ReplyMemory is the part of a Host that accounts for the memory of replies.
type ReplyMemory interface {
	// Crowded reports whether a further request has to wait for replies, or for the client to read
	// them. Unlike Full, it does not pause the input.
	Crowded() bool
	// Queued counts more or fewer bytes of replies that wait for their turn.
	Queued(bytes int)
	// MayKeep reports whether there is memory for more bytes of replies. next says that they wait
	// for no earlier reply.
	MayKeep(bytes int, next bool) bool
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
			if l.awaitsRoom = false; !l.conn.closed {
				l.sendWaiting()
			}
		})
	}
	return false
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
