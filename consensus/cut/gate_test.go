package cut

import (
	"errors"
	"testing"
	"time"
)

func at(d time.Duration, waiting bool) View {
	return View{Now: int64(time.Hour + d), Reign: 1, Leased: true, Committed: 7, Waiting: waiting}
}

// holdFor begins a hold and ticks it for a time. A write waits from firstWrite on.
func holdFor(t *testing.T, took, firstWrite time.Duration) *Gate {
	t.Helper()
	g := new(Gate)
	if err := g.Hold(1, at(0, false)); err != nil || !g.Holding() {
		t.Fatalf("Hold: %v, holding %v", err, g.Holding())
	}
	for d := TickEvery; d <= took; d += TickEvery {
		g.Tick(at(d, d > firstWrite))
	}
	return g
}

func TestHoldLasts(t *testing.T) {
	for name, c := range map[string]struct {
		took, firstWrite time.Duration
		want             error
	}{
		"short wait":           {MaxWait - TickEvery, 0, nil},
		"long wait":            {MaxWait, 0, ErrBroken},
		"slow without writes":  {MaxHold - TickEvery, MaxHold, nil},
		"slow with late write": {time.Second, time.Second - TickEvery, nil},
		"never released":       {MaxHold, MaxHold, ErrBroken},
	} {
		g := holdFor(t, c.took, c.firstWrite)
		if g.Holding() != (c.want == nil) {
			t.Errorf("%s: holding %v", name, g.Holding())
		}
		if d, err := g.Release(1, at(c.took, false)); !errors.Is(err, c.want) || err == nil && d != 7 || g.Holding() {
			t.Errorf("%s: released at decree %d with %v, want %v", name, d, err, c.want)
		}
	}
}

func TestReleaseNeedsTheSamePrimary(t *testing.T) {
	deposed, returned := at(0, false), at(0, false)
	deposed.Leased, returned.Reign = false, 2
	for _, v := range []View{deposed, returned} {
		g := holdFor(t, 0, 0)
		if _, err := g.Release(1, v); !errors.Is(err, ErrNotPrimary) || g.Holding() {
			t.Errorf("%+v: %v, holding %v", v, err, g.Holding())
		}
	}
	if err := new(Gate).Hold(1, deposed); !errors.Is(err, ErrNotPrimary) {
		t.Errorf("a hold without a lease: %v", err)
	}
}

func TestBarriersDoNotAddUp(t *testing.T) {
	g := holdFor(t, 0, 0)
	if err := g.Hold(2, at(0, false)); !errors.Is(err, ErrBusy) {
		t.Errorf("a second hold: %v", err)
	}
	if _, err := g.Release(2, at(0, false)); !errors.Is(err, ErrBroken) || !g.Holding() {
		t.Errorf("the release of another cut: %v, holding %v", err, g.Holding())
	}
	if _, err := g.Release(1, at(0, false)); err != nil {
		t.Fatal(err)
	}
	if err := g.Hold(2, at(Rest-1, false)); !errors.Is(err, ErrBusy) {
		t.Errorf("a hold during the rest: %v", err)
	}
	if err := g.Hold(2, at(Rest, false)); err != nil {
		t.Errorf("a hold after the rest: %v", err)
	}
}
