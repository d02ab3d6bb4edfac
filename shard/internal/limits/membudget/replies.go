package membudget

import (
	"slices"
	"sync"
	"sync/atomic"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

const (
	// Free is the size in bytes up to which a reply needs no reservation while memory is plentiful.
	Free = 64 << 10
	// Tiny is the size up to which it never needs one.
	Tiny = 256
	// Guaranteed is how much a connection may hold even when the memory is exhausted.
	Guaranteed = 16 << 10

	// huge is the size above which a few replies exceed the output limit of a connection.
	huge = 8 << 20

	// spareEach is the most that a connection's reads of several records get of the last quarter.
	spareEach = 2 << 20

	// A connection that holds less than 1/littlePart of its limit may start one read of any size.
	littlePart = 4

	// mostGone is the number of closed connections that are remembered, because their reads may
	// still request memory.
	mostGone = 4096
)

// Conn names a connection of the server.
type Conn struct {
	Ref   loop.Ref
	Shard proto.ShardID
}

// A reply holds memory from its first collected record until the client has read its last byte, so
// the client controls the duration. Two rules bound the sum. A connection starts no request while
// its replies, including the expected ones, exceed the memory that is left (Window). And since an
// expectation may be wrong, a reply is produced only if there is room for it: a read whose results
// grow beyond Free reserves memory, and finishes only once it has the reservation.
//
// Reads that get no memory wait. Connections take turns, one read at a time, so a greedy connection
// starves no other; the read at the head waits for its full reservation, and is not overtaken. A
// connection that holds a large share must first read some of its replies. A waiting read holds no
// memory, because reads that each held half of their results would deadlock.
//
// The last quarter is for connections that hold little, and they do not queue for it. Small replies
// take no lock while memory is plentiful; see Tally.

// replyShare is the part of a Budget for replies.
type replyShare struct {
	limit int64
	each  int64 // of a connection

	held     atomic.Int64  // a copy of stats.Held
	expected atomic.Int64  // see ExpectedTally
	drains   atomic.Uint64 // see Drained

	mu        sync.Mutex
	excess    int64 // by how much single connections exceed forReads; it does not use up the last quarter
	queued    int64 // see QueuedTally
	needed    int64 // size of the last reply that was refused to a connection which held nothing
	stats     Stats
	peak      int64
	conns     map[Conn]*account // connections that hold memory or wait for it
	turns     []*account        // waiting connections, in order
	full      bool              // the next connection waits for memory that others hold
	cancelled cancellations
	gone      map[Conn]struct{}
	ended     []Conn // the same; when there are mostGone, ended[old] is forgotten next
	old       int
}

// Stats report the memory in use and the effects of the limit.
type Stats struct {
	Limit, Held int64  // bytes
	Highest     int64  // the maximum of Held so far; unlike Peak, it is never reset
	Waiting     int    // reads
	Waited      uint64 // reads that had to wait so far
	Refused     uint64 // reads that waited for too long, or could not wait
}

type account struct {
	conn    Conn
	held    int64
	waiting []*Request
}

// Request is a read that waits for room.
type Request struct {
	Conn  Conn
	Bytes int
	// Order sorts the reads of a connection, whose later replies may have to wait for earlier ones.
	Order uint64
	// Done is called once, from any goroutine, when the memory is granted or the connection is
	// closed, unless GiveUp comes first.
	Done func(granted bool)
}

// Take reserves more memory for a multi-record read, if it is available and no read is waiting.
func (m *replyShare) Take(c Conn, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, gone := m.gone[c]; gone || m.full {
		return false
	}
	a := m.account(c)
	if !m.fits(a, int64(bytes)) {
		m.forget(a)
		return false
	}
	m.add(a, int64(bytes))
	return true
}

// Extend is Take for a read that has waited for its turn and already holds own bytes. It overtakes
// the reads that wait, because its work would otherwise be repeated.
func (m *replyShare) Extend(c Conn, own, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, gone := m.gone[c]; gone {
		return false
	}
	a := m.account(c)
	m.add(a, -int64(own))
	fits := m.fits(a, int64(own+bytes))
	m.add(a, int64(own))
	if fits {
		m.add(a, int64(bytes))
	}
	return fits
}

// TakeSpare is Take for a connection that holds little. It overtakes the reads that wait.
func (m *replyShare) TakeSpare(c Conn, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.account(c)
	if want := a.held + int64(bytes); len(a.waiting) > 0 || want > min(spareEach, m.spare()) {
		m.forget(a)
		return false
	}
	m.add(a, int64(bytes))
	return true
}

// spare returns how much a connection may hold of the last quarter. It is a part of the free
// memory, so smaller replies still fit when larger ones no longer do.
func (m *replyShare) spare() int64 { return (m.limit - m.stats.Held + m.excess) / 4 }

// Scarce reports whether memory is so low that even small replies must be counted by connection.
func (m *replyShare) Scarce() bool { return m.held.Load() > m.limit/2 }

// Window returns how many bytes of replies a connection may hold and expect. It shrinks as the
// memory fills, so n greedy connections get 1/(n+1) of it each.
func (m *replyShare) Window() int {
	return int(max(min(m.forReads()-m.held.Load()-m.expected.Load(), m.each), Guaranteed))
}

// MayKeep reports whether a connection may hold so many bytes of replies that have arrived. That
// is more than its window, which the last request may exceed.
func (m *replyShare) MayKeep(bytes int) bool {
	return int64(bytes) <= max(min(m.forReads()-m.held.Load(), m.each+m.each/2), Guaranteed)
}

// RoomForOne reports whether there is memory for a reply that is complete. The reply is counted
// with Hold. A request that gets no memory is rejected.
func (m *replyShare) RoomForOne(c Conn, bytes int) bool {
	if bytes <= Free && !m.Scarce() {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var held int64
	if a := m.conns[c]; a != nil {
		held = a.held
	}
	return m.admit(held, int64(bytes))
}

// resize is RoomForOne and Hold for a reply that holds own bytes, which it keeps if it cannot grow.
func (m *replyShare) resize(c Conn, own, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.account(c)
	m.add(a, -int64(own))
	admitted := m.admit(a.held, int64(bytes))
	if admitted {
		own = bytes
	}
	m.add(a, int64(own))
	m.forget(a)
	return admitted
}

// admit is roomForOne that records a refusal.
func (m *replyShare) admit(held, bytes int64) bool {
	if m.roomForOne(held, bytes) {
		return true
	}
	m.stats.Refused++
	if held == 0 {
		m.needed = bytes
	}
	return false
}

func (m *replyShare) roomForOne(held, bytes int64) bool {
	if held > 0 && bytes > huge && held+bytes > 2*m.each {
		return false // the connection, which may be that of a relay, would be closed as a slow reader
	}
	return m.hasRoom(bytes) || held+bytes <= max(m.spare(), Guaranteed)
}

// Wait queues a read for memory.
func (m *replyShare) Wait(r *Request) {
	m.mu.Lock()
	if _, gone := m.gone[r.Conn]; gone {
		m.mu.Unlock()
		r.Done(false)
		return
	}
	a := m.account(r.Conn)
	at := len(a.waiting)
	for at > 0 && a.waiting[at-1].Order > r.Order {
		at--
	}
	if a.waiting = slices.Insert(a.waiting, at, r); len(a.waiting) == 1 {
		m.turns = append(m.turns, a)
	}
	m.stats.Waiting++
	m.stats.Waited++
	m.serve()
}

// GiveUp cancels a wait. It returns false if Done has been or is being called.
func (m *replyShare) GiveUp(r *Request) bool {
	m.mu.Lock()
	a := m.conns[r.Conn]
	if a == nil {
		m.mu.Unlock()
		return false
	}
	i := slices.Index(a.waiting, r)
	if i < 0 {
		m.mu.Unlock()
		return false
	}
	a.waiting = slices.Delete(a.waiting, i, i+1)
	m.stats.Waiting--
	m.stats.Refused++
	if len(a.waiting) == 0 {
		m.turns = slices.DeleteFunc(m.turns, func(other *account) bool { return other == a })
	}
	m.forget(a)
	m.serve()
	return true
}

// Hold counts memory that a connection holds without a reservation.
func (m *replyShare) Hold(c Conn, bytes int) {
	m.mu.Lock()
	m.add(m.account(c), int64(bytes))
	m.mu.Unlock()
}

// Return releases the memory that a connection held.
func (m *replyShare) Return(c Conn, bytes int) {
	if bytes == 0 {
		return
	}
	m.mu.Lock()
	a := m.account(c)
	m.add(a, -int64(bytes))
	m.forget(a)
	m.serve()
}

// Drained records that a client has read some of the replies that its connection holds.
func (m *replyShare) Drained() { m.drains.Add(1) }

// Drains counts the calls of Drained.
func (m *replyShare) Drains() uint64 { return m.drains.Load() }

// Gone records that a connection is closed. Its waiting reads never run.
func (m *replyShare) Gone(c Conn) {
	m.mu.Lock()
	if len(m.ended) < mostGone {
		m.ended = append(m.ended, c)
	} else {
		delete(m.gone, m.ended[m.old])
		m.ended[m.old] = c
		m.old = (m.old + 1) % mostGone
	}
	m.gone[c] = struct{}{}
	a := m.conns[c]
	if a == nil {
		m.mu.Unlock()
		return
	}
	waited := a.waiting
	a.waiting = nil
	m.stats.Waiting -= len(waited)
	m.turns = slices.DeleteFunc(m.turns, func(other *account) bool { return other == a })
	m.forget(a)
	m.serve()
	for _, r := range waited {
		r.Done(false)
	}
}

// UnderPressure reports whether a request lacks memory that other connections hold.
func (m *replyShare) UnderPressure() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.needed > 0 && m.roomForOne(0, m.needed) {
		m.needed = 0
	}
	return m.full || m.needed > 0 || m.stats.Held-m.excess > m.limit
}

// Stats returns the current figures.
func (m *replyShare) Stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.stats
	s.Limit = m.limit
	return s
}

