package redis

import "pegasus/engine"

// An evaluation starts on an event loop, where it may read only memory and has a budget. If it
// misses a record or exceeds the budget it is Blocked: its results are discarded, and the request
// is evaluated again off the loop. So an evaluation must have no effects outside its Tx.

// Costs of operations, in units of about a microsecond.
const (
	costCommand = 1
	costGet     = 2
	costSeek    = 5
	costRow     = 1
	costWrite   = 2
	// bytesPerUnit is the amount of data that is copied or scanned for one unit.
	bytesPerUnit = 1024
)

// LimitError is the Err of a transaction that exceeds a limit, as opposed to a failure of the store.
type LimitError string

func (e LimitError) Error() string { return string(e) }

// The limits of a transaction.
const (
	ErrTooManyElements LimitError = "the key has too many elements for this command"
	ErrTooLarge        LimitError = "the command would write too much data at once"
	ErrReplyTooLarge   LimitError = "the reply would have more than 60 MiB"
)

// halted is the panic that unwinds a command whose evaluation has stopped. Leave recovers it.
type halted struct{}

// Enter starts a command, which may be nested in another. The caller defers Leave.
func (s *Stored) Enter() { s.running++ }

// Leave ends a command, and recovers the panic with which Charge has stopped it.
func (s *Stored) Leave() {
	if s.running--; !s.stopped() {
		return
	}
	if r := recover(); r != nil && r != (halted{}) {
		panic(r)
	}
}

// Depth returns the number of commands between Enter and Leave.
func (s *Stored) Depth() int { return s.running }

// onLoop reports whether the evaluation runs on an event loop.
func (s *Stored) onLoop() bool { return s.Tier == engine.TierCache }

// leaveLoop requests that the evaluation be repeated off the event loop. It does nothing there.
func (s *Stored) leaveLoop() {
	if s.onLoop() {
		s.Blocked, s.Long = true, true
	}
}

// stopped reports whether the results of the evaluation will be discarded.
func (s *Stored) stopped() bool { return s.Blocked || s.Err != nil }

// spend accounts for work and reports whether the evaluation may go on.
func (s *Stored) spend(units int) bool {
	if s.Spent += units; s.Budget > 0 && s.Spent > s.Budget {
		s.leaveLoop()
	}
	return !s.stopped()
}

// charge is spend that ends the running command at once if the evaluation has stopped. Every record
// access calls it, so commands need no checks in their loops.
func (s *Stored) charge(units int) {
	if !s.spend(units) && s.running > 0 {
		panic(halted{})
	}
}

// Stop ends the evaluation with an error, unless it has one.
func (s *Stored) fail(err error) {
	if s.Err == nil {
		s.Err = err
	}
}
