package reclaim

import (
	"slices"
	"testing"
	"time"
)

// trackedStore plays the worker of a Tracker, with steps that take no time.
type trackedStore struct {
	tracker        Tracker
	now            time.Time
	marks          Marks
	survey         *Survey
	looks, surveys int
}

func newTrackedStore(s *Survey) *trackedStore {
	return &trackedStore{tracker: NewTracker(time.Unix(0, 0)), now: time.Unix(0, 0), survey: s}
}

// run returns the times of the steps. take runs a step, and reports whether it has failed.
func (s *trackedStore) run(d time.Duration, writing bool, take func(*Step) (failed bool)) (steps []time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(time.Second) {
		s.survey.Now++
		if writing {
			s.marks.Writes++
		}
		if !s.tracker.Due(s.now) {
			continue
		}
		s.looks++
		if !s.tracker.Look(s.now, s.marks) {
			continue
		}
		s.surveys++
		if step := s.tracker.Plan(s.now, s.survey).Step; step != nil {
			steps = append(steps, s.now.Sub(time.Unix(0, 0)))
			s.tracker.Done(s.now, step, take(step))
		}
	}
	return steps
}

// succeed changes the files without making the survey any better.
func (s *trackedStore) succeed(*Step) bool {
	s.marks.Files++
	return false
}

func TestIdleStoreIsRarelySurveyed(t *testing.T) {
	s := newTrackedStore(surveyOf(Run{records(0, 10_000, 1)}))
	if steps := s.run(time.Hour, false, nil); len(steps) != 0 || s.looks > 380 || s.surveys > 14 {
		t.Errorf("in an hour: steps at %v, %d looks, %d surveys", steps, s.looks, s.surveys)
	}
}

func TestExpiryIsNoticedWithoutWrites(t *testing.T) {
	const lifetime = 1234
	s := newTrackedStore(surveyOf(Run{records(0, 10_000, 1).expiring(64, testNow+lifetime)}))
	steps := s.run(time.Hour, false, func(step *Step) bool {
		s.survey.Levels = nil
		return s.succeed(step)
	})
	if len(steps) != 1 || (steps[0]-lifetime*time.Second).Abs() > idleTick {
		t.Errorf("steps at %v", steps)
	}
}

func TestMemtableIsFlushedOnceInEachRound(t *testing.T) {
	for writing, want := range map[bool][]time.Duration{
		false: {quietTime},
		true:  {slowTime, 2*slowTime + Tick, 3*slowTime + 2*Tick},
	} {
		s := newTrackedStore(surveyOf())
		s.survey.Unflushed = File{RawBytes: mib, Entries: 1000}
		steps := s.run(10*time.Minute, writing, s.succeed)
		if !slices.EqualFunc(steps, want, func(a, b time.Duration) bool { return (a - b).Abs() <= Tick }) {
			t.Errorf("writing %v: flushes at %v, want %v", writing, steps, want)
		}
	}
}

func TestStepsThatDoNotHelpBackOff(t *testing.T) {
	for _, failing := range []bool{false, true} {
		s := newTrackedStore(surveyOf(Run{records(0, 10_000, 1).expiring(64, 1)}))
		take := func(step *Step) bool { return failing || s.succeed(step) }
		s.run(3*time.Hour, failing, take)
		if steps := s.run(5*maxBackoff, failing, take); len(steps) != 5 {
			t.Errorf("failing %v: steps at %v", failing, steps)
		}
	}
}

func TestPaceAllowsABurstAndThenAThirdOfTheTime(t *testing.T) {
	p := WorkerPace()
	now := time.Unix(0, 0)
	work := func(seconds int) (rested time.Duration) {
		for range seconds {
			now = now.Add(time.Second)
			rest := p.Worked(now, time.Second)
			now, rested = now.Add(rest), rested+rest
		}
		return rested
	}
	for range 2 {
		if burst, after := work(30), work(100); burst != 0 || after != 200*time.Second {
			t.Errorf("rested %v during the burst, and %v for 100 s of work after it", burst, after)
		}
		now = now.Add(24 * time.Hour) // saves up no more than one burst
	}
}

func TestFullDiskIsReclaimedAtOnceAndForLittleGain(t *testing.T) {
	s := newTrackedStore(surveyOf(Run{records(0, 100_000, 30).deletions()}, Run{records(0, 100_000, 1)}))
	if steps := s.run(10*time.Minute, false, s.succeed); len(steps) != 0 {
		t.Fatalf("with free space: steps at %v", steps)
	}
	s.marks.DiskFull = true
	steps := s.run(idleTick+time.Second, true, func(step *Step) bool {
		if other := (&Step{Yield: 1}); !step.Before(other) || other.Before(step) {
			t.Errorf("%+v does not go first", step)
		}
		s.survey.Levels = nil
		return s.succeed(step)
	})
	if len(steps) != 1 {
		t.Errorf("on a full disk: steps at %v", steps)
	}
}
