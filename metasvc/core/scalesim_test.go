package core

import (
	"container/heap"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// scaleSim is a meta leader with a journal and with replica servers that act on what it says, all
// in virtual time. The leader has one loop, as the daemon: an event takes as long as its work, and
// what arrives meanwhile waits.
type scaleSim struct {
	t     testing.TB
	c     *Core
	clock int64 // virtual, in nanoseconds; when the loop is free
	queue eventQueue
	seq   int64
	// timed: an event takes the processor time that this thread spent on it. Else it takes a fixed
	// time for all that it visited, so that every run is the same.
	timed   bool
	reading int64 // the cost of reading that clock, which is not the leader's work

	servers  []*simServer
	byID     map[proto.NodeID]*simServer
	byLink   map[uint64]*simServer
	links    uint64
	copying  int64 // how long a server takes for a copy
	waits    map[proto.GPID]int64
	replies  map[uint64]func(*Reply)
	learners map[proto.GPID][]proto.NodeID // as their primaries know them

	stalled  bool                   // servers get nowhere with backups and bulk loads
	restored proto.AppInfo          // what is found in a backup
	kinds    map[state.JobKind]bool // of the jobs that were run
	// How many partitions have paused their backup, were loaded, and were told to split.
	paused, loaded, splits int
	barriers               int // orders that the servers have received

	journal []Proposed
	syncing bool
	buf     []byte

	lacking  int                     // partitions with fewer than three members
	headless map[proto.GPID]struct{} // whose primary is dead
	spent    map[string]*spent
	entries  int
	late     int64 // the longest time that a beacon waited for the loop
	longest  longestStep
}

// spent is the work on one kind of event.
type spent struct {
	times     int
	cpu, most int64
}

// longestStep is the one that took longest, and the one that visited most.
type longestStep struct {
	cpu    int64
	by     string
	visits int
	of     string
}

const (
	simMilli  = int64(time.Millisecond)
	simSecond = int64(time.Second)
	// syncTime is how long the journal takes for up to syncBatch entries.
	syncTime  = 2 * simMilli
	syncBatch = 256
	// The fixed costs of an event and of a visit when nothing is measured.
	stepTime, visitTime = 5_000, 500
)

type simEvent struct {
	at, seq int64
	do      func()
}

type eventQueue []simEvent

func (q eventQueue) Len() int { return len(q) }
func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *eventQueue) Pop() any {
	last := len(*q) - 1
	x := (*q)[last]
	(*q)[last] = simEvent{}
	*q = (*q)[:last]
	return x
}

func (s *scaleSim) at(t int64, do func()) {
	s.seq++
	heap.Push(&s.queue, simEvent{t, s.seq, do})
}

func (s *scaleSim) in(d int64, do func()) { s.at(s.clock+d, do) }

// run works off events until a time, or until done.
func (s *scaleSim) run(d int64, done func() bool) bool {
	until := s.clock + d
	for len(s.queue) > 0 && s.queue[0].at <= until {
		if done != nil && done() {
			return true
		}
		e := heap.Pop(&s.queue).(simEvent)
		s.clock = max(s.clock, e.at)
		e.do()
	}
	s.clock = max(s.clock, until)
	return done != nil && done()
}

func threadTime(tb testing.TB) int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		tb.Fatal(err)
	}
	return ts.Nano()
}

// measures has events take the processor time that this thread spends on them.
func (s *scaleSim) measures() {
	s.timed, s.reading = true, simSecond
	for range 10_000 {
		began := threadTime(s.t)
		s.reading = min(s.reading, threadTime(s.t)-began)
	}
}

// charge runs work of the loop, and advances the clock by its cost.
func (s *scaleSim) charge(what string, f func()) {
	began := int64(0)
	if s.timed {
		began = threadTime(s.t)
	}
	s.c.visits = 0
	f()
	d, visited := stepTime+int64(s.c.visits)*visitTime, int(s.c.visits)
	if s.timed {
		d = max(0, threadTime(s.t)-began-s.reading)
	}
	sum := s.spent[what]
	if sum == nil {
		sum = &spent{}
		s.spent[what] = sum
	}
	sum.times++
	sum.cpu += d
	sum.most = max(sum.most, d)
	if d > s.longest.cpu {
		s.longest.cpu, s.longest.by = d, what
	}
	if visited > s.longest.visits {
		s.longest.visits, s.longest.of = visited, what
	}
	s.clock += d
}

// step does with an event what the daemon does.
func (s *scaleSim) step(ev Event) {
	var out Effects
	s.charge(strings.TrimPrefix(fmt.Sprintf("%T", ev), "core."), func() {
		if err := s.c.Step(Now{Mono: s.clock, Unix: s.clock / 1e9}, ev, &out); err != nil {
			s.t.Fatal(err)
		}
	})
	if _, ok := ev.(Committed); ok {
		s.follow()
	}
	s.journal = append(s.journal, out.Propose...)
	s.entries += len(out.Propose)
	s.sync()
	for i := range out.Send {
		f := &out.Send[i]
		s.charge("write a frame", func() {
			b, mark := proto.AppendPeerFrame(s.buf[:0], f.Kind, 0, f.Seq)
			s.buf = proto.FinishPeerFrame(proto.Marshal(b, f.Msg), mark)
		})
		s.deliver(f)
	}
	for _, e := range out.Tasks {
		r := s.errand(e)
		s.in(0, func() { s.step(r) })
	}
	for i := range out.Reply {
		if f := s.replies[out.Reply[i].Token]; f != nil {
			delete(s.replies, out.Reply[i].Token)
			f(&out.Reply[i])
		}
	}
}

// read decodes a message, as the loop does first.
func read[T any](s *scaleSim, msg *T) *T {
	got := new(T)
	s.buf = proto.Marshal(s.buf[:0], msg)
	s.charge("read a frame", func() {
		var err error
		if m, ok := any(got).(*proto.NodeHello); ok {
			err = s.c.ReadHello(s.buf, m)
		} else {
			err = proto.Unmarshal(s.buf, got)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	})
	return got
}

// sync commits what was proposed, some entries together, one sync after the other.
func (s *scaleSim) sync() {
	if s.syncing || len(s.journal) == 0 {
		return
	}
	s.syncing = true
	s.in(syncTime, func() {
		batch := s.journal[:min(len(s.journal), syncBatch)]
		s.journal = s.journal[len(batch):]
		for i := range batch {
			s.in(0, func() { s.step(Committed{Data: batch[i].Data, At: s.clock / 1e6}) })
		}
		s.in(0, func() {
			s.syncing = false
			s.sync()
		})
	})
}

func (s *scaleSim) ticks(at int64) {
	const period = 100 * simMilli
	s.at(at, func() {
		s.step(Tick{})
		s.ticks((s.clock/period + 1) * period)
	})
}

// request has a client ask.
func (s *scaleSim) request(args any, f func(*Reply)) {
	s.seq++
	token := uint64(s.seq)
	s.replies[token] = f
	s.step(Request{Token: token, Args: args})
}
