package keystore

import (
	"bytes"
	"errors"

	"pegasus/engine"
	"pegasus/netcore/varint"
)

// Effects are the buffered writes of a Tx in a form that an intent stores. They have no timetags
// yet, and two lists can be concatenated. Each write is:
//
//	flags, key length, key, value length, value, expiry, backdated timestamp
//
// The numbers are unsigned varints. A write without a key is a note, which Replay ignores.
const (
	effectGone = 1 << iota
	effectStamped
	effectRemoval // only in the first write; earlier releases ignore it
)

// MarkAsRemoval notes in a list of effects that its commands only remove data. The writes do not
// show that, because a removal also updates heads and expiries.
func MarkAsRemoval(effects []byte) {
	if len(effects) > 0 {
		effects[0] |= effectRemoval
	}
}

// MarkedAsRemoval reports whether MarkAsRemoval was called for a list.
func MarkedAsRemoval(effects []byte) bool { return len(effects) > 0 && effects[0]&effectRemoval != 0 }

// ErrBadEffects means that stored effects do not decode. It matches engine.ErrCorruption.
var ErrBadEffects = errors.Join(engine.ErrCorruption, errors.New("malformed effects of a transaction"))

// Effects returns the buffered writes, which are then not flushed.
func (w *Tx) Effects() []byte {
	if w.Idle() {
		return nil
	}
	effects := make([]byte, 0, w.size+12*len(w.writes))
	for i := range w.writes {
		effects = w.writes[i].appendEffect(effects)
	}
	return effects
}

// DivideEffects appends each buffered write to the list that listOf returns for its raw key. It
// returns false at the first write for which that is nil.
func (w *Tx) DivideEffects(listOf func(key []byte) *[]byte) bool {
	for i := range w.writes {
		list := listOf(w.writes[i].key)
		if list == nil {
			return false
		}
		*list = w.writes[i].appendEffect(*list)
	}
	return true
}

// AppendNote appends a note to a list of effects.
func AppendNote(effects, note []byte) []byte { return (&write{value: note}).appendEffect(effects) }

// NoteOf returns the note with which a list of effects begins, or nil.
func NoteOf(effects []byte) (note []byte) {
	if len(effects) > 2 && effects[1] == 0 {
		d := varint.Decoder{Rest: effects[2:]}
		return d.Bytes()
	}
	return nil
}

// EachEffectKey visits the raw keys of a list of effects.
func EachEffectKey(effects []byte, visit func(key []byte)) {
	eachEffect(effects, func(m write) { visit(m.key) })
}

func (m *write) appendEffect(dst []byte) []byte {
	var flags byte
	if m.gone {
		flags |= effectGone
	}
	if m.stamped {
		flags |= effectStamped
	}
	dst = varint.AppendBytes(varint.AppendBytes(append(dst, flags), m.key), m.value)
	return varint.Append(dst, uint64(m.expire), uint64(m.at))
}

// eachEffect visits the writes of a list, and reports whether all of it decodes.
func eachEffect(effects []byte, visit func(write)) (ok bool) {
	for d := (varint.Decoder{Rest: effects}); d.More(); {
		flags := d.Uint()
		m := write{key: d.Bytes(), value: d.Bytes(), expire: uint32(d.Uint()), at: int64(d.Uint())}
		m.gone, m.stamped = flags&effectGone != 0, flags&effectStamped != 0
		if d.Failed || m.stamped && len(m.value) < 8 {
			return false
		}
		visit(m)
	}
	return true
}

// FilterEffects returns the effects on the raw keys that keep accepts. A malformed list is returned
// as it is, for Replay to report.
func FilterEffects(effects []byte, keep func(key []byte) bool) (kept []byte) {
	if !eachEffect(effects, func(m write) {
		if keep(m.key) {
			kept = m.appendEffect(kept)
		}
	}) {
		return effects
	}
	return kept
}

// Replay buffers the effects on the raw keys that keep accepts. They must stay unchanged until
// Flush.
func (w *Tx) Replay(effects []byte, keep func(key []byte) bool) {
	w.AllowWrites(len(effects))
	if !eachEffect(effects, func(m write) {
		if len(m.key) == 0 || !keep(m.key) {
			return
		}
		if m.stamped {
			m.value = bytes.Clone(m.value) // Flush writes into it
		}
		if hash, _, _ := engine.SplitKey(m.key); isDue(hash) && !m.gone {
			w.noteDue(dueTime(m.key))
		}
		w.write(m)
	}) {
		w.Stop(ErrBadEffects)
	}
}

// TransactionSlot returns a copy of the content of a slot with an intent or a decision, or nil.
func (w *Tx) TransactionSlot(slot uint32) []byte {
	stored, _ := w.fetch(engine.TransactionKey(slot))
	return bytes.Clone(engine.TransactionContent(stored))
}
