package archive

import (
	"errors"
	"path"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// stamped builds the archive of a partition from the timestamps of its mutations.
type stamped struct {
	*testing.T
	store *memory
	chain Chain
	last  proto.Decree
	time  int64
}

const (
	second = int64(time.Second / time.Microsecond)
	hour   = 3600 * second
	year   = 365 * 24 * hour
)

// The times of these tests are microseconds after noon.
func afterNoon(us int64) int64 { return noon.UnixMicro() + us }

func newStamped(t *testing.T) *stamped {
	return &stamped{T: t, store: &memory{files: map[string][]byte{}}, chain: Chain{afterNoon(0), 1}}
}

func (a *stamped) segment(until int64, stamps ...int64) {
	a.Helper()
	var b Builder
	b.Begin(a.last+1, a.time)
	for _, at := range stamps {
		b.Add(&Mutation{Timestamp: afterNoon(at)})
	}
	span, err := b.Write(ctx, a.store, part, a.chain, afterNoon(until))
	if err != nil {
		a.Fatal(err)
	}
	a.last, a.time = span.Last, span.Time
}

func (a *stamped) record(periods ...Period) {
	a.Helper()
	if err := part.ReplacePeriods(ctx, a.store, nil, periods); err != nil {
		a.Fatal(err)
	}
}

func (a *stamped) restore(until int64) (count int, err error) {
	err = Replay(ctx, a.store, part, Base{Time: noon}, time.UnixMicro(afterNoon(until)), func(*Mutation) error { count++; return nil })
	return count, err
}

func (a *stamped) expect(until int64, want int) {
	a.Helper()
	if count, err := a.restore(until); count != want || err != nil {
		a.Errorf("until %v: %d mutations, %v; want %d", time.Duration(until)*time.Microsecond, count, err, want)
	}
}

// expectRefusal also checks that the earlier time that the error names can be restored.
func (a *stamped) expectRefusal(until int64) {
	a.Helper()
	count, err := a.restore(until)
	var inexact *inexactError
	if !errors.Is(err, ErrInexact) || !errors.As(err, &inexact) {
		a.Errorf("until %v: %d mutations, %v; want a refusal", time.Duration(until)*time.Microsecond, count, err)
	} else if _, err := a.restore(inexact.From - afterNoon(0)); err != nil {
		a.Errorf("the time that %q names: %v", inexact, err)
	}
}

func TestRecordedPeriodIsRefused(t *testing.T) {
	a := newStamped(t)
	a.segment(10*second, 5*second)
	a.segment(hour+30*second, hour+20*second, hour+30*second)
	a.record(Period{From: afterNoon(15 * second), To: afterNoon(hour + 15*second)}, Period{From: afterNoon(25 * second), To: Unended, Late: true})
	a.expect(15*second, 1)
	a.expectRefusal(16 * second)
	a.expectRefusal(hour + 25*second)
	_, err := a.restore(2 * hour)
	const want = "a restore to that time would not be exact: clocks were wrong while partition 2.1 was in service; times up to " +
		"2026-12-01T12:00:15.000Z can be restored, but no later one while the partition has the problem future_timestamps"
	if err == nil || err.Error() != want {
		t.Error(err)
	}
}

func TestPeriodFoundLateBeginsAtTheSegmentBefore(t *testing.T) {
	a := newStamped(t)
	a.segment(10*second, 5*second)
	a.segment(hour+30*second, hour+20*second)
	a.segment(2*hour, hour+50*second)
	a.record(Period{From: afterNoon(60 * second), To: afterNoon(hour + 30*second), Late: true})
	a.expect(10*second, 1)
	a.expectRefusal(30 * second)
	a.expect(hour+40*second, 2)
	a.expect(2*hour, 3)
}

func TestUnrecordedStandstillIsRefused(t *testing.T) {
	for name, write := range map[string]func(a *stamped){
		"in the segment of the jump": func(a *stamped) { a.segment(0, 12*second, hour, hour+1, hour+2) },
		"in a later segment": func(a *stamped) {
			a.segment(hour+second, 12*second, hour)
			a.segment(hour+11*second, hour+5*second)
			a.segment(0, hour+11*second+1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newStamped(t)
			a.segment(10*second, 5*second)
			write(a)
			a.segment(3*hour, 2*hour)
			a.expect(11*second, 1)
			a.expectRefusal(20 * second)
			a.expect(3*hour, 6)
		})
	}
}

func TestSilenceAloneIsRestorable(t *testing.T) {
	a := newStamped(t)
	a.segment(10*second, 5*second)
	a.segment(0, hour, hour+7) // ends with its last mutation, as a full segment does
	a.segment(hour+second, hour+8, hour+9)
	a.expect(20*second, 1)
}

// After a restart, earlier releases stamped with the clock again. The segments were then not in
// the order of their hour folders, which was reported as corruption.
func TestTimestampsThatWentBackAreRefusedNotCorrupt(t *testing.T) {
	for _, ahead := range []int64{hour / 4, hour, year} {
		a := newStamped(t)
		a.segment(10*second, 5*second)
		a.segment(0, ahead)
		a.segment(40*second, 30*second, 35*second)
		a.expect(10*second, 1)
		a.expectRefusal(20 * second)
		a.expectRefusal(38 * second)
		a.segment(ahead+hour, ahead+60*second)
		a.expect(ahead+30*second, 4)
		a.expect(ahead+hour, 5)
	}
}

func TestFutureTimestampInsideASegment(t *testing.T) {
	a := newStamped(t)
	a.segment(40*second, 5*second, hour, 30*second, 35*second)
	a.expect(38*second, 4)
	a.expectRefusal(32 * second)
}

func TestChainThatEndsAfterItsSuccessorBeganIsRefused(t *testing.T) {
	a := newStamped(t)
	a.segment(10*second, 5*second)
	a.segment(0, hour)
	a.chain, a.last = Chain{afterNoon(30 * second), 9}, 8
	a.segment(50*second, 40*second)
	a.expectRefusal(45 * second)
}

func TestArchiveThatReachesIntoTheFutureIsRefused(t *testing.T) {
	a := newStamped(t)
	a.segment(10*second, 5*second)
	a.segment(0, hour)
	for until, want := range map[int64]error{10 * second: nil, 30 * second: ErrInexact} {
		if _, err := part.plan(ctx, a.store, Base{Time: noon}, afterNoon(until), afterNoon(60*second)); !errors.Is(err, want) {
			t.Errorf("until %d: %v, want %v", until, err, want)
		}
	}
}

func TestPruneKeepsPeriodsThatMatter(t *testing.T) {
	a := newStamped(t)
	a.segment(10*second, 5*second)
	kept := []Period{{From: afterNoon(0), To: Unended, Late: true}, {From: afterNoon(0), To: afterNoon(year)}}
	a.record(append(kept, Period{From: afterNoon(0), To: afterNoon(hour)})...)
	if err := Prune(ctx, a.store, "r", part.GPID.App, noon.Add(5*time.Hour)); err != nil {
		t.Fatal(err)
	}
	if got, err := part.Periods(ctx, a.store); !slices.Equal(got, kept) || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	// Earlier releases take only folders with two numbers for chains.
	if name := path.Base(kept[0].name()); parse(name, new(int64), new(int64)) {
		t.Errorf("%s looks like a chain", name)
	}
}
