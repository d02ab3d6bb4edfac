package perf

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// asynchronous is a scripted store whose operations end after Start has returned.
type asynchronous struct{ *scriptedStore }

func (a asynchronous) Dial(context.Context, int) (Conn, error) { return a, nil }
func (a asynchronous) Slot() Slot                              { return a }
func (a asynchronous) Blocks() bool                            { return false }

func TestRetryingRepeatsOnlyRefusalsAndGivesUp(t *testing.T) {
	busy := &refusal{text: "busy"}
	for _, c := range []struct {
		err                    error
		times, retries, failed int64
	}{
		{busy, 3, 3, 0},
		{busy, 1e6, int64(retryFor/retryPause) + 1, 1},
		{errors.New("connection reset"), 1, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, config := newScriptedStore()
			s.start = func(op *Op) {
				if c.times--; c.times >= 0 {
					go op.Done(false, c.err)
				} else {
					go op.Done(false, nil)
				}
			}
			driver := &Retrying{Driver: asynchronous{s}}
			config.Driver, config.Duration, config.Ops = driver, 0, 1
			r, err := Run(t.Context(), config)
			if err != nil || r.Failed != c.failed || r.Ops != 1-c.failed || driver.Retries.Load() != c.retries {
				t.Errorf("%v: %d retries, %+v, %v", c.err, driver.Retries.Load(), r, err)
			}
		})
	}
}
