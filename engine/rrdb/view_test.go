package rrdb

import (
	"errors"
	"testing"

	"pegasus/engine"
)

type countedView struct{ open *int }

func (v countedView) Close() { *v.open-- }

func TestViewHasTheTimeOfItsNewestWrite(t *testing.T) {
	const start = 1_800_000_000_000
	write := func(t *engine.StateTime, at int64) {
		t.Begin(at)
		t.End()
	}
	for name, c := range map[string]struct {
		during func(t *engine.StateTime, try int) // while a view is opened
		want   int64
		err    error
	}{
		"no write":         {func(*engine.StateTime, int) {}, start, nil},
		"an earlier write": {func(t *engine.StateTime, _ int) { write(t, start-1) }, start, nil},
		"later writes":     {func(t *engine.StateTime, try int) { write(t, start+int64(min(try, 3))) }, start + 3, nil},
		"an endless write": {func(t *engine.StateTime, _ int) { t.Begin(start + 1) }, start, ErrUnsettled},
	} {
		var state engine.StateTime
		var env Env
		write(&state, start+60_000) // by a clock that has been corrected since
		env.SetNow(start)
		env.Follow(&state)
		tries, open := 0, 0
		view, err := OpenView(&env, func() (countedView, error) {
			tries++
			open++
			c.during(&state, tries)
			return countedView{&open}, nil
		})
		if err == nil {
			view.Close()
		}
		if !errors.Is(err, c.err) || env.Now() != c.want || open != 0 {
			t.Errorf("%s: time %d, want %d; error %v; %d views are left", name, env.Now(), c.want, err, open)
		}
	}
}
