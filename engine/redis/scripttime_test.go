package redis

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/engine"
)

// slowStore advances the clock of a synctest bubble during its next read.
type slowStore struct {
	engine.Store
	delay time.Duration
}

func (s *slowStore) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	time.Sleep(s.delay)
	s.delay = 0
	s.Store.MultiGet(b, tier)
}

func TestScriptIsStoppedAtItsTimeLimit(t *testing.T) {
	const source = `redis.call("incr", KEYS[1]) for i = 1, 1e5 do end return 1`
	for i, c := range []struct {
		limit, elapsed time.Duration
		stopped        bool
	}{
		{0, 3*time.Second - time.Millisecond, false},
		{0, 3 * time.Second, true},
		{time.Minute, 59 * time.Second, false},
		{time.Minute, time.Minute, true},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t)
				b.env.ScriptTime = c.limit
				b.work.Env, b.work.Store, b.work.Tier = &b.env, &slowStore{b.store, c.elapsed}, engine.TierAll
				b.work.Evaluate(evalRequest("eval", source))
				want := ":1\r\n"
				if c.stopped {
					want = "-" + scriptTooSlow + "\r\n"
				}
				if got := string(b.work.Out.B); got != want || b.work.Idle() != c.stopped {
					t.Errorf("%+v: got %q, without effect: %v", c, got, b.work.Idle())
				}
			})
		})
	}
}

func TestOSHasOnlyAClockThatAdvances(t *testing.T) {
	newBench(t).script(`
eval "local t = os.clock() while os.clock() - t < 0.002 do end return type(t)" 0 => $6 number
eval "local all = {} for name in pairs(os) do all[#all+1] = name end return all" 0 => *1 $5 clock`)
}
