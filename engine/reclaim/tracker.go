package reclaim

import (
	"bytes"
	"time"
)

const (
	// Tick is how often a store that is being written is looked at, and idleTick any other.
	Tick     = 2 * time.Second
	idleTick = 10 * time.Second
	// warmUp leaves a store that has just been opened to its recovery.
	warmUp = 30 * time.Second
	// A store is settled after quietTime without a write, or slowTime without a new file.
	quietTime = time.Minute
	slowTime  = 3 * time.Minute
	// maxSurveyAge bounds the time until a change without a write is noticed, such as a split.
	maxSurveyAge = 5 * time.Minute
	maxBackoff   = time.Hour
)

// Marks are numbers that change with a store, and are cheap to read.
type Marks struct {
	Writes uint64 // changes with every write
	Files  uint64 // changes with the set of files, and with the codec
	// DiskFull means that writes wait for space, so the store does not wait until it has settled.
	DiskFull bool
}

// Tracker says when one store is looked at and surveyed.
type Tracker struct {
	marks            Marks
	written, changed time.Time // when the marks last moved
	lookAt, surveyAt time.Time

	// A round begins when the store settles, and ends with the first survey that finds no step. It
	// flushes at most once, so that continued writes do not keep it going.
	inRound, flushed bool
	served           bool // a round has ended since the last write

	last    *Step // the last step, until a survey finds another or none
	backoff time.Duration
}

// NewTracker returns the tracker of a store that has just been opened.
func NewTracker(now time.Time) Tracker {
	return Tracker{written: now, changed: now, lookAt: now.Add(warmUp)}
}

// Due reports whether Look is to be called.
func (t *Tracker) Due(now time.Time) bool { return !now.Before(t.lookAt) }

// Look takes the store's marks, and reports whether it is to be surveyed.
func (t *Tracker) Look(now time.Time, m Marks) bool {
	if m.Writes != t.marks.Writes {
		t.written, t.served = now, false
	}
	if m.Files != t.marks.Files {
		t.changed, t.surveyAt = now, now
	}
	if m.DiskFull && !t.marks.DiskFull {
		t.served = false
	}
	t.marks = m
	quiet := now.Sub(t.written) >= quietTime
	t.lookAt = now.Add(Tick)
	if quiet && !m.DiskFull {
		t.lookAt = now.Add(idleTick)
	}
	if !t.inRound && !t.served && (quiet || m.DiskFull || now.Sub(t.changed) >= slowTime) {
		t.inRound, t.flushed, t.surveyAt = true, false, now
	}
	return !now.Before(t.surveyAt)
}

// Plan plans a survey that Look has asked for.
func (t *Tracker) Plan(now time.Time, s *Survey) Plan {
	s.Settled, s.MayFlush = t.inRound || t.served, t.inRound && !t.flushed
	s.DiskFull = t.marks.DiskFull
	p := s.Plan()
	wait := maxSurveyAge
	if s.Now != 0 {
		wait = min(wait, max(time.Duration(p.NextExpiry-s.Now)*time.Second, idleTick))
	}
	t.surveyAt = now.Add(wait)
	if p.Step == nil {
		if t.inRound {
			t.inRound, t.served, t.changed = false, true, now
		}
		t.last, t.backoff = nil, 0
	} else {
		p.Step.Urgent = s.DiskFull
	}
	return p
}

// Postpone notes that a step has given way to other work.
func (t *Tracker) Postpone(now time.Time) { t.lookAt, t.surveyAt = now.Add(idleTick), now }

// Done notes the end of a step. A step that fails, or that was needed again although nothing was
// written, makes the store wait longer each time.
func (t *Tracker) Done(now time.Time, step *Step, failed bool) {
	repeated := t.last != nil && t.last.Reason == step.Reason && bytes.Equal(t.last.First, step.First) &&
		bytes.Equal(t.last.Last, step.Last) && now.Sub(t.written) >= quietTime
	switch {
	case !failed && !repeated:
		t.backoff = 0
	case step.Urgent:
		t.backoff = min(max(2*t.backoff, Tick), quietTime)
	default:
		t.backoff = min(max(2*t.backoff, Tick), maxBackoff)
	}
	t.last, t.flushed = step, t.flushed || !failed // a compaction flushes too
	t.lookAt, t.surveyAt = now.Add(t.backoff), now
}
