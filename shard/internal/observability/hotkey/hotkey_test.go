package hotkey

import (
	"fmt"
	"math/rand/v2"

	"testing"

	"pegasus/engine"
)

// One key makes a tenth of the requests, the rest is spread over a thousand.
func TestHotKeyIsFound(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var h Counter
	const requests = 200_000
	for range requests {
		key := fmt.Sprintf("cold%d", r.IntN(1000))
		if r.IntN(10) == 0 {
			key = "hot"
		}
		if h.Sample(0, 1) == 0 {
			h.Count(engine.AppendKey(nil, []byte(key), []byte("sort")))
		}
	}
	hot := h.found.sketch.Hottest(true, 10)
	if len(hot) == 0 || hot[0].HashKey != "hot" || !hot[0].Write {
		t.Fatalf("hot keys %v", hot)
	}
	if hot[0].Percent < 8 || hot[0].Percent > 20 || hot[0].PerSec < requests/10/10*8/10 || hot[0].PerSec > requests/10/10*2 {
		t.Errorf("estimated as %+v", hot[0])
	}
	h.Count([]byte{0xff}) // no raw key
	if (*Sketch)(nil).Hottest(false, 1) != nil {
		t.Error("keys without a sample")
	}
}

// Of every so many requests one is counted, and not always the same one of a client that repeats
// itself.
func TestSamplingDoesNotRepeatItself(t *testing.T) {
	var h Counter
	places := map[int]int{}
	const rounds = 1000
	for i := range rounds * perSample {
		if h.Sample(0, 1) == 0 {
			places[i%perSample]++
		}
	}
	total := 0
	for place, n := range places {
		total += n
		if n > 4*rounds/perSample {
			t.Errorf("place %d is counted %d times in %d", place, n, rounds)
		}
	}
	if total < rounds-1 || total > rounds {
		t.Errorf("%d counted in %d", total, rounds)
	}
}

// The cost of sampling per request, while a detection is running.
func BenchmarkHotKeys(b *testing.B) {
	var h Counter
	h.Detect(1)
	keys := make([][]byte, 1<<12)
	for i := range keys {
		keys[i] = engine.AppendKey(nil, fmt.Appendf(nil, "user%08d", i*i%len(keys)), []byte("sort"))
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if h.Sample(0, 1) == 0 {
			h.Count(keys[i%len(keys)])
		}
	}
}

// A detection that finds nothing ends by itself.
func TestDetectionEnds(t *testing.T) {
	var h Counter
	h.Detect(1)
	for i := range 1000 {
		h.Count(engine.AppendKey(nil, fmt.Append(nil, "k", i), nil))
	}
	h.Look(2)
	if !h.Detection().Running || h.Detection().Found {
		t.Errorf("after even requests: %+v", h.Detection())
	}
	h.Look(1 + int64(LongestDetection) + 1)
	if h.Detection().Running || h.found.sample != nil {
		t.Errorf("after its time: %+v", h.Detection())
	}
}
