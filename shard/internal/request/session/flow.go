package session

import (
	"time"

	"pegasus/netcore/loop"
	"pegasus/shard/internal/limits/membudget"
)

// flow applies backpressure to a session's requests for other shards, so that their replies cannot
// exceed its output limit. Local replies are counted at once (Session.Congested), but replies of
// other shards arrive with the next turn, when thousands of requests for large values may be in
// flight. The session's replies must also fit into its window of the server's memory.
//
// Writes have an estimate of their own, in which a tiny reply counts as nothing. They may stay
// unanswered while a disk stalls, and pausing the session would hold back the reads behind them.
type flow struct {
	reads, writes replySize
	promised      int // expected bytes of the replies in flight
	held          bool
	heldAt        int64
	stalled       stalled
}

// stalled counts the requests in flight that are left out of the estimate; see discountStalled.
type stalled struct{ reads, writes int }

// replySize is the expected size of a reply in bytes: the largest recent size.
type replySize int

const (
	firstReply   = 256 << 10 // expected of a read before its first reply
	fewReplies   = 16        // may be under way however large they are
	mostPromised = 1 << 20   // per reply; larger ones reserve their memory when they are made
	flowPart     = 8         // replies in flight may total Limits.MaxOutbound/flowPart

	// maxRelayPause is how long the connection of a relay waits for replies while its output is
	// idle.
	maxRelayPause = 20 * time.Millisecond
)

// full reports whether another request has to wait for replies.
func (e replySize) full(inFlight, maxOutbound int) bool {
	return inFlight >= fewReplies && inFlight*int(e) > maxOutbound/flowPart
}

func (e *replySize) observe(bytes int) {
	if size := replySize(bytes); size >= *e {
		*e = size
	} else {
		*e -= (*e - size + 7) / 8
	}
}

// arrived records a reply.
func (f *flow) arrived(size int, write bool) {
	if write {
		f.writes.observe(max(size-membudget.Tiny, 0))
	} else {
		f.reads.observe(size)
	}
}

// promise records the number of replies that a session expects.
func (r *Replies) promise(st *State, reads, writes int) {
	bytes := reads*min(int(st.flow.reads), mostPromised) + writes*min(int(st.flow.writes), mostPromised)
	r.expected.Add(bytes - st.flow.promised)
	st.flow.promised = bytes
}

// crowded reports whether a multiple of a session's replies exceeds its limits. A session with no
// request in flight and no unsent output is never crowded, so it always makes progress.
func (r *Replies) crowded(s *loop.Session, st *State, times int) bool {
	f, reads, writes := &st.flow, st.Load(), st.writes
	if f.stalled != (stalled{}) {
		f.stalled = stalled{min(f.stalled.reads, reads), min(f.stalled.writes, writes)}
		if st.unsent(s) > r.MaxOutbound/flowPart {
			f.stalled = stalled{}
		}
		reads, writes = reads-f.stalled.reads, writes-f.stalled.writes
	}
	r.promise(st, reads, writes)
	if f.reads.full(times*reads, r.MaxOutbound) || f.writes.full(times*writes, r.MaxOutbound) {
		return true
	}
	if r.Memory == nil || st.Relays {
		return false
	}
	active := reads*int(f.reads) + writes*int(f.writes) + st.unsent(s)
	bytes := times * (active + st.queued)
	return active > 0 && bytes > membudget.Guaranteed && bytes > r.Memory.Window()
}

// Crowded reports whether a session's next request has to wait for replies, or for the client to
// read them.
func (r *Replies) Crowded(s *loop.Session, st *State) bool { return r.crowded(s, st, 1) }

// Waits is Crowded that also pauses the session until it has room again.
func (r *Replies) Waits(s *loop.Session, st *State) bool {
	if !r.Crowded(s, st) {
		return false
	}
	st.flow.held = true
	if st.Relays {
		st.flow.heldAt = r.Clock()
	}
	s.Hold()
	if r.Memory != nil {
		r.poll(s, st)
	}
	return true
}

// discountStalled keeps the connection of a relay from waiting for requests that wait themselves,
// for a lock or a throttle. It carries the requests of all tables, and the releases of those locks.
// They count again as soon as output backs up.
func (r *Replies) discountStalled(st *State) {
	f := &st.flow
	if r.Clock()-f.heldAt >= int64(maxRelayPause) {
		f.stalled = stalled{st.Load(), st.writes}
		f.reads, f.writes = f.reads/2, f.writes/2 // more such requests may follow in the input
	}
}

// resume resumes a paused session once half of its room is free.
func (r *Replies) resume(s *loop.Session, st *State) {
	if !st.flow.held {
		return
	}
	if st.Relays && st.unsent(s) <= r.MaxOutbound/flowPart {
		r.discountStalled(st)
	}
	if !r.crowded(s, st, 2) {
		st.flow.held = false
		s.Release()
	}
}
