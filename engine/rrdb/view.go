package rrdb

import (
	"errors"
	"time"

	"pegasus/engine"
)

// Now returns the time of the operation in Unix milliseconds.
func (env *Env) Now() int64 {
	return 1000*(int64(env.NowEpoch)+engine.EpochOffset) + int64(env.NowMillis)
}

// Present returns the time from which the durations in a reply count; see Env.Lag.
func (env *Env) Present() int64 { return env.Now() + env.Lag }

// Expiring is implemented by the reads that a secondary may answer.
type Expiring interface {
	// LiveUntil returns a time in Unix milliseconds up to which all records that the read has found
	// alive stay so, or 0 if none of them expires.
	LiveUntil() int64
}

// lastSecond is the last second in which all of some records are alive. It is kept as the
// complement, so that the zero value and an expiry of 0 both mean for ever.
type lastSecond uint32

func (s *lastSecond) add(expire uint32) { *s = max(*s, lastSecond(^(expire - 1))) }

// LiveUntil implements Expiring. A Redis key may end at any time in its last second.
func (s lastSecond) LiveUntil() int64 {
	if s == 0 {
		return 0
	}
	return 1000 * (int64(^uint32(s)) + engine.EpochOffset)
}

// SetNow sets that time.
func (env *Env) SetNow(at int64) {
	env.NowEpoch, env.NowMillis = engine.EpochSeconds(1000*at), uint16(at%1000)
}

// Follow makes OpenView take account of the writes that a store gets from now on, or with nil
// of none.
func (env *Env) Follow(t *engine.StateTime) {
	env.state = t
	if t != nil {
		env.followedFrom = t.Begun()
	}
}

// newestWrite returns the time of the latest write since Follow that a view may have, or 0.
func (env *Env) newestWrite() int64 {
	if env.state == nil || env.state.Begun() == env.followedFrom {
		return 0
	}
	return env.state.Begun()
}

// ErrUnsettled ends a read that has found no view with a known time. The store is sound.
var ErrUnsettled = errors.New("rrdb: the store is taking a long write")

const (
	// A view is tried for longer than an event loop takes for a write. The first tries do not
	// pause.
	quickViewTries, viewTries = 8, 200
	viewPause                 = 250 * time.Microsecond
)

// OpenView opens an iterator or a snapshot, and advances the time of env to that of the newest
// write in it. A read that has waited for a lane would otherwise show a record as alive beside a
// write that was made after its expiry. The present time would be too late, because the view may
// lack a write that has renewed the record before then.
func OpenView[V interface{ Close() }](env *Env, open func() (V, error)) (view V, err error) {
	if env.state == nil {
		return open()
	}
	for try := range viewTries {
		done := env.state.Done()
		if view, err = open(); err != nil {
			return view, err
		}
		switch newest := env.newestWrite(); {
		case newest <= env.Now():
			return view, nil
		case newest == done:
			env.SetNow(done)
			return view, nil
		}
		view.Close()
		if try >= quickViewTries {
			time.Sleep(viewPause)
		}
	}
	var none V
	return none, ErrUnsettled
}
