package clientlib

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// This file gives writes their IDs, with which they can be repeated after a lost reply. Package
// route decides when to repeat.
//
// Writes in flight together have no promised order, but a connection delivers them in order, and a
// repeat must not undo a later write of its key. So each write is linked to the previous unfinished
// write with a similar hash. While writes are in doubt, it is sent only after that predecessor, on
// the same connection, and names it in WriteID.After in case the server refuses the predecessor.
// A write without an ID cannot name it, so it waits until it is first in its chain, and leaves the
// chain when it is sent.
//
// The locks are taken in the order conn, writeStream, clerk.

var (
	errPrimaryChanged = errors.New("the primary changed before it answered")
	errNoWriteIDs     = errors.New("the cluster no longer accepts the ID of the write")
	errHeldBack       = errors.New("an earlier write has not been sent again yet")
)

const (
	// expiredPause is how long new writes get no ID after a server has refused one.
	expiredPause = time.Second
	// chainBits sets the number of chains in a stream. A chain for each key would cost every write
	// two map operations.
	chainBits = 5
)

// tableOrigin identifies the table for which a write ID is valid.
type tableOrigin struct {
	cluster proto.ClusterUUID
	app     int32
}

// writeIDs is the part of a table's routing that issues write IDs. The zero value issues none.
type writeIDs struct {
	enabled bool
	origin  tableOrigin
	epoch   int64                         // the cluster time, in microseconds, at time 0 of the client's clock
	streams []atomic.Pointer[writeStream] // by partition; created by the first write
}

// update applies an answer of a meta server that arrived at now. The answer has aged on its way, so
// the estimate of the cluster time is not ahead.
func (w *writeIDs) update(cluster *proto.ClusterState, m *route.Map, now time.Duration) {
	if w.enabled = cluster != nil && cluster.Version >= clusterversion.LinkProbes; !w.enabled {
		return
	}
	w.epoch = cluster.Micros - now.Microseconds()
	if origin := (tableOrigin{cluster.UUID, m.App}); origin != w.origin {
		w.origin, w.streams = origin, nil
	}
	if old := w.streams; len(old) != len(m.Entries) {
		w.streams = make([]atomic.Pointer[writeStream], len(m.Entries))
		for i := range min(len(old), len(w.streams)) {
			w.streams[i].Store(old[i].Load())
		}
	}
}

// accepts reports whether the IDs of a stream are valid for the table.
func (w *writeIDs) accepts(s *writeStream) bool { return w.enabled && s.origin == w.origin }

// assign chooses the stream for the next attempt of a write. It returns an error if the write is in
// doubt and must not be repeated.
func (w *writeIDs) assign(call *Call, part int32, now time.Duration) error {
	state := &call.write
	if state.linked {
		switch {
		case w.accepts(state.stream):
			return nil
		case state.doubt != nil && state.stream.origin.app != w.origin.app:
			return ErrTableReplaced
		case state.doubt != nil:
			return errNoWriteIDs
		}
		state.stream.release(call)
		call.attempts = route.Attempts{}
	}
	state.stream = nil
	if !w.enabled {
		return nil
	}
	s := w.streams[part].Load()
	if s == nil {
		s = &writeStream{origin: w.origin, clerk: &call.table.client.clerk, numbers: route.NewSequencer(rand.Uint64())}
		if !w.streams[part].CompareAndSwap(nil, s) {
			s = w.streams[part].Load()
		}
	}
	state.stream, state.issued, state.plain = s, w.epoch+now.Microseconds(), int64(now) < s.pausedUntil.Load()
	return nil
}

// writeState is the part of a call that concerns its write ID.
type writeState struct {
	stream *writeStream  // nil if the cluster accepts no IDs
	id     proto.WriteID // zero until the write is first ready to be sent, and if it is plain
	issued int64
	plain  bool  // the write goes without an ID, because a server has refused one
	linked bool  // it is in a chain
	doubt  error // why the first attempt that may have been executed had no result

	// The stream's lock guards the rest.
	link
}

// link is the place of an unfinished write in its chain.
type link struct {
	prev, next *Call
	seq        uint64
	chain      uint8
	held       bool  // it is sent as soon as prev allows; later writes wait for it
	part       int32 // of the attempt in flight
	sentOn     *conn // nil between attempts
}

