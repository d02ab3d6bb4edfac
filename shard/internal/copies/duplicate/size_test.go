package duplicate

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// Rounds become as small as a slow link needs, and large again when it is fast.
func TestRoundsFitTheLink(t *testing.T) {
	const limit = 2 * callTimeout // of a round
	for _, bytesPerSecond := range []int{100 << 10, 1 << 20, 3 << 20, 100 << 20} {
		size := roundBytes
		for range 10 {
			took := time.Duration(size) * time.Second / time.Duration(bytesPerSecond)
			size = nextSize(size, min(took, limit))
		}
		if want := min(bytesPerSecond*int(roundTime/time.Second), roundBytes); size < want*9/10 || size > want {
			t.Errorf("over %d bytes per second go rounds of %d", bytesPerSecond, size)
		}
	}
	size := roundBytes
	for range 10 {
		size = nextSize(size, limit)
	}
	if size != leastBytes {
		t.Errorf("rounds of %d bytes while nothing gets through", size)
	}
	for range 10 {
		size = nextSize(size, time.Millisecond)
	}
	if size != roundBytes || nextSize(size, 0) != size {
		t.Errorf("rounds of %d bytes when everything gets through", size)
	}
}

// A partition remembers the size for its next round.
func TestRoundAfterSlowOne(t *testing.T) {
	pos := &Position{}
	d := &proto.TableDuplication{ID: 3, Confirmed: []proto.Decree{5}}
	begin := func() *Round { return Begin(fakeLog{1}, d, &proto.AppInfo{}, 1, 100, []Part{part(pos, 9)}) }
	r := begin()
	if r.size != roundBytes {
		t.Errorf("the first round may have %d bytes", r.size)
	}
	r.took = 4 * roundTime
	r.End(200)
	if r = begin(); r.size != roundBytes/4 {
		t.Errorf("after a slow round one may have %d bytes", r.size)
	}
}
