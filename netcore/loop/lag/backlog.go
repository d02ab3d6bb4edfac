package lag

import (
	"time"

	"golang.org/x/sys/unix"
)

// The kernel knows when the newest data of a connection arrived. That dates the request of a client
// that waits for its reply. If several segments have arrived, the earlier ones are assumed to be
// spread evenly from the start of the stall, with one request each.

// backlog dates the input that is read after a stall.
type backlog struct {
	// examineAll says that this turn follows a pause, in which any input may have waited.
	examineAll bool
	// floor is the start of the stall or pause just before this turn.
	floor int64
	// stallEnd is the end of the latest stall.
	stallEnd int64
	// afterStall is the stall just before this turn, or zero.
	afterStall span
	// The next request has waited for next, each further one for step less, and none for less than
	// last.
	next, step, last int64
}

// expect decides whether the sockets of the turn are examined.
func (m *Meter) expect(paused bool) {
	m.examineAll, m.floor, m.afterStall = paused, m.ended, span{}
	if s := m.recent[(m.count+remembered-1)%remembered]; m.count > 0 && m.start-s.end < Long {
		m.examineAll, m.floor, m.afterStall = false, s.start, s
	}
}

// mayHaveWaited reports whether a socket's input must be dated. The first turns after a stall need
// not read the sockets, so each socket is examined at its own first use.
func (m *Meter) mayHaveWaited(lastActive int64) bool {
	return m.examineAll || lastActive < m.stallEnd
}

// Received must precede the delivery of the bytes that were read from a socket, and Delivered must
// follow it. lastActive is the start of the last turn that used the socket.
func (m *Meter) Received(fd, bytes int, lastActive int64) {
	m.Mark(Input, 0)
	if m.mayHaveWaited(lastActive) {
		if age, segments, ok := examine(fd, bytes); ok {
			m.date(m.marked-age, segments)
		}
	}
}

// date takes the arrival of the newest of some segments.
func (m *Meter) date(newest, segments int64) {
	// Before floor only stalls count: at other times flow control may have left the socket unread.
	var earlier int64
	if newest < m.floor {
		earlier = m.Overlap(newest, m.floor)
	}
	newest = min(max(newest, m.floor), m.began)
	// Data that waited while the loop slept proves a late wake-up.
	m.start = min(m.start, max(newest, m.ended))
	from := m.start
	if m.afterStall.end != 0 {
		from = m.afterStall.start
	}
	m.step = max(newest-from, 0) / segments
	m.last = m.began - newest + earlier
	m.next = m.last + m.step*(segments-1)
}

// Delivered ends the input that Received has announced.
func (m *Meter) Delivered() { m.next = 0 }

// TakeWait returns how long the next request of the input has waited in its socket before the turn
// began.
func (m *Meter) TakeWait() time.Duration {
	wait := m.next
	if wait != 0 {
		m.next = max(wait-m.step, m.last)
	}
	return time.Duration(wait)
}

// jiffy is the resolution of the kernel's socket times.
var jiffy = func() int64 {
	resolution := unix.NsecToTimespec(Long) // the coarsest that Linux has
	_ = unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &resolution)
	return resolution.Nano()
}()

// examine returns the least age of a socket's newest data, and estimates the number of segments in
// some of its bytes.
func examine(fd, bytes int) (age, segments int64, ok bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.Bytes_received == 0 {
		return 0, 0, false
	}
	age = max(int64(info.Last_data_recv)*int64(time.Millisecond)-jiffy, 0)
	return age, max(int64(uint64(bytes)*uint64(info.Data_segs_in)/info.Bytes_received), 1), true
}
