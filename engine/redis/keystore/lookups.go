package keystore

import (
	"hash/maphash"
	"slices"

	"pegasus/engine"
)

// Lookups are the results of a request for the statistics of INFO.
type Lookups struct {
	hits, misses int64
	expired      []expiryMark
}

// Clone returns a copy that outlives the next request of the Tx.
func (l *Lookups) Clone() Lookups { return Lookups{l.hits, l.misses, slices.Clone(l.expired)} }

// expiryMark identifies an expired version of a key. The high half is the second of its expiry.
type expiryMark uint64

// lookupState is the part of a Tx that collects Lookups.
type lookupState struct {
	lookups  Lookups
	counting bool
	latest   *byte // the argument that was counted last, which its command may open again

	// A hash that native clients have written has no head, so only its fields show that it exists.
	// missed is the latest key that counts as a miss.
	missed     *Key
	asHash     bool
	liveBefore int // Stored.liveRecords when it was opened
}

// Lookups returns those of the evaluated request.
func (s *lookupState) Lookups() *Lookups { return &s.lookups }

// CountLookups sets whether opening a key counts as a hit or a miss, and returns the old setting.
func (w *Tx) CountLookups(counting bool) (was bool) {
	if w.missed != nil {
		w.reviseMiss()
	}
	was, w.counting, w.latest = w.counting, counting, nil
	return was
}

func (w *Tx) openCounted(name []byte, want Kind) *Key {
	again := len(name) > 0 && w.latest == &name[0]
	w.CountLookups(false)
	k := w.OpenAs(name, want)
	w.counting = true
	if len(name) > 0 {
		w.latest = &name[0]
	}
	switch {
	case again:
	case k.kind != KindNone:
		w.lookups.hits++
	default:
		w.lookups.misses++
		w.missed, w.asHash, w.liveBefore = k, want == KindHash, w.liveRecords
	}
	return k
}

func (w *Tx) reviseMiss() {
	k := w.missed
	w.missed = nil
	if k.kind == KindHash || w.asHash && !k.hasHead && k.expired == nil && w.liveRecords > w.liveBefore {
		w.lookups.misses--
		w.lookups.hits++
	}
}

// maxExpiredNoted bounds the expired keys that one request reports.
const maxExpiredNoted = 1 << 14

var expirySeed = maphash.MakeSeed()

// foundExpired records that the string or head v of a key has expired in a second.
func (k *Key) foundExpired(v engine.Value, second uint32) {
	// A tombstone expires before any key; see secondOf.
	if l := &k.w.lookups; second >= secondOf(1) && len(l.expired) < maxExpiredNoted {
		id := maphash.Bytes(expirySeed, k.name) ^ maphash.Comparable(expirySeed, v.Timetag)
		l.expired = append(l.expired, expiryMark(second)<<32|expiryMark(uint32(id)))
	}
}

// Tally sums up the Lookups of an event loop. The zero value is ready.
//
// An expired key stays in the store until a compaction, so many requests may find it. The tally
// remembers the latest expiries, and leaves out those that are too old to check: it may miss a key,
// but counts none twice.
type Tally struct {
	Hits, Misses, Expired int64

	counted *[1 << 14][4]expiryMark // each set keeps its highest marks
}

// Add counts the lookups of a request.
func (t *Tally) Add(l *Lookups) {
	t.Hits += l.hits
	t.Misses += l.misses
	for _, mark := range l.expired {
		t.addExpired(mark)
	}
}

func (t *Tally) addExpired(mark expiryMark) {
	if t.counted == nil {
		t.counted = new([1 << 14][4]expiryMark)
	}
	set := t.counted[mark%expiryMark(len(t.counted))][:]
	if lowest := slices.Min(set); mark > lowest && !slices.Contains(set, mark) {
		set[slices.Index(set, lowest)] = mark
		t.Expired++
	}
}
