// Package lag measures how long an event loop leaves its sockets unread, and why.
//
// A stall is a long turn, a late wake-up, or both in a row. A Meter records it with the stage and
// the table that took most of it, and with the kernel's account of the thread. The Meter also dates
// the requests that waited in their sockets meanwhile, so that their latency includes the stall.
//
// A turn costs a clock reading for each change of stage or table. The thread's counters are read at
// most once in baselineAge, and a socket is examined only after a stall or a pause of at least Long.
//
// Rejected: receive timestamps of the kernel (they cost every packet of the host, and TCP keeps
// only that of the newest of merged segments).
package lag

import (
	"sync/atomic"
	"time"
)

const (
	// Long is the shortest stall.
	Long = int64(10 * time.Millisecond)
	// baselineAge bounds the earlier turns that the thread's counters include in a stall.
	baselineAge = Long / 4
	// remembered is the number of stalls that Overlap knows, and that wait for their reader.
	remembered = 64
)

// Stage is a part of a turn.
type Stage uint8

// The stages.
const (
	WakeUp   Stage = iota // the loop had work, but did not run yet
	Input                 // reading sockets and starting requests
	Messages              // results of lanes and of other loops
	Timers                // periodic work
	Apply                 // answering committed writes and passing them to the stores
	Writes                // evaluating writes and appending them to the log
	Reads                 // looking up gets
	Output                // writing sockets
	stages
)

func (s Stage) String() string {
	return [stages]string{"wake-up", "input", "messages", "timers", "apply", "writes", "reads", "output"}[s]
}

// Stall is a time in which a loop did not read its sockets.
type Stall struct {
	Began, Ended time.Time
	Stage        Stage  // the longest
	Table        string // empty unless one table took more than half of the time
	// CPU and RunQueue are the times that the thread ran, and was ready to run without a processor.
	CPU, RunQueue time.Duration
}

// Duration returns the length of the stall.
func (s *Stall) Duration() time.Duration { return s.Ended.Sub(s.Began) }

type span struct{ start, end int64 }

type tableTime struct {
	id    int32
	spent int64
}

// Meter follows the turns of one loop, and belongs to it unless a method says otherwise. Times are
// nanoseconds on the loop's clock.
type Meter struct {
	// TableName, if set, names the table of a stall.
	TableName func(id int32) string

	base   time.Time
	clock  func() int64
	thread thread

	began, ended int64 // of the current turn, and of the one before
	start        int64 // when the current turn should have begun
	due          int64 // when the current wait should end; 0 if that is not known

	stage  Stage
	table  int32
	marked int64
	spent  [stages]int64
	tables [4]tableTime // a further table replaces the one with the least time

	baseline   usage
	baselineAt int64

	backlog
	recent [remembered]span
	count  int

	// obliged is start within a turn, and -due while the loop waits.
	obliged   atomic.Int64
	stalls    chan Stall
	longTurns [len(CPUBounds)]atomic.Uint64
}

// New returns the meter of a loop whose clock began at base.
func New(base time.Time) *Meter {
	m := &Meter{base: base, stalls: make(chan Stall, remembered)}
	m.clock = func() int64 { return int64(time.Since(base)) }
	m.thread.schedstat = -1
	return m
}

// Attach must be called on the loop's thread, to which its goroutine is locked.
func (m *Meter) Attach() {
	m.thread.open()
	m.ended = m.clock()
	m.baseline, m.baselineAt = m.thread.usage(), m.ended
}

// Close releases the meter after its loop has ended. Any goroutine may call it.
func (m *Meter) Close() { m.thread.close() }

// Wait notes that the loop is about to wait, and that a timer will wake it at due. 0 cancels that.
func (m *Meter) Wait(due int64) {
	if due != 0 {
		due = max(due, m.ended)
	}
	m.due = due
	m.obliged.Store(-due)
}

