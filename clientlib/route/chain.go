package route

import (
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Writes that must keep their order form a chain, in which each unfinished write has at most one
// predecessor. The driver chooses the chains, and passes a write's present predecessor to Send.

// expiredPause is how long new writes get no ID after their partition has rejected one.
const expiredPause = time.Second

// Stream numbers the writes to one partition. It and its links need one lock.
type Stream struct {
	numbers     *Sequencer
	pausedUntil time.Duration
	doubts      int // unfinished writes in doubt
}

// NewStream returns the stream for a random client ID.
func NewStream(client uint64) *Stream { return &Stream{numbers: NewSequencer(client)} }

// Idle reports whether all writes with an ID have ended.
func (s *Stream) Idle() bool { return s.numbers.Idle() }

// Order is the guarantee of a chain.
type Order uint8

const (
	// OrderRepeats keeps the repeat of a write from undoing a later one. A write that was refused
	// may be overtaken.
	OrderRepeats Order = iota
	// OrderAll executes all writes in order. Its driver must observe Link.Awaits.
	OrderAll
)

// Destination is where an attempt is sent. Attempts on one connection arrive in order.
type Destination struct {
	Conn any
	Part int32
}

// Link is the state of a write in its chain. The zero value is that of a new write.
type Link struct {
	stream *Stream // nil if it has never had an ID
	id     proto.WriteID
	to     Destination // of the attempt in flight
	sends  int         // attempts with the ID

	identified, doubt bool // as in Attempts, which another lock may guard
	inFlight          bool
	held              bool // it is sent as soon as its predecessor allows, and later writes wait for it
}

// Begin gives a write an ID, unless it has had one or the partition has just rejected one. issued
// is the cluster time in microseconds.
func (l *Link) Begin(s *Stream, a *Attempts, now time.Duration, issued int64) {
	if l.stream == nil && now >= s.pausedUntil {
		l.stream, l.id, l.identified = s, s.numbers.Begin(issued), true
		a.Identify()
	}
}

// Stream returns the stream that has numbered the write, or nil.
func (l *Link) Stream() *Stream { return l.stream }

// ID returns the ID of the latest attempt that had one.
func (l *Link) ID() proto.WriteID { return l.id }

// InFlight reports whether an attempt has been sent and has not returned.
func (l *Link) InFlight() bool { return l.inFlight }

// Held reports whether the write waits for its predecessor.
func (l *Link) Held() bool { return l.held }

// behind reports whether an attempt would arrive after that of the predecessor, and can name it.
func (l *Link) behind(prev *Link, to Destination) bool {
	return l.identified && prev.identified && prev.inFlight && prev.to.Conn == to.Conn &&
		prev.stream == l.stream && prev.id.Seq < l.id.Seq
}

// Waits reports whether an attempt could overtake the predecessor, which may be nil.
func (l *Link) Waits(prev *Link, to Destination, order Order) bool {
	switch {
	case prev == nil, l.behind(prev, to):
		return false
	case order == OrderAll: // the predecessor may be refused
		return true
	case !l.identified: // it cannot name the predecessor
		return prev.identified || prev.held
	}
	return l.stream.doubts > 0 || prev.inFlight || prev.held
}

// Send begins an attempt and returns its ID, which is zero for a write without one. ok is false if
// the write has to wait for its predecessor instead.
func (l *Link) Send(prev *Link, to Destination, order Order) (id proto.WriteID, ok bool) {
	if l.held = l.Waits(prev, to, order); l.held {
		return proto.WriteID{}, false
	}
	l.inFlight, l.to = true, to
	if !l.identified {
		return proto.WriteID{}, true
	}
	l.sends++
	l.id.Acked, l.id.Repeat, l.id.After, l.id.InOrder = l.stream.numbers.Acked(), l.doubt, 0, false
	if prev != nil && l.behind(prev, to) && prev.to.Part == to.Part && (order == OrderAll || l.stream.doubts > 0) {
		l.id.After, l.id.InOrder = prev.id.Seq, order == OrderAll && prev.sends == 1 && !l.doubt
	}
	return l.id, true
}

// Awaits reports whether the reply to the attempt in flight counts only once an earlier write has
// ended; see proto.WriteID.InOrder. If that write is not in flight either, the attempt counts as
// lost. The earlier write must not be sent again before this one has returned.
func (l *Link) Awaits(earlier *Link) bool {
	return l.Early() && earlier.stream == l.stream && earlier.id.Seq <= l.id.After
}

// Early reports whether the write may await any other.
func (l *Link) Early() bool {
	return l.inFlight && l.identified && l.id.InOrder && l.stream.numbers.Acked() < l.id.After && !plantedbug.Is(AcceptEarlyReply)
}

// Returned ends the attempt in flight.
func (l *Link) Returned() { l.inFlight, l.to = false, Destination{} }

// Judged must follow Attempts.Judge. A write whose ID was rejected keeps its number, because an
// acknowledgement would let its successors pass it.
func (l *Link) Judged(a *Attempts, now time.Duration) {
	l.Returned()
	if !l.identified {
		return
	}
	if !a.Identified() {
		l.identified, l.held, l.stream.pausedUntil = false, true, now+expiredPause
	}
	if l.doubt {
		l.stream.doubts--
	}
	if l.doubt = a.InDoubt(); l.doubt {
		l.stream.doubts++
	}
}

// End ends a write. Its acknowledgement frees the receipt, and prevents the execution of an attempt
// that is still on its way.
func (l *Link) End() {
	if s := l.stream; s != nil {
		s.numbers.End(l.id.Seq)
		if l.doubt {
			s.doubts--
		}
	}
	*l = Link{}
}
