// Package watch records, in the memory of a primary, which watched Redis keys have not been written
// since WATCH.
//
// WATCH adds an entry for its key and gets the entry's serial number, a write removes the entry,
// and EXEC requires that the entry with that number still exists. Losing an entry can therefore
// only abort a transaction, so nothing is replicated and clients never have to unwatch.
//
// The package knows nothing of records, commands or clocks. It is deterministic.
package watch

import (
	"sync"
	"sync/atomic"

	"pegasus/netcore/proto"
)

// Capacity is the number of newer entries that an entry of a Table outlives. It exceeds the number
// of keys that a connection may watch.
const Capacity = 200_000

// Key is the hash of a key's name. Keys with the same hash abort each other's transactions.
type Key uint64

// KeyOf returns the Key of a name.
func KeyOf(name []byte) Key { return Key(proto.KeyHash(name)) }

// Table holds the entries of several partitions, at most twice Capacity. The zero value is ready.
type Table struct {
	mu            sync.Mutex // commands are also evaluated off the event loop
	recent, older map[slot]entry
	serial        uint64
}

type slot struct {
	set uint64
	key Key
}

type entry struct {
	serial uint64
	until  int64 // Unix milliseconds at which a field of the key expires; 0: never
}

// Set is the part of a Table that belongs to one partition while one replica is its primary. A nil
// Set is that of any other replica: it accepts no watch.
type Set struct {
	table    *Table
	id       uint64
	inFlight func(Key) bool
	floor    uint64       // entries with serial numbers up to this are void
	entries  atomic.Int64 // an upper bound, since evictions are not counted
}

// NewSet returns the Set of a new primary. id must differ from that of every other Set in the
// cluster, past or present. inFlight reports whether a write to a key has been evaluated, but is
// not yet visible to reads.
func (t *Table) NewSet(id uint64, inFlight func(Key) bool) *Set {
	return &Set{table: t, id: id, inFlight: inFlight}
}

// ID returns the id of NewSet.
func (s *Set) ID() uint64 {
	if s == nil {
		return 0
	}
	return s.id
}

// Active reports whether any key may be watched. If not, writes need not be reported.
func (s *Set) Active() bool { return s != nil && s.entries.Load() > 0 }

// InFlight calls the function of NewSet. Only the goroutine that evaluates writes may use it.
func (s *Set) InFlight(k Key) bool { return s != nil && s.inFlight(k) }

// Add watches a key at a time in Unix milliseconds, and returns the serial number for Intact.
// Watchers of a key share its entry.
func (s *Set) Add(k Key, now int64) (serial uint64) {
	if s == nil {
		return 0
	}
	t, at := s.table, slot{s.id, k}
	t.mu.Lock()
	defer t.mu.Unlock()
	e, in := t.find(at)
	if in == nil {
		s.entries.Add(1)
	}
	if !s.valid(e, now) {
		t.serial++
		e = entry{serial: t.serial}
	}
	delete(in, at)
	if t.recent == nil || len(t.recent) >= Capacity {
		t.recent, t.older = map[slot]entry{}, t.recent
	}
	t.recent[at] = e
	return e.serial
}

// Intact reports whether a key is unmodified since the Add that returned a serial number.
// until is the time of TouchAt at which that ends, or 0.
func (s *Set) Intact(k Key, serial uint64, now int64) (until int64, intact bool) {
	if s == nil {
		return 0, false
	}
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	e, _ := s.table.find(slot{s.id, k})
	if e.serial != serial || !s.valid(e, now) {
		return 0, false
	}
	return e.until, true
}

// Touch ends the watches of a key, when a write to it is evaluated.
func (s *Set) Touch(k Key) {
	if !s.Active() {
		return
	}
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	if _, in := s.table.find(slot{s.id, k}); in != nil {
		delete(in, slot{s.id, k})
		s.entries.Add(-1)
	}
}

// TouchAll ends the watches of all keys.
func (s *Set) TouchAll() {
	if !s.Active() {
		return
	}
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.floor = s.table.serial
}

// TouchAt ends the present watches of a key at a time at which it changes without a write.
func (s *Set) TouchAt(k Key, at int64) {
	if !s.Active() {
		return
	}
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	if e, in := s.table.find(slot{s.id, k}); in != nil && (e.until == 0 || at < e.until) {
		in[slot{s.id, k}] = entry{e.serial, at}
	}
}

func (s *Set) valid(e entry, now int64) bool {
	return e.serial > s.floor && (e.until == 0 || now < e.until)
}

// find returns an entry and the map that holds it, which is nil if there is no entry.
func (t *Table) find(at slot) (entry, map[slot]entry) {
	if e, ok := t.recent[at]; ok {
		return e, t.recent
	}
	if e, ok := t.older[at]; ok {
		return e, t.older
	}
	return entry{}, nil
}