// Begin starts a turn.
func (m *Meter) Begin(now int64) {
	m.began, m.start, m.marked = now, now, now
	m.stage, m.table = Input, 0
	clear(m.spent[:])
	clear(m.tables[:])
	paused := now-m.ended >= Long
	if paused {
		if m.due != 0 {
			m.start = min(now, m.due)
		}
		// Turns since the baseline may have caused a part of the growth.
		queued := m.thread.runQueue() - m.baseline.runQueue - (m.ended - m.baselineAt)
		m.start = max(min(m.start, now-queued), m.ended)
	}
	m.expect(paused)
	m.due = 0
	m.obliged.Store(m.start)
}

// Mark notes that the loop goes on with a stage, on behalf of a table or of none (0).
func (m *Meter) Mark(stage Stage, table int32) {
	if stage != m.stage || table != m.table {
		m.change(stage, table)
	}
}

// Table is Mark within the current stage.
func (m *Meter) Table(table int32) { m.Mark(m.stage, table) }

func (m *Meter) change(stage Stage, table int32) {
	m.settle(m.clock())
	m.stage, m.table = stage, table
}

// settle counts the time since the last mark.
func (m *Meter) settle(now int64) {
	took := now - m.marked
	m.marked = now
	m.spent[m.stage] += took
	if m.table == 0 {
		return
	}
	least := &m.tables[0]
	for i := range m.tables {
		t := &m.tables[i]
		if t.id == m.table {
			t.spent += took
			return
		}
		if t.spent < least.spent {
			least = t
		}
	}
	*least = tableTime{m.table, took}
}

// End ends the turn, and returns its length together with the delay of its start.
func (m *Meter) End(now int64) (lag int64) {
	m.obliged.Store(0)
	lag = now - m.start
	if lag >= Long || now-m.baselineAt >= baselineAge {
		used := m.thread.usage()
		cpu := time.Duration(min(used.cpu-m.baseline.cpu, now-m.began))
		m.countTurn(cpu)
		if lag >= Long {
			m.record(now, cpu, time.Duration(used.runQueue-m.baseline.runQueue))
		}
		m.baseline, m.baselineAt = used, now
	}
	m.ended = now
	return lag
}

func (m *Meter) record(now int64, cpu, runQueue time.Duration) {
	m.recent[m.count%remembered] = span{m.start, now}
	m.count++
	m.stallEnd = now
	m.settle(now)
	m.spent[WakeUp] = m.began - m.start
	s := Stall{Began: m.base.Add(time.Duration(m.start)), Ended: m.base.Add(time.Duration(now)), CPU: cpu, RunQueue: runQueue}
	for stage, took := range m.spent {
		if took > m.spent[s.Stage] {
			s.Stage = Stage(stage)
		}
	}
	for _, t := range m.tables {
		if t.spent > (now-m.start)/2 && m.TableName != nil {
			s.Table = m.TableName(t.id)
		}
	}
	select {
	case m.stalls <- s:
	default: // the loop has no reader of stalls
	}
}

// Overlap returns how much of the time between from and to the loop has spent in recent stalls. It
// includes the current turn, if that is a stall by then.
func (m *Meter) Overlap(from, to int64) (stalled int64) {
	add := func(s span) { stalled += max(min(s.end, to)-max(s.start, from), 0) }
	if to-m.start >= Long && m.start >= m.ended {
		add(span{m.start, to})
	}
	for i := m.count - 1; i >= max(m.count-remembered, 0) && m.recent[i%remembered].end > from; i-- {
		add(m.recent[i%remembered])
	}
	return stalled
}

// Stalls delivers the stalls that have ended, to one goroutine.
func (m *Meter) Stalls() <-chan Stall { return m.stalls }

// Overdue returns the age of the current turn, or how late the loop is waking up. Any goroutine may
// call it.
func (m *Meter) Overdue() (d time.Duration, inTurn bool) {
	since := m.obliged.Load()
	if since == 0 {
		return 0, false
	}
	return time.Duration(max(m.clock()-max(since, -since), 0)), since > 0
}

// ThreadID returns the kernel's ID of the loop's thread. Any goroutine may call it.
func (m *Meter) ThreadID() int { return int(m.thread.id.Load()) }
