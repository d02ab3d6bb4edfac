package archive

import (
	"slices"
	"time"

	format "pegasus/engine/format/archive"
	"pegasus/netcore/clustertime"
)

// These are the rules for the periods that a partition cannot be restored to. All times are in
// microseconds since 1970.

// minStep is the smallest step of the cluster time that affects an archive.
const minStep = int64(clustertime.MaxSkew / time.Microsecond)

// step is a discontinuity of the cluster time.
type step struct {
	from, to int64
	// corrects says that the time before the step was provisional, or that the step undoes the one
	// before. In that case wrongSince is when that one happened.
	corrects   bool
	wrongSince int64
	seen       int64 // on the monotonic clock, in nanoseconds
}

// stepDetector compares the cluster time with the monotonic clock.
type stepDetector struct {
	offset    int64 // 0 before the first reading
	confirmed bool
	last      step // zero after a correction
}

// observe takes the cluster time and the monotonic time, in nanoseconds, of one moment.
func (d *stepDetector) observe(wall clustertime.Time, mono int64) (s step, stepped bool) {
	before := *d
	d.offset, d.confirmed = wall.Micros-mono/1000, wall.Confirmed
	size := d.offset - before.offset
	if before.offset == 0 || abs(size) <= minStep {
		return s, false
	}
	s = step{from: wall.Micros - size, to: wall.Micros, corrects: !before.confirmed, seen: mono}
	if earlier := d.last.to - d.last.from; abs(size+earlier) <= max(minStep, abs(earlier)/10) {
		s.corrects, s.wrongSince = true, d.last.from
	}
	d.last = s
	if s.corrects {
		d.last = step{}
	}
	return s, true
}

func abs(n int64) int64 { return max(n, -n) }

// timing holds a round's view of the times of a partition.
type timing struct {
	steps    []step // not recorded yet
	wall     int64  // the cluster time
	slack    int64  // how far timestamps may be ahead of it
	newest   int64  // later writes get later timestamps
	archived int64  // the end of the archive
}

func (t *timing) ahead(at int64) bool { return at > t.wall+t.slack }

// afterSteps adds the times that the steps have skipped or that they repeat.
func (t *timing) afterSteps(periods []format.Period) []format.Period {
	periods = slices.Clone(periods)
	for _, s := range t.steps {
		switch {
		case s.to < s.from:
			periods = add(periods, format.Period{From: s.to, To: s.from, Late: !s.corrects})
		case s.from < t.archived && t.archived < s.to:
			// The clocks were behind. The times up to the end of the archive have not come twice.
			for i, d := range periods {
				if d.Late && d.Contains(s.from) {
					periods[i].To = s.from
				}
			}
			periods = add(periods, format.Period{From: t.archived, To: s.to})
		default:
			periods = add(periods, format.Period{From: s.from, To: s.to})
		}
		if s.wrongSince != 0 && s.wrongSince < s.to {
			periods = add(periods, format.Period{From: s.wrongSince, To: s.to})
		}
	}
	return periods
}

// revise returns the periods that the archive must have before its next segment.
func (t *timing) revise(periods []format.Period) []format.Period {
	periods = t.afterSteps(periods)
	if t.ahead(t.newest) {
		from := t.wall
		if n := len(t.steps); n > 0 {
			from = min(from, t.steps[n-1].to)
		}
		return add(periods, format.Period{From: from, To: format.Unended, Late: true})
	}
	// Timestamps are right again, also if the clocks have shown this time before.
	for i, d := range periods {
		if d.Contains(t.wall) {
			periods[i].To = min(d.To, max(t.wall, t.newest))
		}
	}
	return periods
}

// add appends d unless a period covers it.
func add(periods []format.Period, d format.Period) []format.Period {
	covers := func(o format.Period) bool {
		return o.Late == d.Late && o.From <= d.From && o.To >= d.To
	}
	if slices.ContainsFunc(periods, covers) {
		return periods
	}
	return append(periods, d)
}

const (
	// maxSteps bounds the steps that a replica keeps until it can record them.
	maxSteps = 64
	// stepLife is how long a secondary keeps a step in case that its primary fails to record it.
	stepLife = time.Hour
	// stepSpread is how much later one server may see a step than another.
	stepSpread = int64(5 * time.Second / time.Microsecond)
)

// stepped notes a step for the next round of this server as the primary.
func (p *Position) stepped(s step) {
	if len(p.steps) == maxSteps {
		p.steps = p.steps[1:]
	}
	p.steps = append(p.steps, s)
}

// dropSteps forgets steps. A running round may share the old slice.
func (p *Position) dropSteps(drop func(step) bool) {
	p.steps = slices.DeleteFunc(slices.Clone(p.steps), drop)
}

// recordedIn reports whether a former primary has recorded the step. To record it again would
// extend periods that have ended since.
func (s step) recordedIn(periods []format.Period) bool {
	return slices.ContainsFunc(periods, func(d format.Period) bool {
		return abs(d.From-min(s.from, s.to)) <= stepSpread || s.from < s.to && abs(d.To-s.to) <= stepSpread
	})
}

// owed returns the time that later timestamps must exceed, because the archive says that it is
// complete until then. If that claim was made by a clock that has been corrected since, and no
// write has such a timestamp, it is withdrawn instead: the next segment replaces the empty one.
func (p *Part) owed() int64 {
	t := p.timing()
	if !t.ahead(p.last.Until) {
		return max(p.chain.Begun, p.last.Until)
	}
	skipped := slices.ContainsFunc(t.afterSteps(p.periods), func(d format.Period) bool { return !d.Late && d.Contains(p.Wall) })
	if skipped && p.quiet == p.last && !t.ahead(max(p.chain.Begun, p.last.Time)) {
		p.last.Until = p.last.Time
	}
	return max(p.chain.Begun, p.last.Until)
}

func (p *Part) timing() timing {
	return timing{steps: p.steps, wall: p.Wall, slack: p.Slack.Microseconds(), newest: p.Now, archived: p.last.Until}
}

// restorableUntil returns the end of the archive, or the start of a period that it lies in.
func (p *Part) restorableUntil() int64 {
	until := p.last.Until
	if t := p.timing(); t.ahead(until) {
		until = p.Wall
	}
	if d, inexact := format.Around(p.periods, until); inexact {
		return d.From
	}
	return until
}
