package session

import (
	"pegasus/netcore/loop"
	"pegasus/shard/internal/limits/membudget"
)

// flow applies backpressure to a session's requests for other shards, so that their replies cannot
// exceed its output limit. Local replies are counted at once (Session.Congested), but replies of
// other shards arrive with the next turn, when thousands of requests for large values may be in
// flight. The session's replies must also fit into its window of the server's memory.
type flow struct {
	expected int // size of a reply: the largest recent size
	promised int // expected bytes of the replies in flight
	held     bool
}

const (
	firstReply   = 256 << 10 // expected before the first reply
	fewReplies   = 16        // may be under way however large they are
	mostPromised = 1 << 20   // per reply; larger ones reserve their memory when they are made
	flowPart     = 8         // replies in flight may total Limits.MaxOutbound/flowPart
)

// full reports whether another request has to wait for replies.
func (f *flow) full(inFlight, maxOutbound int) bool {
	return inFlight >= fewReplies && inFlight*f.expected > maxOutbound/flowPart
}

// arrived records a reply.
func (f *flow) arrived(size int) {
	if size >= f.expected {
		f.expected = size
	} else {
		f.expected -= (f.expected - size + 7) / 8
	}
}

// promise records the number of replies that a session expects.
func (r *Replies) promise(st *State, replies int) {
	bytes := replies * min(st.flow.expected, mostPromised)
	r.expected.Add(bytes - st.flow.promised)
	st.flow.promised = bytes
}

// crowded reports whether a multiple of a session's replies exceeds its limits. A session with no
// request in flight and no unsent output is never crowded, so it always makes progress.
func (r *Replies) crowded(s *loop.Session, st *State, times int) bool {
	load := st.Load()
	if r.promise(st, load); st.flow.full(times*load, r.MaxOutbound) {
		return true
	}
	if r.Memory == nil || st.Relays {
		return false
	}
	active := load*st.flow.expected + st.unsent(s)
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
	s.Hold()
	if r.Memory != nil {
		r.poll(s, st)
	}
	return true
}

// resume resumes a paused session once half of its room is free.
func (r *Replies) resume(s *loop.Session, st *State) {
	if st.flow.held && !r.crowded(s, st, 2) {
		st.flow.held = false
		s.Release()
	}
}