// outcome returns the error with which a write ends. Once an attempt may have been executed, no
// later failure can show that the write was not.
func (w *writeState) outcome(err error) error {
	if err == nil || w.doubt == nil {
		return err
	}
	op := err.(*OpError)
	op.Class, op.Cause = ErrUnknownOutcome, causeOf(op.Cause)
	if !errors.Is(op.Cause, w.doubt) {
		op.Cause = joined{op.Cause, w.doubt}
	}
	return op
}

// writeStream numbers the writes of one partition and keeps repeats in order.
type writeStream struct {
	origin      tableOrigin
	clerk       *clerk
	pausedUntil atomic.Int64 // on the client's clock; see expiredPause

	mu      sync.Mutex
	numbers *route.Sequencer
	tails   [1 << chainBits]*Call // the newest write of each chain
	doubts  int                   // unfinished writes in doubt
}

// admit completes the ID for an attempt on a connection, whose lock must be held until the frame is
// queued. It returns false if the write must wait for its predecessor.
func (s *writeStream) admit(call *Call, cn *conn) bool {
	w := &call.write
	s.mu.Lock()
	defer s.mu.Unlock()
	if !w.linked {
		s.begin(call)
	}
	if w.held = s.mustWait(w, cn); w.held {
		return false
	}
	if w.plain {
		s.unlink(w)
		return true
	}
	w.sentOn, w.part = cn, call.part
	w.id.Acked, w.id.Repeat, w.id.After = s.numbers.Acked(), w.doubt != nil, 0
	if s.doubts > 0 && w.prev != nil && w.prev.write.part == w.part {
		w.id.After = w.prev.write.seq
	}
	s.wake(w.next)
	return true
}

// begin appends a write to its chain, and numbers it unless it is plain. It requires the lock.
func (s *writeStream) begin(call *Call) {
	const golden = 0x9e3779b97f4a7c15 // the hashes of a partition share their low bits
	w := &call.write
	if !w.plain {
		call.attempts.Identify()
		w.id = s.numbers.Begin(w.issued)
	}
	w.linked, w.seq, w.chain = true, w.id.Seq, uint8(call.Hash*golden>>(64-chainBits))
	if w.prev = s.tails[w.chain]; w.prev != nil {
		w.prev.write.next = call
	}
	s.tails[w.chain] = call
}

// mustWait reports whether a write would overtake a predecessor that is, or may soon be, repeated.
// It requires the lock.
func (s *writeStream) mustWait(w *writeState, cn *conn) bool {
	if w.prev == nil {
		return false
	}
	prev := &w.prev.write.link
	return w.plain || prev.sentOn != cn && (s.doubts > 0 || prev.sentOn != nil || prev.held)
}

// hold parks a write that admit has refused.
func (s *writeStream) hold(call *Call, cn *conn) {
	if call.cause == nil {
		call.cause = errHeldBack
	}
	s.mu.Lock()
	due := call.deadline
	if !s.mustWait(&call.write, cn) {
		due = 0
	}
	no := s.clerk.tryPark(call, due, call.table) // a new route may end the wait too
	s.mu.Unlock()
	if no != nil {
		call.stop(no)
	}
}

// wake lets a write, which may be nil, try again if it is held. It requires the lock.
func (s *writeStream) wake(call *Call) {
	if call != nil && call.write.held {
		s.clerk.release(call)
	}
}

// attemptFailed records the judgement of an attempt that had no result.
func (s *writeStream) attemptFailed(call *Call, now time.Duration, cause error) {
	w := &call.write
	s.mu.Lock()
	defer s.mu.Unlock()
	w.sentOn = nil
	if !call.attempts.Identified() {
		s.pausedUntil.Store(int64(now + expiredPause))
		s.numbers.End(w.seq)
		w.id, w.plain, w.held = proto.WriteID{}, true, true // it keeps its place in the chain
	}
	if w.doubt == nil && call.attempts.InDoubt() {
		w.doubt = cause
		s.doubts++
	}
}

// release ends a write's sequence number and takes its ID away.
func (s *writeStream) release(call *Call) {
	w := &call.write
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numbers.End(w.id.Seq)
	if w.doubt != nil {
		s.doubts--
	}
	s.unlink(w)
}

// unlink takes a write out of its chain and clears its state. It requires the lock.
func (s *writeStream) unlink(w *writeState) {
	if w.prev != nil {
		w.prev.write.next = w.next
	}
	if w.next != nil {
		w.next.write.prev = w.prev
	} else {
		s.tails[w.chain] = w.prev
	}
	s.wake(w.next)
	*w = writeState{}
}
