package keystore

import (
	"bytes"
	"encoding/binary"

	"pegasus/engine"
)

// The size of a step of Wipe. It ends between two keys, except among the records of native clients,
// of which one hash key may have any number.
const (
	wipeWrites = 10_000
	wipeVisits = 100_000 // including tombstones and the records that stay
)

// Wipe does a step of deleting the keys of a partition, each as DEL does, and its native records.
// Scripts, the due index and staged keys stay. The cursor is empty at first, then the one that the
// last step has returned; an empty one ends the series. A series passes once over the records up to
// the last one that the first step has found, so concurrent writers cannot prolong it for ever.
func (w *Tx) Wipe(cursor []byte) (next []byte) {
	w.LeaveLoop() // a scan of the store alone would miss the writes in flight
	w.Charge(0)
	// EXEC notices that a key is gone, and must not abort for the remains of an absent key.
	defer w.KeepWatches(len(w.changes))
	from, end := w.wipeRange(cursor)
	s := wipeStep{w: w}
	for len(end) > 0 && from != nil && !s.full {
		lower := from
		from = nil
		w.walk(part{lower: lower, upper: end, keysOnly: true}, func(raw, value []byte) bool {
			from = s.visit(raw, value)
			return from == nil
		})
	}
	if !s.full {
		return nil
	}
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(len(from))), from...), end...)
}

// wipeRange returns the raw keys that are left to a series. end is empty if there are none.
func (w *Tx) wipeRange(cursor []byte) (from, end []byte) {
	if len(cursor) >= 4 {
		if n := int(binary.BigEndian.Uint32(cursor)); n <= len(cursor)-4 {
			return cursor[4 : 4+n], cursor[4+n:]
		}
	}
	from = []byte{0, 0} // after the empty raw key, which empty writes use
	for _, r := range [...]keyRange{{dueEnd, []byte{0xff, 0xff}}, {from, dueFrom(0)}} {
		w.walk(part{lower: r.lower, upper: r.upper, reverse: true, keysOnly: true, expect: 1}, func(raw, _ []byte) bool {
			end = successor(raw)
			if KeyPrefix(raw) != nil {
				end = engine.AppendNext(nil, KeyPrefix(raw)) // with the records that its key gains
			}
			return false
		})
		if end != nil {
			break
		}
	}
	return from, end
}

// wipeStep is the state of one call of Wipe.
type wipeStep struct {
	w      *Tx
	visits int
	full   bool

	prefix []byte // see KeyPrefix; of the key whose records are being visited
	key    *Key   // nil: they are native records
	staged bool
	kept   int
}

// visit handles a stored record. If it returns a raw key, the scan continues there, in the next
// step if this one is full.
func (s *wipeStep) visit(raw, value []byte) (seek []byte) {
	w := s.w
	prefix := KeyPrefix(raw)
	same := prefix != nil && bytes.Equal(prefix, s.prefix)
	factor := 1
	if same {
		factor = 4
	}
	if s.visits++; w.Writes() >= factor*wipeWrites || w.size >= factor*MaxScanBytes || s.visits > factor*wipeVisits {
		s.full = true
		if same { // the key still exists
			w.noteModified(bytes.Clone(KeyOf(raw)))
		}
		return bytes.Clone(raw)
	}
	hash, _, _ := engine.SplitKey(raw)
	v, exist := live(w.Env, value, &w.Stored)
	switch {
	case isDue(hash): // a deletion withdraws its own entries, and needs others for reclaiming
		return dueEnd
	case engine.IsRedisUpkeep(raw), !w.Env.Owns(raw):
		return nil
	case !exist && w.Env.Tombstones: // deleting a tombstone would only write it again
		return nil
	case !same:
		s.begin(raw, v)
	}
	if s.key == nil || !s.stays(raw) {
		w.remove(bytes.Clone(raw))
		return nil
	}
	if s.kept++; s.kept < skipAfter || !s.key.dropped {
		return nil
	}
	s.kept = 0
	return appendBehind(nil, raw)
}

// begin deletes the collection that a record belongs to, if there is one.
func (s *wipeStep) begin(raw []byte, v engine.Value) {
	w, prefix := s.w, KeyPrefix(raw)
	s.prefix, s.key, s.staged, s.kept = append(s.prefix[:0], prefix...), nil, false, 0
	if prefix == nil {
		return
	}
	hash := w.hash
	defer func() { w.hash = hash }()
	k, role := w.nativeKey(bytes.Clone(raw))
	if k == nil {
		return
	}
	if role == roleString && w.ExpiryNotices {
		k.expire = v.Expire
		k.endRecordExpiry()
		k.forget()
	}
	// A store may have heads that its search has not found yet. Their records precede the fields.
	if !w.Env.RedisHeads && (role == roleString || role == roleField) {
		return
	}
	stage := k.home([]byte(markStage))
	if v, exist := w.get(stage); exist {
		s.staged = engine.AnchorsRedisKey(stage, v.User)
	}
	k.openHead()
	switch {
	case k.kind == KindForeign:
		return
	case k.kind == KindNone && k.hasHead && !k.dropped:
		k.vacate(false)
	default:
		k.Clear()
	}
	s.key = k
}

// stays reports whether a record of the present key is left to the reaper, or to its stage.
func (s *wipeStep) stays(raw []byte) bool {
	rest := string(raw[len(s.prefix):min(len(raw), len(s.prefix)+2)])
	if s.staged && (rest == markStage || rest == markGeneration) {
		return true
	}
	return s.key.dropped && (rest >= markProgress && rest < markTagged || rest >= markName)
}
