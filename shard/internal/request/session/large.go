package session

import (
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// Large accounts for a loop's replies until their clients have read them.
type Large struct {
	// Memory is shared by all loops; nil: nothing is counted.
	Memory *membudget.Budget
	// After is a timer of the loop.
	After func(time.Duration, func())

	fresh    membudget.Tally // replies of this turn that are not counted by connection
	queued   membudget.Tally // sum of State.queued
	expected membudget.Tally // sum of flow.promised

	owing   []loop.Ref // sessions with State.polled
	looking bool       // a timer is set
	lookAt  int64      // when it is due
}

// NewLarge makes the accounting of a loop.
func NewLarge(m *membudget.Budget, after func(time.Duration, func())) Large {
	return Large{Memory: m, After: after, fresh: m.HeldTally(), queued: m.QueuedTally(), expected: m.ExpectedTally()}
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

// Reservation returns an empty reservation for the replies that the front of a session builds.
func (r *Replies) Reservation(s *loop.Session) membudget.Reservation {
	return r.Memory.Reservation(r.connOf(s))
}

// countOutput counts bytes that were just added to a session's output.
func (r *Replies) countOutput(s *loop.Session, st *State, bytes int) {
	if bytes > membudget.Tiny {
		if more := st.unsent(s) - st.owed; r.large(more) {
			r.fresh.Add(-min(max(more-bytes, 0), r.fresh.Value()))
			r.owe(s, st, more)
			return
		}
	}
	r.fresh.Add(bytes)
}

// EndTurn is called before the output of a turn is sent. Behind counts the unsent rest.
func (r *Replies) EndTurn() { r.fresh.Add(-r.fresh.Value()) }

// owe counts bytes that a session has yet to read.
func (r *Replies) owe(s *loop.Session, st *State, bytes int) {
	r.Memory.Hold(r.connOf(s), bytes)
	if st.owed == 0 {
		st.took = r.Clock()
	}
	st.owed += bytes
	r.poll(s, st)
}

// poll has a session checked until it neither holds memory nor waits for it.
func (r *Replies) poll(s *loop.Session, st *State) {
	if !st.polled {
		st.polled = true
		r.owing = append(r.owing, s.Ref())
	}
	if !r.looking {
		r.scheduleLook()
	}
}

func (r *Replies) scheduleLook() {
	r.looking, r.lookAt = true, r.Clock()+int64(lookAgain)
	r.After(lookAgain, r.look)
}

// look releases the memory of sent replies, resumes sessions that have room again, and closes
// sessions that read nothing while others wait.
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
		if left := st.unsent(s); left < st.owed {
			r.Memory.Return(r.connOf(s), st.owed-left)
			r.Memory.Drained()
			st.owed, st.took = left, now
		}
		if late := now - r.lookAt; late > int64(loop.Stalled) {
			st.took = min(st.took+late, now)
		}
		r.resume(s, st)
		if st.polled = st.owed > 0 || st.flow.held; !st.polled {
			continue
		}
		keep = append(keep, ref)
		if pressed && st.owed > 0 && now-st.took > int64(stallTime) {
			s.Abort(loop.ErrSlowReader)
		}
	}
	r.owing = keep
	if r.looking = len(keep) > 0; r.looking {
		r.scheduleLook()
	}
}

// Behind counts the output that the system has not taken from a session.
func (r *Replies) Behind(s *loop.Session) {
	if st, ok := s.State.(*State); ok && r.Memory != nil {
		if more := st.unsent(s) - st.owed; more > 0 {
			r.owe(s, st, more)
		}
	}
}

// Queued counts more or fewer bytes of replies that a front holds until their turn. They are not
// part of the connection's account, which would keep the reply that they wait for from being made.
func (r *Replies) Queued(st *State, bytes int) {
	st.queued += bytes
	r.queued.Add(bytes)
}

// MayKeep reports whether a front may keep a reply that it could request again. next says that it
// waits for no earlier reply.
func (r *Replies) MayKeep(s *loop.Session, st *State, bytes int, next bool) bool {
	held := st.unsent(s)
	if !next {
		held += st.queued
	}
	return r.Memory == nil || next && held <= membudget.Tiny || r.Memory.MayKeep(held+bytes)
}

// Closed releases the memory of a closed session, and cancels its waiting reads.
func (r *Replies) Closed(s *loop.Session) {
	st, ok := s.State.(*State)
	if !ok {
		return
	}
	r.Queued(st, -st.queued)
	r.promise(st, 0, 0)
	if r.Memory == nil || st.owed == 0 && st.InFlight == 0 {
		return
	}
	c := r.connOf(s)
	r.Memory.Gone(c)
	r.Memory.Return(c, st.owed)
	st.owed = 0
}

// large reports whether bytes are counted by connection.
func (r *Replies) large(bytes int) bool {
	return bytes > membudget.Tiny && r.Memory != nil && (bytes > membudget.Free || r.Memory.Scarce())
}

// Room reports whether a reply of so many bytes may be sent. When it may not, the request is
// refused: the client has to try again.
func (r *Replies) Room(c *Call, bytes int) bool {
	if !r.large(bytes) || r.Memory.RoomForOne(c.Conn(), bytes) {
		return true
	}
	r.Fail(c, proto.ErrCapacityExceeded)
	return false
}

// Reserve is Room for a reply that is sent later. Its memory is counted until c is answered.
func (r *Replies) Reserve(c *Call, bytes int) bool {
	const uncounted = 4 << 10
	if !r.Room(c, bytes) {
		return false
	}
	if r.large(bytes) || bytes > uncounted && r.Memory != nil {
		r.Memory.Hold(c.Conn(), bytes)
		c.reserved += int32(bytes)
	}
	return true
}

// unreserve releases the memory that Reserve took.
func (r *Replies) unreserve(d *Dest) {
	if d.reserved > 0 {
		r.Memory.Return(d.Conn(), int(d.reserved))
		d.reserved = 0
	}
}
