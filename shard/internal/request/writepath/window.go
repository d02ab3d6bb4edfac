package writepath

import (
	"cmp"
	"slices"

	"pegasus/engine"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Window holds a partition's mutations in flight, from their first write until they are answered.
// They are committed in the order of their proposal. The zero value is ready.
type Window struct {
	Current  *Mutation   // Current takes new writes until Launch. It is nil if none is being built.
	proposed []*Mutation // proposed is in the order of proposal, and so of the tokens.
	// overlay is nil before the first Track. While Tracked, it has all records in flight,
	// except those of an ingestion.
	overlay *overlay
	pacer   pacer

	liveUntil int64 // liveUntil is the earliest Mutation.liveUntil in flight other than 0, or 0.
	// needsFence is set for a new primary by NeedFence, and cleared by the next commit, in Land.
	needsFence bool
}

// Len returns the number of proposed mutations.
func (w *Window) Len() int { return len(w.proposed) }

// Empty reports whether no mutation is proposed or being built.
func (w *Window) Empty() bool { return len(w.proposed) == 0 && w.Current == nil }

// Newest is the mutation that was proposed last, if it has not been answered.
func (w *Window) Newest() *Mutation {
	if len(w.proposed) == 0 {
		return nil
	}
	return w.proposed[len(w.proposed)-1]
}

// Oldest is the mutation with the lowest timestamp that has not been answered, if there is one.
func (w *Window) Oldest() *Mutation {
	if len(w.proposed) == 0 {
		return w.Current
	}
	return w.proposed[0]
}

// TimeOf returns the Time of the proposed mutation with a token, or 0.
func (w *Window) TimeOf(token uint64) int64 {
	at, found := slices.BinarySearchFunc(w.proposed, token, func(m *Mutation, t uint64) int { return cmp.Compare(m.Tokens[0], t) })
	if !found {
		return 0
	}
	return w.proposed[at].Time
}

// Launch marks the mutation of this turn as proposed. A mutation without operations is discarded
// instead.
func (w *Window) Launch() (m *Mutation, launched bool) {
	m = w.Current
	w.Current = nil
	if len(m.Ops) == 0 {
		w.overlay.drop(m)
		return m, false
	}
	m.buildBatch()
	w.proposed, m.proposedBytes = append(w.proposed, m), len(m.Batch())
	w.pacer.inFlightBytes += m.proposedBytes
	return m, true
}

// Land removes the oldest mutation. ok is false if that has a different token.
func (w *Window) Land(token uint64) (m *Mutation, ok bool) {
	if len(w.proposed) == 0 || w.proposed[0].Tokens[0] != token {
		return nil, false
	}
	m = w.proposed[0]
	w.proposed = append(w.proposed[:0], w.proposed[1:]...)
	w.pacer.inFlightBytes -= m.proposedBytes
	w.pacer.committedBytes += m.proposedBytes
	w.needsFence = false
	w.updateLiveUntil(m)
	w.overlay.drop(m)
	return m, true
}

// Refuse removes a mutation that consensus has rejected. It is the newest if its proposal was
// refused, or the oldest if the log failed; mutations that wait for space to be applied are older
// still.
func (w *Window) Refuse(token uint64) *Mutation {
	at := len(w.proposed) - 1
	if at >= 0 && w.proposed[0].Tokens[0] == token {
		at = 0
	} else if at >= 0 && w.proposed[at].Tokens[0] != token {
		at = slices.IndexFunc(w.proposed, func(m *Mutation) bool { return m.Tokens[0] == token })
	}
	invariant.Assertf(at >= 0, "token %d is refused, which is not in flight", token)
	m := w.proposed[at]
	w.proposed = append(w.proposed[:at], w.proposed[at+1:]...)
	w.pacer.inFlightBytes -= m.proposedBytes
	w.updateLiveUntil(m)
	if at > 0 && at < len(w.proposed) {
		w.rebuild()
	} else {
		w.overlay.forget(m, at == 0)
	}
	return m
}

// Abandon empties the window and returns what was in it, valid until the next mutation is proposed.
func (w *Window) Abandon() []*Mutation {
	if m := w.Current; m != nil {
		w.Current = nil
		w.proposed = append(w.proposed, m)
	}
	all := w.proposed
	for _, m := range all {
		w.overlay.drop(m)
	}
	w.proposed, w.pacer.inFlightBytes, w.liveUntil = w.proposed[:0], 0, 0
	return all
}

// Appended records the decree under which the newest mutation is being logged, if it has the token.
func (w *Window) Appended(token uint64, d proto.Decree) {
	if m := w.Newest(); m != nil && m.Tokens[0] == token {
		m.Decree = d
	}
}

// Logged records that the log is durable up to a decree. The newly durable mutations are at the end
// of the window.
func (w *Window) Logged(d proto.Decree, now int64) {
	for i := len(w.proposed) - 1; i >= 0 && w.proposed[i].Logged == 0; i-- {
		if w.proposed[i].Decree <= d {
			w.proposed[i].Logged = now
		}
	}
}

// Track indexes the records in flight, and all later ones, for Look, until Untrack.
func (w *Window) Track() {
	if w.overlay == nil {
		w.overlay = new(overlay)
	}
	if !w.overlay.active {
		w.overlay.active = true
		w.indexAll()
	}
}

// Tracked reports whether Look finds what is in flight.
func (w *Window) Tracked() bool { return w.overlay != nil && w.overlay.active }

// Untrack ends what Track began. Nothing may be in flight.
func (w *Window) Untrack() { w.overlay.deactivate() }

// indexNewRecords records that the mutation of this turn has grown.
func (w *Window) indexNewRecords() {
	if w.Tracked() {
		w.overlay.add(w.Current)
	}
}

// Look returns the state of a key after everything in flight. ok is false when nothing in flight
// touches it. The value is a view into the bytes of a mutation.
func (w *Window) Look(key []byte) (outcome engine.Outcome, value []byte, ok bool) {
	if w.overlay == nil {
		return 0, nil, false
	}
	return w.overlay.get(key)
}

func (w *Window) indexAll() {
	for _, m := range w.proposed {
		w.overlay.add(m)
	}
	if w.Current != nil {
		w.overlay.add(w.Current)
	}
}

// rebuild re-indexes the records in flight after a mutation was removed from the middle.
func (w *Window) rebuild() {
	if !w.Tracked() {
		return
	}
	*w.overlay = overlay{active: true}
	for _, m := range w.proposed {
		m.overlaid, m.overlaidBytes = 0, 0
	}
	if w.Current != nil {
		w.Current.overlaid, w.Current.overlaidBytes = 0, 0
	}
	w.indexAll()
}

// Leftover describes the content of a window that should be empty.
func (w *Window) Leftover() string {
	switch {
	case !w.Empty():
		return "mutations in flight"
	case w.overlay != nil && len(w.overlay.entries) > w.overlay.gone:
		return "overlay entries"
	}
	return ""
}

// Warm prefetches the memory that the window points to; see shard.warmer.
func (w *Window) Warm() uint64 {
	if cap(w.proposed) > 0 && w.proposed[:1][0] != nil {
		return 1
	}
	return 0
}
