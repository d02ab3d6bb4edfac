package engine

import "sync/atomic"

// StateTime is the time, in Unix milliseconds, of the newest write in a store. Readers on other
// goroutines use it to judge expiry by a time that belongs to the state that they see. The zero
// value is ready.
type StateTime struct{ begun, done atomic.Int64 }

// Begin precedes a write to the store, and End follows it once it has succeeded.
func (t *StateTime) Begin(at int64) {
	if at != t.begun.Load() {
		t.begun.Store(at)
	}
}

// End completes Begin.
func (t *StateTime) End() {
	if at := t.begun.Load(); at != t.done.Load() {
		t.done.Store(at)
	}
}

// Done returns the time of the newest write that every later view of the store has.
func (t *StateTime) Done() int64 { return t.done.Load() }

// Begun returns the time of the newest write that an earlier view may have.
func (t *StateTime) Begun() int64 { return t.begun.Load() }
