package keystore

import (
	"bytes"
	"cmp"
	"math"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
)

// Clusters that duplicate a table merge it record by record, and the latest timestamp wins. A
// cluster may be unaware of a client's write in another cluster, so background work must not have
// the latest timestamp:
//
//   - Only the owner of a key, the cluster that wrote its head last, does background work on it.
//   - That work is dated one microsecond after the state on which it was based.
//   - Its deletions are weak tombstones. A cluster that has a later head, under which the record is
//     live, answers one by writing the record again (conflict.go).
//   - A markAmended tombstone has the true time, so that a copy of the changes since some time
//     includes the key (Amendments).

// isOwn reports whether this cluster wrote a record. One that is older than the cluster's ID has
// no ID.
func (w *Tx) isOwn(timetag uint64) bool {
	cluster := engine.TimetagCluster(timetag)
	return !w.Env.Tombstones || cluster == 0 || cluster == w.Env.ClusterID
}

// unflushed stands for the timestamp of the mutation, which is later than all stored timestamps.
const unflushed = 1 << 55

// stored returns a record even if it has expired or is a tombstone.
func (w *Tx) stored(raw []byte) (v engine.Value, found bool) {
	if m := w.find(raw); m != nil {
		return engine.Value{User: m.value, Expire: m.expire, Timetag: engine.Timetag(cmp.Or(m.at, unflushed), w.Env.ClusterID, m.gone)}, true
	}
	value, found := w.fetch(raw)
	if !found {
		return v, false
	}
	v, err := engine.ParseValue(w.Env.DataVersion, value)
	if err != nil {
		w.Stop(err)
	}
	return v, err == nil
}

// inBackground runs work on the key that no client has asked for.
func (k *Key) inBackground(work func()) {
	w := k.w
	before := w.backdated
	if w.Env.Tombstones && w.Env.Version >= clusterversion.BackdatedUpkeep {
		head, _ := w.stored(k.home([]byte(markHead)))
		w.background = engine.TimetagTimestamp(head.Timetag)
	}
	work()
	w.background = 0
	if w.backdated != before {
		k.markAmended()
	}
}

func (k *Key) markAmended() { k.w.remove(k.home([]byte(markAmended))) }

// backdate dates a write of the background. A record that only gets another expiry must not beat
// its deletion, however late the head is.
func (w *Tx) backdate(m *write) {
	if hash, _, _ := engine.SplitKey(m.key); isDue(hash) {
		return
	}
	w.backdated++
	if m.at != 0 {
		return
	}
	old, found := w.stored(m.key)
	m.at = engine.TimetagTimestamp(old.Timetag) + 1
	if m.gone || !found || engine.TimetagDeleted(old.Timetag) || !bytes.Equal(old.User, m.value) {
		m.at = max(m.at, w.background+1)
	}
}

// dateAfter returns write.at for a record that is to be later than a timestamp, but not necessarily
// later than the head.
func (w *Tx) dateAfter(raw []byte, timestamp int64) int64 {
	if w.background == 0 {
		return 0
	}
	old, _ := w.stored(raw)
	return max(min(timestamp, unflushed), engine.TimetagTimestamp(old.Timetag)) + 1
}

// takeOver schedules the background work of a key that a client has made this cluster's.
func (k *Key) takeOver() {
	k.timetag = 0
	if k.hasWork() {
		k.schedule(k.w.Now())
	}
}

func (h *head) hasWork() bool {
	return h.expiresAt != 0 || h.soonest != 0 || h.reclaiming || h.converting || h.undivided != nil
}

// leaveToOwner reports whether the key's work is that of another cluster. That ends if the cluster
// neglects the key for engine.TombstoneLife.
func (k *Key) leaveToOwner() bool {
	stored := cmp.Or(k.expired, k)
	if k.w.isOwn(stored.timetag) {
		return false
	}
	idle := max(engine.TimetagTimestamp(stored.timetag)/1000, stored.expiresAt)
	life := engine.TombstoneLife.Milliseconds()
	if end := min(idle, math.MaxInt64-life) + life; end > k.w.Now() {
		if stored.hasWork() {
			k.schedule(end)
		}
		return true
	}
	return false
}

// Amendments finds the backdated records in a scan of a store that skips the records up to a
// timestamp. It selects all records of each key that has had background work since.
type Amendments struct {
	since int64
	// The KeyPrefix of the last such key without and with a hash tag. Their records interleave.
	plain, tagged []byte
}

// NewAmendments begins a scan from a raw key on. It may block.
func NewAmendments(store engine.Store, from []byte, since int64) (Amendments, error) {
	a := Amendments{since: since}
	prefix, tagged := cutKeyPrefix(from)
	if prefix == nil || since == 0 {
		return a, nil
	}
	var marks engine.GetBatch
	marks.Add(append(bytes.Clone(prefix), markAmended...))
	hash, _, _ := engine.SplitKey(from)
	if tagged {
		marks.Add(engine.AppendKey(nil, hash, []byte(markAmended)))
	}
	store.MultiGet(&marks, engine.TierAll)
	for i := range marks.Len() {
		if marks.Outcome(i) == engine.Failed {
			return a, marks.Err(i)
		}
		if v, err := engine.ParseValue(store.DataVersion(), marks.Value(i)); marks.Outcome(i) == engine.Found && err == nil {
			a.Selects(marks.Key(i), &v)
		}
	}
	return a, nil
}

// Selects takes each record of the scan in order, and reports whether it may be backdated.
func (a *Amendments) Selects(raw []byte, v *engine.Value) bool {
	if v.Weak() { // that of a string precedes the mark
		return v.WeakWritten() > a.since
	}
	prefix, tagged := cutKeyPrefix(raw)
	last := &a.plain
	if tagged {
		last = &a.tagged
	}
	if string(raw[len(prefix):]) == markAmended && engine.TimetagDeleted(v.Timetag) && engine.TimetagTimestamp(v.Timetag) > a.since {
		*last = bytes.Clone(prefix)
	}
	return prefix != nil && bytes.Equal(prefix, *last)
}
