package membudget

import (
	"slices"
	"sync"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

const (
	// Free is the size in bytes up to which a reply is not counted.
	Free = 64 << 10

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
// the client controls the duration. A limit per connection does not bound the sum. So a read whose
// results grow beyond Free reserves memory, and finishes only once it has the reservation. This
// package counts those reservations and the unsent output of connections.
//
// Reads that get no memory wait. Connections take turns, one read at a time, so a greedy connection
// starves nobody; the read at the head waits for its full reservation, and is not overtaken. A
// connection that holds a large share must first read some of its replies. A waiting read holds no
// memory, because reads that each held half of their results would deadlock.
//
// Small reads are not counted and take no lock.

// replyShare is the part of a Budget for replies.
type replyShare struct {
	limit int64 // reads of several records have three quarters of it, the rest is for single ones
	each  int64 // of a connection

	mu    sync.Mutex
	stats Stats
	peak  int64
	conns map[Conn]*account // connections that hold memory or wait for it
	turns []*account        // waiting connections, in order
	full  bool              // the next connection waits for memory that others hold
	gone  map[Conn]struct{}
	ended []Conn // the same; when there are mostGone, ended[old] is forgotten next
	old   int
}

// Stats report the memory in use and the effects of the limit.
type Stats struct {
	Limit, Held int64  // bytes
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

// RoomForOne reports whether there is memory for a single record, for which a share is set aside.
// The reply is counted with Hold. A read that gets no memory is rejected.
func (m *replyShare) RoomForOne(bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stats.Held > 0 && m.stats.Held+int64(bytes) > m.limit {
		m.stats.Refused++
		return false
	}
	return true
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
	if a.waiting = append(a.waiting, r); len(a.waiting) == 1 {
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

// UnderPressure reports whether a read is waiting for memory that other connections hold.
func (m *replyShare) UnderPressure() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.full || m.stats.Held > m.limit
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
	a.held += bytes
	m.stats.Held += bytes
	m.peak = max(m.peak, m.stats.Held)
}

// fits reports whether a reservation can be granted. A reservation above the limit fits when
// nothing else is held.
func (m *replyShare) fits(a *account, bytes int64) bool {
	return m.due(a, bytes) && m.stats.Held+min(bytes, m.forReads()) <= m.forReads()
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
