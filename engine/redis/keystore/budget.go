package keystore

import (
	"errors"

	"pegasus/engine"
)

// An evaluation starts on an event loop, where it may read only memory and has a budget. If it
// misses a record or exceeds the budget it is Blocked: its results are discarded, and the request
// is evaluated again off the loop. So an evaluation must have no effects outside its Tx.

// Costs of operations, in units of about a microsecond.
const (
	CostCommand = 1
	costGet     = 2
	costSeek    = 5
	CostRow     = 1
	CostWrite   = 2
	// BytesPerUnit is the amount of data that is copied or scanned for one unit.
	BytesPerUnit = 1024
)

// maxLoopBytes limits the elements that an evaluation keeps on a loop. They take new memory, whose
// page faults cost more than BytesPerUnit says.
const maxLoopBytes = 1 << 20

// maxLoopReply limits a reply on a loop, where an evaluation has no Room.
const maxLoopReply = 4 << 20

// LimitError is the Err of a transaction that exceeds a limit, as opposed to a failure of the
// store.
type LimitError string

func (e LimitError) Error() string { return string(e) }

// The limits of a transaction.
const (
	ErrTooManyElements LimitError = "the key has too many elements for this command"
	ErrTooLarge        LimitError = "the command would write too much data at once"
	ErrReplyTooLarge   LimitError = "the reply would have more than 65 MiB"
	errNoReplyRoom     LimitError = "the server has no memory for the reply now"
)

// ErrNoRoom stops an evaluation for which Stored.Room has no memory.
var ErrNoRoom = errors.New("no memory for the results")

// halted is the panic that unwinds a command whose evaluation has stopped. Leave recovers it.
type halted struct{}

// Enter starts a command, which may be nested in another. The caller defers Leave.
func (s *Stored) Enter() { s.running++ }

// Leave ends a command, and recovers the panic with which Charge has stopped it.
func (s *Stored) Leave() {
	s.running--
	if !s.Stopped() {
		return
	}
	if r := recover(); r != nil && r != (halted{}) {
		panic(r)
	}
}

// Depth returns the number of commands between Enter and Leave.
func (s *Stored) Depth() int { return s.running }

// OnLoop reports whether the evaluation runs on an event loop.
func (s *Stored) OnLoop() bool { return s.Tier == engine.TierCache }

// LeaveLoop requests that the evaluation be repeated off the event loop. It does nothing there.
func (s *Stored) LeaveLoop() {
	if s.OnLoop() {
		s.Blocked, s.Long = true, true
	}
}

// Stopped reports whether the results of the evaluation will be discarded.
func (s *Stored) Stopped() bool { return s.Blocked || s.Err != nil }

// Spend accounts for work and reports whether the evaluation may go on.
func (s *Stored) Spend(units int) bool {
	if s.Spent += units; s.Budget > 0 && s.Spent > s.Budget {
		s.LeaveLoop()
	}
	return !s.Stopped()
}

// Charge is Spend that ends the running command at once if the evaluation has stopped. Every record
// access calls it, so commands need no checks in their loops.
func (s *Stored) Charge(units int) {
	if s.Room != nil {
		s.askForRoom()
	}
	if !s.Spend(units) && s.running > 0 {
		panic(halted{})
	}
}

// Footprint returns the size of the reply or of the retained records, whichever is larger, plus
// the memory of the writes.
func (s *Stored) Footprint() int { return s.retained() + s.buffered }

func (s *Stored) retained() int {
	if s.Reply == nil {
		return s.bytes
	}
	return max(s.bytes, len(*s.Reply), s.replying)
}

// ChargeReply is Charge for a reply that is about to reach a size. A command may repeat one record
// in its reply any number of times, so the charges for its reads do not bound that.
func (s *Stored) ChargeReply(bytes int) {
	switch {
	case bytes > MaxReply:
		s.Stop(ErrReplyTooLarge)
	case bytes > maxLoopReply && s.OnLoop():
		s.LeaveLoop()
	case s.ReplyRoom != nil && s.ReplyRoom.Grow(bytes) < bytes:
		s.Stop(errNoReplyRoom)
	}
	s.replying = bytes
	s.Charge(0)
}

func (s *Stored) askForRoom() {
	// Beyond ReadLimit the limits of a request stop it.
	if n := s.Footprint(); n > s.granted && s.retained() <= s.ReadLimit() && !s.Stopped() {
		if s.granted = s.Room.Grow(n); s.granted < n {
			s.Stop(ErrNoRoom)
		}
	}
}

// Stop ends the evaluation with an error, unless it has one.
func (s *Stored) Stop(err error) {
	if s.Err == nil {
		s.Err = err
	}
}
