package archive

import (
	"slices"
	"testing"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/netcore/clustertime"
)

const (
	second = int64(time.Second / time.Microsecond)
	hour   = 3600 * second
	start  = int64(1_800_000_000_000_000)
)

// timeline runs the rules for a partition that gets a write and a round every second.
type timeline struct {
	detector stepDetector
	elapsed  int64
	archived int64
	periods  []format.Period
	stamps   []int64 // by second
}

func (l *timeline) run(seconds int, offset int64) {
	for range seconds {
		t := timing{wall: start + l.elapsed + offset, slack: second, archived: l.archived}
		if s, stepped := l.detector.observe(clustertime.Time{Micros: t.wall, Confirmed: true}, l.elapsed*1000); stepped {
			t.steps = []step{s}
			if !s.corrects && s.to < s.from {
				t.newest = s.from
			}
		}
		t.newest = max(t.newest, t.wall, l.archived+1)
		l.periods, l.archived, l.stamps = t.revise(l.periods), t.newest, append(l.stamps, t.newest)
		l.elapsed += second
	}
}

// check tries every true time. It returns how many are refused.
func (l *timeline) check(t *testing.T) (refused int) {
	t.Helper()
	for i := range len(l.stamps) - 1 {
		at := start + int64(i)*second + second/2
		got, _ := slices.BinarySearch(l.stamps, at)
		if _, inexact := format.Around(l.periods, at); inexact {
			refused++
		} else if got < i || got > i+2 { // the slack is one second
			t.Fatalf("second %d restores %d writes; periods %v", i, got, l.periods)
		}
	}
	return refused
}

func TestEveryTimeIsExactOrRefused(t *testing.T) {
	for name, c := range map[string]struct {
		offsets []int64 // each lasts 100 seconds
		refused int     // at most
	}{
		"right":                {[]int64{0, 0}, 0},
		"small adjustments":    {[]int64{0, second / 2, 0}, 0},
		"briefly ahead":        {[]int64{0, 30 * second, 0, 0}, 131},
		"far ahead":            {[]int64{0, 1000 * hour, 0, 0}, 300},
		"still ahead":          {[]int64{0, hour}, 100},
		"briefly behind":       {[]int64{0, -30 * second, 0, 0}, 131},
		"far behind":           {[]int64{0, -1000 * hour, 0, 0}, 101},
		"ahead, then behind":   {[]int64{0, 150 * second, -hour, 0, 0, 0}, 400},
		"ahead twice":          {[]int64{0, hour, 0, 2 * hour, 0}, 400},
		"corrected in 2 steps": {[]int64{0, 2 * hour, hour, 0}, 300},
	} {
		t.Run(name, func(t *testing.T) {
			var l timeline
			for _, offset := range c.offsets {
				l.run(100, offset)
			}
			if refused := l.check(t); refused > c.refused {
				t.Errorf("%d seconds are refused, want at most %d; periods %v", refused, c.refused, l.periods)
			}
		})
	}
}

// A restart hides the step from the server.
func TestTimestampsAheadOpenAPeriodUntilTheClockPassesThem(t *testing.T) {
	ahead := timing{wall: start, slack: second, newest: start + hour}
	open := ahead.revise(nil)
	if want := []format.Period{{From: start, To: format.Unended, Late: true}}; !slices.Equal(open, want) {
		t.Fatalf("%v, want %v", open, want)
	}
	ahead.wall += 10 * second
	if !slices.Equal(ahead.revise(open), open) {
		t.Errorf("the next round changes it to %v", ahead.revise(open))
	}
	p := Part{Position: &Position{state: state{last: format.Span{Until: start + hour}}, periods: open}, Wall: ahead.wall}
	if until := p.restorableUntil(); until != start {
		t.Errorf("restorable until %d", until)
	}
	ahead.wall = start + hour - second/2
	if closed := ahead.revise(open); len(closed) != 1 || closed[0].To != start+hour {
		t.Errorf("closed: %v", closed)
	}
}

func TestOnlyAnEmptySegmentOfASkippedTimeIsWithdrawn(t *testing.T) {
	skipped := []format.Period{{From: start - second, To: start + hour}}
	empty := format.Span{First: 8, Last: 7, Time: start - hour, Until: start + hour}
	afterFutureWrite := format.Span{First: 8, Last: 7, Time: start + hour, Until: start + hour}
	for name, c := range map[string]struct {
		state   state
		periods []format.Period
		owed    int64
	}{
		"idle":                   {state{last: empty, quiet: empty}, skipped, start - hour},
		"clocks may be behind":   {state{last: empty, quiet: empty}, nil, start + hour},
		"written in the future":  {state{last: afterFutureWrite, quiet: afterFutureWrite}, skipped, start + hour},
		"segment with mutations": {state{last: format.Span{First: 7, Last: 7, Time: start - hour, Until: start + hour}}, skipped, start + hour},
	} {
		p := Part{Position: &Position{state: c.state, periods: c.periods}, Wall: start, Slack: time.Second}
		if owed := p.owed(); owed != c.owed {
			t.Errorf("%s: later timestamps must exceed %d, want %d", name, owed, c.owed)
		}
	}
}

func TestNewPrimaryRecordsOnlyTheStepsThatAreMissing(t *testing.T) {
	ahead, back := step{from: start, to: start + hour}, step{from: start + hour + 60*second, to: start + 60*second}
	pos := Position{steps: []step{ahead, back}}
	w := &partitionRound{part: Part{Position: &pos}, look: true, periods: []format.Period{{From: start - second, To: start + hour - second}}}
	w.end(fakeLog{1})
	if !slices.Equal(pos.steps, []step{back}) {
		t.Errorf("%+v", pos.steps)
	}
}
