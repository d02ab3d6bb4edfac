package redisserver

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine/redis"
	"pegasus/shard/internal/membudget"
)

func (h *fakeHost) Crowded() bool          { return false }
func (h *fakeHost) Queued(int)             {}
func (h *fakeHost) MayKeep(int, bool) bool { return true }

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
	value := fmt.Sprintf("$%d\r\n%s\r\n", streamBytes/2, strings.Repeat("v", streamBytes/2))
	for name, c := range map[string]struct {
		failing int
		want    string
	}{
		"no error":    {-1, "*8\r\n" + strings.Repeat(value, 8)},
		"early error": {1, failure},
		"late error":  {6, "*8\r\n" + strings.Repeat(value, 6) + failure + value},
	} {
		h := &countingHost{fakeHost: new(fakeHost)}
		q := replyQueue{host: h}
		number := q.add(answer{left: 8, split: redis.List, parts: make([][]byte, 8)})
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
	cache.use(budget)
	for i := range 100 {
		cache.put(scriptID{table: "t", sha: [shaLength]byte{byte(i)}}, cachedScript{source: make([]byte, 100_000)})
	}
	if held := int(budget.Usage(membudget.Scripts).Held); held == 0 || held > budget.ScriptCacheLimit() {
		t.Errorf("the cache holds %d bytes of %d", held, budget.ScriptCacheLimit())
	}
	if cache.flush("t"); budget.Usage(membudget.Scripts).Held != 0 {
		t.Error("an empty cache holds memory")
	}
}
