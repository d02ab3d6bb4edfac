package keystore

import (
	"encoding/binary"

	"pegasus/engine"
)

// keyState is the part of a Tx that follows keys rather than records.
type keyState struct {
	changes  []Change
	modified [][]byte // see noteModified
	due      int64
	// background is the timestamp after which writes are dated, and backdated their number; see
	// backdate.go.
	background int64
	backdated  int

	removals *removalCounts // outlives the request
	lookupState
}

// Change says that a command has changed a key.
type Change struct {
	Name    []byte
	Kind    Kind // the type that was written or removed
	Gone    bool
	Expired bool
	Fields  bool // with Expired: fields of a hash have expired, and with Gone the last one

	keepsWatches bool
}

func (s *keyState) reset() {
	clear(s.changes)
	expired := s.lookups.expired[:0]
	*s = keyState{changes: s.changes[:0], removals: s.removals}
	s.lookups.expired = expired
}

// Changes returns the changes of keys so far, in order.
func (s *keyState) Changes() []Change { return s.changes }

func (w *Tx) noteChange(k *Key, gone bool) {
	w.changes = append(w.changes, Change{Name: k.name, Kind: k.kind, Gone: gone})
	if k.extended && !w.isOwn(k.timetag) {
		k.takeOver()
	}
}

func (w *Tx) noteExpired(k *Key) {
	w.changes = append(w.changes, Change{Name: k.name, Kind: k.kind, Gone: true, Expired: true})
}

func (w *Tx) noteExpiredFields(k *Key, last bool) {
	w.changes = append(w.changes, Change{Name: k.name, Kind: KindHash, Gone: last, Expired: true, Fields: true})
}

func (s *keyState) noteDue(at int64) {
	if s.due == 0 || at < s.due {
		s.due = at
	}
}

// NextDue returns the earliest time, in Unix milliseconds, at which the evaluated request needs a
// Reap, or 0 if it needs none.
func (s *keyState) NextDue() int64 { return s.due }

// putStamped writes a lasting record whose value starts with its own timestamp. A copy of the
// record, such as an import makes, has another timestamp and can thus be recognized.
func (w *Tx) putStamped(raw, rest []byte) {
	w.write(write{key: raw, value: append(make([]byte, 8, 8+len(rest)), rest...), expire: w.lasting(), stamped: true})
}

// stampOf parses the value of such a record. The stamp of an unflushed one is 0.
func stampOf(v engine.Value) (stamp int64, rest []byte, original bool) {
	if len(v.User) < 8 {
		return 0, nil, false
	}
	stamp = int64(binary.BigEndian.Uint64(v.User))
	return stamp, v.User[8:], stamp == engine.TimetagTimestamp(v.Timetag)
}
