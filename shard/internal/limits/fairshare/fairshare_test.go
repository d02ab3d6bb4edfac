package fairshare

import (
	"testing"
	"time"
)

// loop runs turns in which each flow sends requests of a fixed cost while it has credit.
type loop struct {
	*Ledger
	now int64
}

func newLoop(server *Activity) *loop { return &loop{NewLedger(server), int64(time.Hour)} }

func (l *loop) flood(d time.Duration, costs map[*Account]time.Duration) {
	for end := l.now + int64(d); l.now < end; {
		for a, cost := range costs {
			for a.Reads.Credit() > 0 {
				a.Request()
				a.Reads.Charge(cost)
				l.now += int64(cost)
			}
		}
		l.now += int64(5 * time.Microsecond)
		l.EndTurn(l.now)
	}
}

func TestSharesAreEqualInTime(t *testing.T) {
	l := newLoop(new(Activity))
	cheap, dear := l.Account(1), l.Account(2)
	l.flood(2*time.Second, map[*Account]time.Duration{cheap: 10 * time.Microsecond, dear: 3 * time.Millisecond})
	if a, b := cheap.Stats(l.now).LoopTime, dear.Stats(l.now).LoopTime; (a - b).Abs() > 50*time.Millisecond {
		t.Errorf("cheap requests got %v, expensive requests %v", a, b)
	}
}

func TestRestriction(t *testing.T) {
	for _, c := range []struct {
		name       string
		cost       time.Duration
		neighbour  bool
		restricted bool
	}{
		{"expensive requests beside a table on another loop", time.Millisecond, true, true},
		{"expensive requests alone", time.Millisecond, false, false},
		{"cheap requests beside another table", 5 * time.Microsecond, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := new(Activity)
			l, other := newLoop(server), newLoop(server)
			if c.neighbour {
				other.Account(2).Request()
				other.EndTurn(l.now)
			}
			a := l.Account(1)
			l.flood(time.Second, map[*Account]time.Duration{a: c.cost})
			if a.Restricted() != c.restricted || (l.quantum == ShortQuantum) != c.restricted {
				t.Fatalf("restricted=%v, quantum %v", a.Restricted(), l.quantum)
			}
			l.flood(inUse, map[*Account]time.Duration{a: c.cost})
			if a.Restricted() {
				t.Error("still restricted although the other table is idle")
			}
		})
	}
}

func TestRunningJobRestrictsBeforeItEnds(t *testing.T) {
	l := newLoop(new(Activity))
	noisy, quiet := l.Account(1), l.Account(2)
	noisy.Started(true, l.now)
	quiet.Request()
	l.flood(10*period, nil)
	if !noisy.Restricted() || quiet.Restricted() {
		t.Fatalf("restricted: noisy %v, quiet %v", noisy.Restricted(), quiet.Restricted())
	}
	noisy.Ended(true, l.now)
	l.flood(20*period, nil)
	if noisy.Restricted() || len(l.active) > 0 {
		t.Errorf("after the job: restricted=%v, %d active accounts", noisy.Restricted(), len(l.active))
	}
	if took := noisy.Stats(l.now).LaneTime; took != 10*period {
		t.Errorf("the job took %v", took)
	}
}

func TestLongestWaitIsForgotten(t *testing.T) {
	const second = int64(time.Second)
	a := NewLedger(new(Activity)).Account(1)
	var q Queue[int]
	q.Assign(a)
	q.BeginWait()
	q.EndWait(7*second, 10*second, false)
	for _, c := range []struct {
		at   int64
		want time.Duration
	}{{10 * second, 3 * time.Second}, {11 * second, 3 * time.Second}, {12 * second, 0}} {
		if got := a.Stats(c.at).LongestWait; got != c.want {
			t.Errorf("at %v: %v, want %v", time.Duration(c.at), got, c.want)
		}
	}
}

// goodput simulates a queue whose requests take 5 ms, and whose clients give up after a timeout. It
// returns the share of the capacity that is answered in time.
func goodput(load float64, timeout time.Duration, limited bool) float64 {
	const service, duration = int64(5 * time.Millisecond), int64(30 * time.Second)
	var limit waitLimit
	now, answered := int64(0), 0
	for arrived := int64(1); now < duration; arrived += int64(float64(service) / load) {
		now = max(now, arrived)
		late := now-arrived > int64(timeout)
		limit.observe(arrived, now, late)
		if late || limited && limit.exceeded(arrived, now) {
			continue
		}
		if now += service; now-arrived <= int64(timeout) {
			answered++
		}
	}
	return float64(answered) / float64(duration/service)
}

func TestWaitLimitKeepsGoodput(t *testing.T) {
	for _, load := range []float64{1, 2, 5, 20} {
		if got := goodput(load, time.Second, true); got < 0.95 {
			t.Errorf("at %v times the capacity, %.2f of it is answered in time", load, got)
		}
	}
	if got := goodput(5, time.Second, false); got > 0.1 {
		t.Errorf("the model does not collapse without the limit: %.2f", got)
	}
}

func TestWaitLimitIgnoresLongQueuesAndSingleClients(t *testing.T) {
	var limit waitLimit
	for i := range int64(10_000) {
		now := int64(time.Hour) + i*int64(time.Millisecond)
		since := now - int64(3*time.Second)
		limit.observe(since, now, i%100 == 0)
		if limit.exceeded(since, now) {
			t.Fatalf("request %d is shed", i)
		}
	}
}
