package redisserver

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// A call's time limit restarts with the latest execution of any earlier call.
func TestEarlierCallsRestartTheTimeLimit(t *testing.T) {
	const inFlight = 40
	random := rand.New(rand.NewPCG(1, 2))
	var p progress
	var open []int32
	restarted := map[int32]int64{}
	seq := int32(math.MaxInt32 - 1000)
	for now := int64(1); now < 5000; now++ {
		for len(open) < inFlight {
			seq++
			open, restarted[seq] = append(open, seq), now-1
		}
		i := random.IntN(inFlight)
		p.recordExecution(open[i], open[0], now)
		open = slices.Delete(open, i, i+1)
		for _, later := range open[i:] {
			restarted[later] = now
		}
		for _, call := range open {
			if got := p.restartedAt(call); got != restarted[call] {
				t.Fatalf("at %d call %d was restarted at %d, want %d", now, call, got, restarted[call])
			}
		}
	}
	if cap(p.marks) > 4*inFlight {
		t.Errorf("room for %d marks with %d calls in flight", cap(p.marks), inFlight)
	}
}
