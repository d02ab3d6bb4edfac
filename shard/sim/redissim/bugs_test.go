//go:build pacbugs

package redissim

import (
	"testing"

	"pegasus/engine/watch"
	"pegasus/shard/redisserver"
)

// searchedSeeds bounds the search for one bug.
const searchedSeeds = 300

func TestPlantedBugs(t *testing.T) {
	checkers := map[redisserver.Bug]string{
		redisserver.WaitOutFailover: "abandoned", redisserver.DropInputAtHalfClose: "half-close", redisserver.EmptyWithoutRead: "linear",
		redisserver.TrustRoutes: "walk", redisserver.KeepCursor: "walk",
	}
	for _, bug := range redisserver.Bugs {
		find(t, redisserver.Plant, bug, checkers[bug])
	}
	find(t, watch.Plant, watch.CompareContents, "linear")
}

// find demands a seed that a checker fails with a bug, and that passes without it.
func find[B ~string](t *testing.T, plant func(B), bug B, checker string) {
	t.Run(string(bug), func(t *testing.T) {
		defer plant("")
		for seed := uint64(1); seed <= searchedSeeds; seed++ {
			plant(bug)
			if f := Run(seed, nil).Failure; f != nil && f.Checker == checker {
				plant("")
				run(t, seed)
				t.Logf("found by seed %d: %.100v", seed, f)
				return
			}
		}
		t.Errorf("the checker %q does not find it", checker)
	})
}
