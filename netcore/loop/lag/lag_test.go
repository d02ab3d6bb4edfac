package lag

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const ms = int64(time.Millisecond)

// manual is a meter on a clock that the test advances.
type manual struct {
	*Meter
	now int64
}

func newManual() *manual {
	m := &manual{Meter: New(time.Now()), now: 1000 * ms}
	m.clock = func() int64 { return m.now }
	m.TableName = func(id int32) string { return fmt.Sprint("table", id) }
	m.End(m.now)
	m.count = 0
	<-m.stalls
	return m
}

func (m *manual) work(stage Stage, table int32, took int64) {
	m.Mark(stage, table)
	m.now += took
}

func (m *manual) turn(took int64) {
	m.Begin(m.now)
	m.work(Input, 0, took)
	m.End(m.now)
}

func (m *manual) reported() string {
	select {
	case s := <-m.Stalls():
		return fmt.Sprintf("%v %v %s", s.Duration(), s.Stage, s.Table)
	default:
		return "none"
	}
}

func (m *manual) waits(n int) (millis []int64) {
	for range n {
		millis = append(millis, m.TakeWait().Milliseconds())
	}
	return millis
}

func TestStallNamesItsStageAndTable(t *testing.T) {
	for want, steps := range map[string]func(*manual){
		"none": func(m *manual) { m.work(Writes, 1, Long-1) },
		"52ms apply table2": func(m *manual) {
			m.work(Input, 1, ms)
			m.work(Apply, 2, 50*ms)
			m.work(Output, 0, ms)
		},
		"40ms writes table1": func(m *manual) {
			for range 10 {
				m.work(Writes, 1, 3*ms)
				m.work(Reads, 2, ms)
			}
		},
		"30ms timers ": func(m *manual) {
			for table := range int32(3) {
				m.work(Timers, table+1, 10*ms)
			}
		},
	} {
		m := newManual()
		m.Begin(m.now)
		steps(m)
		m.End(m.now)
		if got := m.reported(); got != want {
			t.Errorf("reported %q, want %q", got, want)
		}
	}
}

func TestLateWakeUpIsAStallButIdleTimeIsNot(t *testing.T) {
	m := newManual()
	m.Wait(m.now + 100*ms)
	m.now += 100 * ms
	m.turn(ms)
	if got := m.reported(); got != "none" {
		t.Errorf("a punctual wake-up: %s", got)
	}
	m.Wait(m.now + 100*ms)
	m.now += 400 * ms
	if overdue, inTurn := m.Overdue(); overdue != 300*time.Millisecond || inTurn {
		t.Errorf("overdue by %v, in a turn: %v", overdue, inTurn)
	}
	m.turn(ms)
	if got := m.reported(); got != "301ms wake-up " {
		t.Errorf("a late wake-up: %s", got)
	}

	m.Wait(m.now + 100*ms)
	m.now += 90 * ms
	m.Begin(m.now)
	m.date(m.now-70*ms, 1)
	waits := m.waits(1)
	m.End(m.now)
	if got := m.reported(); got != "70ms wake-up " || waits[0] != 70 {
		t.Errorf("input that waited before the timer was due: %s, waits %v", got, waits)
	}
}

func TestInputAfterAStallIsDated(t *testing.T) {
	for _, c := range []struct {
		age, segments int64
		want          []int64
	}{
		{300, 1, []int64{300, 300}},
		{0, 1, []int64{0, 0}},
		{5000, 1, []int64{1000}}, // no older than the stall
		{200, 4, []int64{800, 600, 400, 200, 200}},
	} {
		m := newManual()
		m.turn(1000 * ms)
		m.Begin(m.now)
		m.date(m.now-c.age*ms, c.segments)
		if got := m.waits(len(c.want)); !slices.Equal(got, c.want) {
			t.Errorf("%d segments, the newest %d ms old: waits %v, want %v", c.segments, c.age, got, c.want)
		}
		m.Delivered()
		if m.TakeWait() != 0 || m.End(m.now) != 0 {
			t.Error("the wait outlasts its input, or counts as another stall")
		}
	}
}

func TestInputKeepsItsWaitUntilItsSocketIsRead(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*manual)
		want    int64
	}{
		"a second stall":     {func(m *manual) { m.turn(40 * ms) }, 640},
		"a pause":            {func(m *manual) { m.now += 15 * ms }, 615},
		"a stall and pause":  {func(m *manual) { m.turn(40 * ms); m.now += 15 * ms }, 655},
		"a pause and a turn": {func(m *manual) { m.now += 15 * ms; m.turn(ms) }, 600},
	} {
		m := newManual()
		lastActive, arrived := m.now, m.now+400*ms
		m.turn(1000 * ms)
		c.between(m)
		m.Begin(m.now)
		if !m.mayHaveWaited(lastActive) {
			t.Errorf("after %s, the socket is not examined", name)
		}
		m.date(arrived, 1)
		if got := m.waits(1)[0]; got != c.want {
			t.Errorf("after %s, the wait is %d ms, want %d", name, got, c.want)
		}
		m.End(m.now)
		m.turn(ms)
		lastActive = m.began
		m.Begin(m.now)
		if m.mayHaveWaited(lastActive) {
			t.Errorf("after %s, the socket is examined at every use", name)
		}
	}
}

func TestOverlapSumsEndedAndCurrentStalls(t *testing.T) {
	m := newManual()
	from := m.now
	m.turn(100 * ms)
	m.now += 50 * ms
	m.turn(ms)
	m.Begin(m.now)
	m.now += 20 * ms
	if all, part := m.Overlap(from, m.now), m.Overlap(from+60*ms, from+120*ms); all != 120*ms || part != 40*ms {
		t.Errorf("stalled for %d and %d ms, want 120 and 40", all/ms, part/ms)
	}
}

func TestTurnAllocatesNothing(t *testing.T) {
	m := newManual()
	m.TableName = nil
	if n := testing.AllocsPerRun(100, func() { m.turn(ms); m.turn(Long); m.now += Long }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkTurn(b *testing.B) {
	m := New(time.Now())
	for b.Loop() {
		m.Begin(0)
		m.Received(-1, 1, 0)
		m.Table(1)
		m.Mark(Reads, 1)
		m.Mark(Output, 0)
		m.End(0)
	}
}

func TestLongTurnCountsForEveryBoundThatItExceeds(t *testing.T) {
	m := New(time.Now())
	for _, cpu := range []int64{3 * ms, 5*ms + 1, 30 * ms} {
		m.countTurn(time.Duration(cpu))
	}
	var got []uint64
	for i := range CPUBounds {
		got = append(got, m.LongTurns(i))
	}
	if want := []uint64{2, 2, 1, 1, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}
