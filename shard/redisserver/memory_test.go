package redisserver

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

func (h *fakeHost) Crowded() bool          { return false }
func (h *fakeHost) Queued(int)             {}
func (h *fakeHost) MayKeep(int, bool) bool { return true }
func (h *fakeHost) ReplyBytes() int        { return 0 }

func (h *fakeHost) Owner() *fairshare.Owner { return new(fairshare.Owner) }
func (h *fakeHost) CountOutput()            {}

func (h *fakeHost) Reservation() membudget.Reservation { return membudget.Reservation{} }

// countingHost records the memory of the replies that wait for their turn.
type countingHost struct {
	*fakeHost
	queued, peak int
}

func (h *countingHost) Queued(bytes int) {
	h.queued += bytes
	h.peak = max(h.peak, h.queued)
}

func TestLongListIsSentAsItsPartsArrive(t *testing.T) {
	const failure = "-ERR failed\r\n"
	value := fmt.Sprintf("$%d\r\n%s\r\n", streamingThreshold/2, strings.Repeat("v", streamingThreshold/2))
	for name, c := range map[string]struct {
		failing int
		want    string
	}{
		"no error":    {-1, "*8\r\n" + strings.Repeat(value, 8)},
		"early error": {1, failure},
		"late error":  {6, "*8\r\n" + strings.Repeat(value, 6) + failure + value},
	} {
		h := &countingHost{fakeHost: new(fakeHost)}
		q := replyQueue{host: h, stats: &statsRecorder{Loop: h.Inspection()}}
		number := q.add(pendingReply{missingParts: 8, split: redis.List, parts: make([][]byte, 8)})
		q.addReady([]byte("+PONG\r\n"))
		for _, part := range []int{1, 0, 3, 2, 5, 4, 7, 6} {
			text := value
			if part == c.failing {
				text = failure
			}
			q.fill(number, part, []byte(text), false)
			q.flush()
		}
		if string(h.out) != c.want+"+PONG\r\n" || h.queued != 0 || h.peak > 3*len(value) {
			t.Errorf("%s: %d bytes sent, %d queued, at most %d", name, len(h.out), h.queued, h.peak)
		}
	}
}

func TestScriptCacheStaysWithinItsShare(t *testing.T) {
	budget := membudget.New(membudget.Limits{Total: 16 << 20})
	var cache scriptCache
	cache.setBudget(budget)
	for i := range 100 {
		cache.put(scriptID{table: "t", sha: [shaLength]byte{byte(i)}}, cachedScript{source: make([]byte, 100_000)})
	}
	if held := int(budget.Usage(membudget.Scripts).Held); held == 0 || held > budget.ScriptCacheLimit() {
		t.Errorf("the cache holds %d bytes of %d", held, budget.ScriptCacheLimit())
	}
	cache.flush("t")
	if budget.Usage(membudget.Scripts).Held != 0 {
		t.Error("an empty cache holds memory")
	}
}

// budgetedHost returns a connection whose requests stay unanswered.
func budgetedHost(t *testing.T, budget *membudget.Budget) *scriptedHost {
	h := &scriptedHost{fakeHost: newFakeHost(t, 1)}
	h.conn.server.Memory = budget
	h.conn = New(h.conn.server, h, 1, 1)
	return h
}

func TestLargeCommandWaitsInTheInputForMemory(t *testing.T) {
	t.Parallel()
	budget := membudget.New(membudget.Limits{Total: 1 << 20})
	held := func() int64 { return budget.Usage(membudget.Requests).Held }
	offer := func(h *scriptedHost, input []byte) int {
		n, _, err := h.conn.Data(input)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	set := encode("set k " + strings.Repeat("v", 300_000))
	mget := encode("mget" + strings.Repeat(" a b c d e", 2000))
	first, second, third := budgetedHost(t, budget), budgetedHost(t, budget), budgetedHost(t, budget)
	if offer(first, append(set, set...)) != len(set) || offer(second, mget) != 0 || len(second.sent) > 0 {
		t.Fatalf("more than one command overdraws the budget: %d bytes", held())
	}
	first.answer(first.sent[0], proto.ErrOK, valueResult(okReply))
	if held() != 0 {
		t.Fatalf("an answered command holds %d bytes", held())
	}
	second.now += int64(roomCheckInterval)
	second.step()
	if second.held || offer(second, mget) != len(mget) || held() < 10_000*largeWordBytes {
		t.Fatalf("the waiting command has not started: %d bytes", held())
	}

	offer(third, set)
	third.now += int64(maxCommandWait)
	third.step()
	offer(third, append(set, encode("blpop"+strings.Repeat(" k", 5000)+" 0")...))
	if want := strings.Repeat("-"+redis.NoMemory+"\r\n", 2); string(third.out) != want || len(third.sent) > 0 {
		t.Errorf("without memory: %.100q", third.out)
	}
	second.conn.Closed()
	if held() != 0 {
		t.Errorf("a closed connection holds %d bytes", held())
	}
}

func TestReadWaitsForMemoryWhileOtherRepliesDrain(t *testing.T) {
	t.Parallel()
	budget := membudget.New(membudget.Limits{Total: 1 << 20})
	h := budgetedHost(t, budget)
	if _, _, err := h.conn.Data(encode("lrange l 0 -1")); err != nil {
		t.Fatal(err)
	}
	refuseFor := func(d time.Duration, draining bool) {
		for end := h.now + int64(d); h.now < end; h.step() {
			if draining {
				budget.Drained()
			}
			if len(h.sent) > 0 {
				e := h.sent[0]
				h.sent = nil
				h.answer(e, proto.ErrCapacityExceeded, nil)
			}
		}
	}
	refuseFor(3*RequestTimeout, true)
	if len(h.out) > 0 {
		t.Fatalf("while replies drain: %q", h.out)
	}
	refuseFor(3*RequestTimeout, false)
	if string(h.out) != unavailableReply {
		t.Errorf("while nothing drains: %q", h.out)
	}
}
