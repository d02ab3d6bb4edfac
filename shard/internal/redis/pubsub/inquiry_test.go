package pubsub

import (
	"testing"
	"time"

	"pegasus/shard/internal/redis/inspect"
)

// hungPeerHost has a dead server and one that hangs. Its timers fire when the test says so.
type hungPeerHost struct{ timers map[time.Duration]func() }

func (*hungPeerHost) Servers() []Server {
	return []Server{{Address: "hung", Alive: true}, {Address: "dead"}}
}
func (*hungPeerHost) Call(Server, []byte, func([]byte)) {}
func (*hungPeerHost) Now() int64                        { return 0 }

func (*hungPeerHost) Local(_ *Request, done func(*Result)) {
	done(&Result{Reports: make([]inspect.Report, 1)})
}

func (h *hungPeerHost) After(d time.Duration, fn func()) func() {
	h.timers[d] = fn
	return func() {}
}

func TestInquiriesSkipAHungServerOnlyForAWhile(t *testing.T) {
	t.Parallel()
	h := &hungPeerHost{timers: map[time.Duration]func(){}}
	c, reports := Cluster{Host: h}, 0
	inquire := func(want int, when string) {
		t.Helper()
		c.Broadcast(&Request{Table: Inquiries, Inquiry: new(inspect.Query)}, func(r *Result) { reports += len(r.Reports) })
		if reports != want {
			t.Fatalf("%s: %d inquiries have ended, want %d", when, reports, want)
		}
	}
	inquire(0, "at first")
	h.timers[InquiryPatience]()
	inquire(2, "after a timeout")
	h.timers[inquirySilence]()
	inquire(2, "later")
}
