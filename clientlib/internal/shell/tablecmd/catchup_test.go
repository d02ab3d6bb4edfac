package tablecmd

import (
	"strings"
	"testing"
	"time"
)

// copyModel plays the rounds of a copy in virtual time. A log entry has ten records.
type copyModel struct {
	copies   float64                         // log entries per second
	writes   func(now time.Duration) float64 // likewise
	overhead time.Duration                   // of a round
	behind   int64
	now      time.Duration
}

func (m *copyModel) run(t *testing.T) error {
	t.Helper()
	for rule := newCatchUp(blockGoal, m.behind); m.now < time.Hour; {
		r := round{read: min(m.behind, int64(m.copies*maxRound.Seconds()))}
		r.records, r.took = 10*r.read, m.overhead+time.Duration(float64(r.read)/m.copies*float64(time.Second))
		m.behind += int64(m.writes(m.now)*r.took.Seconds()) - r.read
		m.now, r.behind = m.now+r.took, m.behind
		if done, err := rule.add(r); done || err != nil {
			return err
		}
	}
	t.Fatal("no decision within an hour")
	return nil
}

func steady(rate float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return rate }
}

func TestClientsAreBlockedOnlyAfterTheCopyHasCaughtUp(t *testing.T) {
	burst := func(now time.Duration) float64 {
		if now < 20*time.Second {
			return 2000
		}
		return 200
	}
	for name, c := range map[string]struct {
		model copyModel
		left  time.Duration // at most
	}{
		"idle":          {copyModel{writes: steady(0), behind: 5}, 0},
		"half the rate": {copyModel{writes: steady(500), behind: 2000}, blockGoal / 8},
		"slow gain":     {copyModel{writes: steady(900), behind: 2000}, blockGoal},
		"long backlog":  {copyModel{writes: steady(500), behind: 40000}, blockGoal / 8},
		"distant shell": {copyModel{writes: steady(100), behind: 2000, overhead: 300 * time.Millisecond}, blockGoal},
		"passing burst": {copyModel{writes: burst, behind: 2000}, blockGoal / 8},
	} {
		m := c.model
		m.copies, m.overhead = 1000, max(m.overhead, 10*time.Millisecond)
		if err := m.run(t); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if left := time.Duration(m.behind) * time.Millisecond; left > c.left {
			t.Errorf("%s: blocked with %v of work left, want at most %v", name, left, c.left)
		}
	}
}

func TestCopyThatCannotCatchUpIsGivenUpWithItsRates(t *testing.T) {
	for name, c := range map[string]struct {
		model copyModel
		want  string
	}{
		"faster clients": {copyModel{writes: steady(3000)}, "clients wrote about 30000 records/s and it copied 10000/s, and it is about 620000 records behind"},
		"equal rates":    {copyModel{writes: steady(1000)}, "about 20000 records behind"},
		"slow rounds":    {copyModel{writes: steady(10), overhead: time.Second}, "cannot catch up"},
	} {
		m := c.model
		m.copies, m.behind = 1000, 2000
		if err := m.run(t); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if m.now > (maxLostWindows+2)*gainWindow {
			t.Errorf("%s: decided after %v", name, m.now)
		}
	}
}

func TestRoundThatReadNothingPredictsNothing(t *testing.T) {
	if done, err := newCatchUp(blockGoal, 1).add(round{took: time.Millisecond, behind: 1}); done || err != nil {
		t.Errorf("got %v, %v", done, err)
	}
}
