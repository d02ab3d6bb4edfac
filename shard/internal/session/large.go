package session

import (
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/membudget"
)

// Large accounts for a loop's large replies until their clients have read them.
type Large struct {
	// Memory is shared by all loops; nil: nothing is counted.
	Memory *membudget.Budget
	// After is a timer of the loop.
	After func(time.Duration, func())

	owing   []loop.Ref // sessions with State.owed
	looking bool       // a timer is set
}

const (
	// lookAgain is how often sessions with unsent replies are polled: the event library does not
	// report when output has drained.
	lookAgain = 5 * time.Millisecond
	// stallTime is how long a client may read nothing while other reads wait for the memory that
	// its replies hold.
	stallTime = 3 * time.Second
)

// Conn names the connection that a reply goes to.
func (d *Dest) Conn() membudget.Conn { return membudget.Conn{Ref: d.Ref, Shard: d.Shard} }

func (r *Replies) connOf(s *loop.Session) membudget.Conn {
	return membudget.Conn{Ref: s.Ref(), Shard: r.Shard}
}

// owe records bytes that a session has yet to read. They are counted already.
func (r *Replies) owe(s *loop.Session, st *State, bytes int) {
	if st.owed == 0 {
		r.owing = append(r.owing, s.Ref())
		st.took = r.Clock()
	}
	st.owed += bytes
	if !r.looking {
		r.looking = true
		r.After(lookAgain, r.look)
	}
}

// look releases the memory of sent replies, and closes sessions that read nothing while others
// wait.
func (r *Replies) look() {
	now := r.Clock()
	pressed := r.Memory.UnderPressure()
	keep := r.owing[:0]
	for _, ref := range r.owing {
		s := r.Sessions.Session(ref)
		if s == nil {
			continue // Closed has given it back
		}
		st := s.State.(*State)
		if left := s.Unsent(); left < st.owed {
			r.Memory.Return(r.connOf(s), st.owed-left)
			st.owed, st.took = left, now
		}
		if st.owed == 0 {
			continue
		}
		keep = append(keep, ref)
		if pressed && now-st.took > int64(stallTime) {
			s.Abort(loop.ErrSlowReader)
		}
	}
	r.owing = keep
	if r.looking = len(keep) > 0; r.looking {
		r.After(lookAgain, r.look)
	}
}

// Behind counts a session's unsent small replies. It is called periodically for sessions with
// unsent output: each holds little, but there may be very many.
func (r *Replies) Behind(s *loop.Session) {
	st, ok := s.State.(*State)
	if !ok || r.Memory == nil {
		return
	}
	if more := s.Unsent() - st.owed; more > 0 {
		r.Memory.Hold(r.connOf(s), more)
		r.owe(s, st, more)
	}
}

// Closed releases the memory of a closed session, and cancels its waiting reads.
func (r *Replies) Closed(s *loop.Session) {
	st, ok := s.State.(*State)
	if !ok || r.Memory == nil || st.owed == 0 && st.InFlight == 0 {
		return
	}
	c := r.connOf(s)
	r.Memory.Gone(c)
	r.Memory.Return(c, st.owed)
	st.owed = 0
}

// deliverLarge takes over a large reply from another loop, which has counted it. s is nil if the
// session is gone.
func (r *Replies) deliverLarge(ref loop.Ref, s *loop.Session, bytes int) {
	if s != nil {
		if st, ok := s.State.(*State); ok {
			r.owe(s, st, bytes)
			return
		}
	}
	r.Memory.Return(membudget.Conn{Ref: ref, Shard: r.Shard}, bytes)
}

// large reports whether a reply is counted.
func (r *Replies) large(bytes int) bool { return bytes > membudget.Free && r.Memory != nil }

// Room reports whether a single record of so many bytes may be sent. When it may not, the request
// is refused: the client has to try again.
func (r *Replies) Room(c *Call, bytes int) bool {
	if !r.large(bytes) || r.Memory.RoomForOne(bytes) {
		return true
	}
	r.Fail(c, proto.ErrCapacityExceeded)
	return false
}
