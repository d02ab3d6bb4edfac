package session

import (
	"testing"
	"time"

	"pegasus/netcore/loop"
	"pegasus/shard/internal/limits/membudget"
)

type onlySession struct{ session *loop.Session }

func (o onlySession) Session(loop.Ref) *loop.Session { return o.session }

func TestStallOfTheLoopDoesNotCountAgainstAReader(t *testing.T) {
	const unsent = 1 << 20
	var now int64
	var timer func()
	st := New()
	s, r := &loop.Session{State: st}, NewReplies(Config{MaxOutbound: 64 << 20, Clock: func() int64 { return now }})
	memory := membudget.New(membudget.Limits{Total: 256 << 20, Replies: 64 << 20, RepliesEach: 16 << 20})
	r.Sessions, r.Large = onlySession{s}, NewLarge(memory, func(_ time.Duration, fn func()) { timer = fn })
	st.Pushed = -unsent // stands for output, which a session without a loop cannot have
	r.Behind(s)
	for _, step := range []struct{ elapsed, blamed time.Duration }{
		{5 * time.Second, lookAgain}, {100 * time.Millisecond, lookAgain + 100*time.Millisecond},
	} {
		now += int64(step.elapsed)
		timer()
		if time.Duration(now-st.took) != step.blamed {
			t.Errorf("after a turn of %v, the client has been idle for %v, want %v", step.elapsed, time.Duration(now-st.took), step.blamed)
		}
	}
}
