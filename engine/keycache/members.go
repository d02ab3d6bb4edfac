package keycache

import (
	"bytes"
	"container/list"
	"sync"
)

// Members lists the members of a set, so that one can be drawn without a walk. It is a hint: its
// user compares it with the set, and calls Reset if they differ.
type Members struct {
	id      setID
	element *list.Element // of sets.recent; guarded by sets, as is charged
	charged int

	mu sync.Mutex
	memberList
}

// memberList is the part of Members that Reset clears.
type memberList struct {
	base      []byte // the prefix of the members' raw keys
	names     []string
	positions map[string]int32 // in names
	bytes     int
	draws     int
	next      []byte // the first name that is not loaded yet
	complete  bool
	tooLarge  bool
}

type setID struct {
	partition *shared
	key       string
}

// Limits of the lists of a process, in bytes.
const (
	maxSetsBytes   = 64 << 20
	maxSetBytes    = maxSetsBytes / 2
	setOverhead    = 256
	memberOverhead = 64
)

// drawsBeforeLoading keeps a set with occasional draws from being loaded.
const drawsBeforeLoading = 2

// sets holds the lists of all partitions.
var sets struct {
	sync.Mutex
	byID   map[setID]*Members
	recent list.List // least recently drawn from first
	bytes  int
}

// HasMembers reports whether any set of the partition may have a list.
func (c Cache) HasMembers() bool { return c.shared != nil && c.hasMembers.Load() }

// Members returns the list of a key, or nil if it has none.
func (c Cache) Members(key []byte) *Members {
	sets.Lock()
	defer sets.Unlock()
	return sets.byID[setID{c.shared, string(key)}]
}

// Draw counts a draw from a key whose members' raw keys start with base. It returns the key's list,
// or nil if nothing is cached.
func (c Cache) Draw(key, base []byte) *Members {
	if c.shared == nil {
		return nil
	}
	m := c.touch(key)
	m.mu.Lock()
	if !bytes.Equal(m.base, base) {
		m.memberList = memberList{base: bytes.Clone(base)}
	}
	m.draws++
	m.unlock()
	return m
}

func (c Cache) touch(key []byte) *Members {
	sets.Lock()
	defer sets.Unlock()
	if m := sets.byID[setID{c.shared, string(key)}]; m != nil {
		sets.recent.MoveToBack(m.element)
		return m
	}
	if sets.byID == nil {
		sets.byID = map[setID]*Members{}
	}
	m := &Members{id: setID{c.shared, string(key)}}
	sets.byID[m.id], m.element = m, sets.recent.PushBack(m)
	c.hasMembers.Store(true)
	return m
}

// unlock ends a change, and evicts lists if they have outgrown their memory.
func (m *Members) unlock() {
	if m.bytes > maxSetBytes {
		m.memberList = memberList{base: m.base, tooLarge: true}
	}
	size := setOverhead + len(m.id.key) + len(m.base) + m.bytes
	m.mu.Unlock()

	sets.Lock()
	defer sets.Unlock()
	if m.element == nil {
		return
	}
	sets.bytes, m.charged = sets.bytes+size-m.charged, size
	for sets.bytes > maxSetsBytes {
		oldest := sets.recent.Remove(sets.recent.Front()).(*Members)
		delete(sets.byID, oldest.id)
		sets.bytes, oldest.element = sets.bytes-oldest.charged, nil
	}
}

// Missing reports whether more of a set of so many members should be loaded, and from which name.
func (m *Members) Missing(count int64) (from []byte, load bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next, !m.complete && !m.tooLarge && m.draws > drawsBeforeLoading && count <= maxSetBytes/memberOverhead
}

// Load adds the names from the position of Missing on. next is nil after the last.
func (m *Members) Load(names []string, next []byte) {
	m.mu.Lock()
	defer m.unlock()
	if m.positions == nil {
		m.positions = make(map[string]int32, len(names))
	}
	for _, name := range names {
		m.add(name)
	}
	m.next, m.complete = next, next == nil
}

// Written follows a write of a record of the key. memberOf returns the name for the rest of a raw
// key after the base, unless the record is not a member.
func (m *Members) Written(raw []byte, gone bool, memberOf func(rest []byte) (name []byte, ok bool)) {
	m.mu.Lock()
	rest, inside := bytes.CutPrefix(raw, m.base)
	name, ok := memberOf(rest)
	if !inside || !ok || m.positions == nil {
		m.mu.Unlock()
		return
	}
	if gone {
		m.remove(name)
	} else {
		m.add(string(name))
	}
	m.unlock()
}

func (l *memberList) add(name string) {
	if _, listed := l.positions[name]; !listed {
		l.positions[name], l.names = int32(len(l.names)), append(l.names, name)
		l.bytes += memberOverhead + len(name)
	}
}

func (l *memberList) remove(name []byte) {
	at, listed := l.positions[string(name)]
	if !listed {
		return
	}
	last := len(l.names) - 1
	l.positions[l.names[last]] = at
	delete(l.positions, l.names[at])
	l.names[at], l.names[last] = l.names[last], ""
	l.names, l.bytes = l.names[:last], l.bytes-memberOverhead-len(name)
	if len(l.names) < cap(l.names)/4 && cap(l.names) > minShrunk {
		l.shrink()
	}
}

// A list is shrunk if it has room for more than minShrunk names. That happens on an event loop, so
// a list of more than maxShrunk names is dropped instead, and later pops load it again.
const minShrunk, maxShrunk = 256, 4096

// shrink frees the memory of removed names, which a map would keep.
func (l *memberList) shrink() {
	names := l.names
	if len(names) > maxShrunk {
		*l = memberList{base: l.base}
		return
	}
	l.names, l.positions, l.bytes = nil, make(map[string]int32, len(names)), 0
	for _, name := range names {
		l.add(name)
	}
}

// Len returns the number of names. complete is false while some are not loaded.
func (m *Members) Len() (n int64, complete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return int64(len(m.names)), m.complete
}

// At returns a copy of the name at a position, or nil if there is none.
func (m *Members) At(i int64) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i >= int64(len(m.names)) {
		return nil
	}
	return []byte(m.names[i])
}

// Reset empties a list that differs from its set.
func (m *Members) Reset() {
	m.mu.Lock()
	defer m.unlock()
	m.memberList = memberList{base: m.base}
}
