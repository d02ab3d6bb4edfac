package perf

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	retryPause = 100 * time.Millisecond
	// retryFor is below the default StepTimeout, so that a lasting error is reported with its text.
	retryFor = 90 * time.Second
)

// Retrying repeats the operations that a pipelined driver's server answers with an error, as an
// application would while a store stalls. The operations must be idempotent.
type Retrying struct {
	Driver
	Retries atomic.Int64
}

// Dial implements Driver.
func (d *Retrying) Dial(ctx context.Context, depth int) (Conn, error) {
	conn, err := d.Driver.Dial(ctx, depth)
	if err != nil {
		return nil, err
	}
	return retryingConn{conn, d}, nil
}

type retryingConn struct {
	Conn
	driver *Retrying
}

func (c retryingConn) Slot() Slot {
	s := &retryingSlot{Slot: c.Conn.Slot(), driver: c.driver}
	s.done = s.finish
	return s
}

type retryingSlot struct {
	Slot
	driver  *Retrying
	op      *Op
	attempt Op // op with done in place of its Done
	done    func(bool, error)
	begun   time.Time
}

func (s *retryingSlot) Start(op *Op) {
	s.op, s.attempt, s.begun = op, *op, time.Now()
	s.attempt.Done = s.done
	s.Slot.Start(&s.attempt)
}

func (s *retryingSlot) finish(miss bool, err error) {
	if refused := (*refusal)(nil); !errors.As(err, &refused) || time.Since(s.begun) > retryFor {
		s.op.Done(miss, err)
		return
	}
	s.driver.Retries.Add(1)
	time.AfterFunc(retryPause, func() { s.Slot.Start(&s.attempt) })
}