// Peak returns the maximum memory held since the last call.
func (m *replyShare) Peak() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peak
	m.peak = m.stats.Held
	return p
}

func (m *replyShare) account(c Conn) *account {
	a := m.conns[c]
	if a == nil {
		a = &account{conn: c}
		m.conns[c] = a
	}
	return a
}

// forget drops an idle account.
func (m *replyShare) forget(a *account) {
	if a.held == 0 && len(a.waiting) == 0 {
		delete(m.conns, a.conn)
	}
}

func (m *replyShare) add(a *account, bytes int64) {
	m.excess += max(a.held+bytes, m.forReads()) - max(a.held, m.forReads())
	a.held += bytes
	m.addToTotal(bytes)
}

func (m *replyShare) addToTotal(bytes int64) {
	m.stats.Held += bytes
	m.held.Store(m.stats.Held)
	m.peak = max(m.peak, m.stats.Held)
	m.stats.Highest = max(m.stats.Highest, m.stats.Held)
}

// fits reports whether a reservation can be granted. Queued replies cannot keep every read from
// running, because they may be waiting for it.
func (m *replyShare) fits(a *account, bytes int64) bool {
	return m.due(a, bytes) && (m.hasRoom(bytes) || m.stats.Held-m.queued <= m.limit/8)
}

