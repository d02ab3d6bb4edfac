package pubsub

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/databases"
)

// testHub is a hub on a loop that the test steps by hand.
type testHub struct {
	Hub
	now     int64
	timer   func()
	account *fairshare.Account // of all tables
}

func newTestHub(tables ...string) *testHub {
	h := &testHub{now: 1, account: fairshare.NewLedger(new(fairshare.Activity)).Account(1)}
	h.Loop, h.Databases = h, func() databases.Numbering { return tables }
	return h
}

func (h *testHub) Now() int64                       { return h.now }
func (h *testHub) Account(int32) *fairshare.Account { return h.account }

func (h *testHub) After(_ time.Duration, fn func()) func() {
	h.timer = fn
	return nil
}

func (h *testHub) nextTurn() {
	h.now += int64(time.Millisecond)
	if fn := h.timer; fn != nil {
		h.timer = nil
		fn()
	}
}

// handle runs turns until a request has its result.
func (h *testHub) handle(r *Request) (result *Result) {
	for h.Handle(r, func(r *Result) { result = r }); result == nil; {
		h.nextTurn()
	}
	return result
}

// subscribe adds a reader of a table with a number of patterns, and the pattern "a*".
func (h *testHub) subscribe(table, format string, patterns int) *reader {
	r := &reader{table: table}
	s := &Subscriber{Client: r}
	h.Subscribe(s, Pattern, "a*", table)
	for i := range patterns {
		h.Subscribe(s, Pattern, fmt.Sprintf(format, i), table)
	}
	return r
}

func messages(table string, count, channelBytes int) *Request {
	event := redis.Event{Kind: redis.Published, Name: bytes.Repeat([]byte("a"), channelBytes)}
	return &Request{Table: table, Events: slices.Repeat([]redis.Event{event}, count)}
}

var backtracking = "*" + strings.Repeat("a", 1000) + "%d"

func TestMatchingIsBoundedAndEndsNoSubscription(t *testing.T) {
	for _, c := range []struct {
		name                     string
		pattern                  string
		patterns, events, length int
	}{
		{"backtracking", backtracking, 1000, 1, 65_000},
		{"many events", "b%d", MaxPatterns - 1, 300, 10},
		{"long channels", "*:%d", 10, 30, 65_000},
	} {
		h := newTestHub()
		costly, modest := h.subscribe("t", c.pattern, c.patterns), h.subscribe("t", "", 0)
		stranger := h.subscribe("other", c.pattern+"x", c.patterns)
		h.handle(messages("t", c.events, c.length))
		if len(costly.got) != c.events || len(modest.got) != c.events || len(stranger.got) > 0 {
			t.Errorf("%s: the subscribers got %d, %d and %d of %d messages", c.name, len(costly.got), len(modest.got), len(stranger.got), c.events)
		}
		most := time.Duration(c.events*(freeSteps+maxSteps)) * stepTime
		if charged := h.account.Stats(0).LoopTime; charged == 0 || charged > most {
			t.Errorf("%s: the table was charged %v, want up to %v", c.name, charged, most)
		}
	}
}

func TestCostlyPatternsMissNoMessage(t *testing.T) {
	const patterns = 20
	long := strings.Repeat("a", 1000)
	for _, format := range []string{"*" + long + "[b%d]", "*" + long + "[b%d]*"} {
		h := newTestHub()
		r, request := h.subscribe("t", format, patterns), messages("t", 1, 65_000)
		request.Events[0].Name[64_999] = 'b'
		h.handle(request)
		if len(r.got) != 1+patterns {
			t.Errorf("%d of %d patterns have matched", len(r.got), 1+patterns)
		}
	}
}

func TestCostlyMessagesDelayOnlyTheirTable(t *testing.T) {
	h := newTestHub()
	h.subscribe("costly", "*:%d*", 1000)
	quiet := h.subscribe("quiet", "", 0)
	var order []int
	for i, r := range []*Request{messages("costly", 1, 10_000), messages("costly", 1, 1), messages("quiet", 1, 1)} {
		h.Handle(r, func(*Result) { order = append(order, i) })
	}
	h.nextTurn()
	h.nextTurn()
	if len(quiet.got) != 1 || len(order) != 1 {
		t.Errorf("after two turns, requests %v have ended", order)
	}
	for h.timer != nil {
		h.nextTurn()
	}
	if !slices.Equal(order, []int{2, 0, 1}) {
		t.Errorf("the requests ended in the order %v", order)
	}
}

func TestFloodIsReportedAndBounded(t *testing.T) {
	h := newTestHub()
	h.Memory = membudget.New(membudget.Limits{Total: 32 << 20})
	h.subscribe("t", "", 0)
	const requests = 300
	behind, dropped := 0, 0
	var last *Result
	for range requests {
		h.Handle(messages("t", 1, 65_000), func(r *Result) {
			last = r
			if r.Incomplete {
				dropped++
			} else if r.Behind {
				behind++
			}
		})
	}
	for h.timer != nil {
		h.nextTurn()
	}
	shed, held := h.account.Stats(0).Shed[fairshare.NoMemory], h.Memory.Usage(membudget.Requests).Held
	if behind == 0 || last.Behind || dropped == 0 || int(shed) != dropped || held != 0 {
		t.Errorf("%d results were behind, the last: %v; %d dropped, %d counted; %d bytes held", behind, last.Behind, dropped, shed, held)
	}
}
