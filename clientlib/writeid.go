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
// route decides when to repeat, and in which order.
//
// Writes in flight together have no promised order, but a connection delivers them in order, and a
// repeat must not undo a later write of its key. So the unfinished writes with a similar hash form
// a chain with route.OrderRepeats. A write without an ID leaves its chain when it is sent. A
// transaction may wait for locks, so it joins no chain.
//
// The locks are taken in the order conn, writeStream, clerk.

var (
	errPrimaryChanged = errors.New("the primary changed before it answered")
	errNoWriteIDs     = errors.New("the cluster no longer accepts the ID of the write")
	errHeldBack       = errors.New("an earlier write has not been sent again yet")
)

// chainBits sets the number of chains in a stream. A chain for each key would cost every write two
// map operations.
const chainBits = 5

// noChain is the chain of a transaction.
const noChain = 1 << chainBits

// tableOrigin identifies the table for which a write ID is valid.
type tableOrigin struct {
	cluster proto.ClusterUUID
	app     int32
}

// writeIDs is the part of a table's routing that issues write IDs. The zero value issues none.
type writeIDs struct {
	enabled bool
	copies  bool // requests with proto.LoadNow get IDs too
	origin  tableOrigin
	epoch   int64                         // the cluster time, in microseconds, at time 0 of the client's clock
	streams []atomic.Pointer[writeStream] // by partition; created by the first write
}

// update applies an answer of a meta server that arrived at now. The answer has aged on its way, so
// the estimate of the cluster time is not ahead.
func (w *writeIDs) update(cluster *proto.ClusterState, m *route.Map, now time.Duration) {
	if w.enabled = cluster != nil && cluster.Version >= clusterversion.Receipts; !w.enabled {
		return
	}
	w.copies = cluster.Version >= clusterversion.BatchedCopies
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
		s = &writeStream{origin: w.origin, clerk: &call.table.client.clerk, numbers: route.NewStream(rand.Uint64())}
		if !w.streams[part].CompareAndSwap(nil, s) {
			s = w.streams[part].Load()
		}
	}
	state.stream, state.issued, state.assigned = s, w.epoch+now.Microseconds(), now
	return nil
}

// writeState is the part of a call that concerns its write ID.
type writeState struct {
	stream   *writeStream  // nil if the cluster accepts no IDs
	id       proto.WriteID // of the attempt in flight
	issued   int64
	assigned time.Duration // on the client's clock
	linked   bool          // its link has begun; unless it is a transaction, it is in a chain
	doubt    error         // why the first attempt that may have been executed had no result

	// The stream's lock guards the rest.
	link       route.Link
	prev, next *Call
	chain      uint8
}

// predecessor returns the link of the previous write of the chain, or nil.
func (w *writeState) predecessor() *route.Link {
	if w.prev == nil {
		return nil
	}
	return &w.prev.write.link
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
	origin tableOrigin
	clerk  *clerk

	mu      sync.Mutex
	numbers *route.Stream
	tails   [1 << chainBits]*Call // the newest write of each chain
}

// admit completes the ID for an attempt on a connection, whose lock must be held until the frame is
// queued. It returns false if the write must wait for its predecessor.
func (s *writeStream) admit(call *Call, cn *conn) (ok bool) {
	w := &call.write
	s.mu.Lock()
	defer s.mu.Unlock()
	if !w.linked {
		s.begin(call)
	}
	switch w.id, ok = w.link.Send(w.predecessor(), route.Destination{Conn: cn, Part: call.part}, route.OrderRepeats); {
	case !ok:
	case w.id.IsZero():
		s.unlink(w)
	default:
		s.wake(w.next)
	}
	return ok
}

// begin appends a write to its chain. It requires the lock.
func (s *writeStream) begin(call *Call) {
	const golden = 0x9e3779b97f4a7c15 // the hashes of a partition share their low bits
	w := &call.write
	w.link.Begin(s.numbers, &call.attempts, w.assigned, w.issued)
	w.linked, w.chain = true, uint8(call.Hash*golden>>(64-chainBits))
	if call.Code == proto.CodeTransaction {
		w.chain = noChain
		return
	}
	if w.prev = s.tails[w.chain]; w.prev != nil {
		w.prev.write.next = call
	}
	s.tails[w.chain] = call
}

// hold parks a write that admit has refused.
func (s *writeStream) hold(call *Call, cn *conn) {
	if call.cause == nil {
		call.cause = errHeldBack
	}
	s.mu.Lock()
	due := call.deadline
	if w := &call.write; !w.link.Waits(w.predecessor(), route.Destination{Conn: cn}, route.OrderRepeats) {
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
	if call != nil && call.write.link.Held() {
		s.clerk.release(call)
	}
}

// attemptFailed records the judgement of an attempt that had no result.
func (s *writeStream) attemptFailed(call *Call, now time.Duration, cause error) {
	w := &call.write
	s.mu.Lock()
	defer s.mu.Unlock()
	w.link.Judged(&call.attempts, now)
	if !call.attempts.Identified() {
		w.id = proto.WriteID{} // it keeps its place in the chain
	}
	if w.doubt == nil && call.attempts.InDoubt() {
		w.doubt = cause
	}
}

// release ends a write and takes its ID away.
func (s *writeStream) release(call *Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlink(&call.write)
}

// unlink takes a write out of its chain and clears its state. It requires the lock.
func (s *writeStream) unlink(w *writeState) {
	w.link.End()
	if w.prev != nil {
		w.prev.write.next = w.next
	}
	if w.next != nil {
		w.next.write.prev = w.prev
	} else if w.chain != noChain {
		s.tails[w.chain] = w.prev
	}
	s.wake(w.next)
	*w = writeState{}
}