// hasRoom reports whether bytes fit without the last quarter. Any size fits while little is held.
func (m *replyShare) hasRoom(bytes int64) bool {
	return m.stats.Held+bytes <= m.forReads() || m.stats.Held <= m.limit/8
}

func (m *replyShare) forReads() int64 { return m.limit - m.limit/4 }

// due reports whether a connection holds little enough for another read.
func (m *replyShare) due(a *account, bytes int64) bool {
	return a.held <= m.each/littlePart || a.held+bytes <= m.each
}

// serve grants memory to waiting reads in turn, and unlocks mu, which must be held.
func (m *replyShare) serve() {
	var granted []*Request
	m.full = false
	for i := 0; i < len(m.turns); {
		a := m.turns[i]
		r := a.waiting[0]
		if !m.due(a, int64(r.Bytes)) {
			i++
			continue
		}
		if m.full = !m.fits(a, int64(r.Bytes)); m.full {
			break
		}
		m.add(a, int64(r.Bytes))
		m.stats.Waiting--
		granted = append(granted, r)
		a.waiting = a.waiting[1:]
		m.turns = slices.Delete(m.turns, i, i+1)
		if len(a.waiting) > 0 {
			m.turns = append(m.turns, a)
		}
	}
	m.mu.Unlock()
	for _, r := range granted {
		r.Done(true)
	}
}
