//go:build pacbugs

package redissim

import (
	"testing"

	"pegasus/consensus/txn"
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
	inSpread := map[redisserver.Bug]string{
		redisserver.CrossWithoutWaiting: "order", redisserver.SignalWithoutWaiting: "order",
		redisserver.OvertakeCrossing: "order", redisserver.SpreadAllAtOnce: "order",
	}
	for _, bug := range redisserver.Bugs {
		if checker, ok := inSpread[bug]; ok {
			find(t, RunSpread, redisserver.Plant, bug, checker)
		} else {
			find(t, Run, redisserver.Plant, bug, checkers[bug])
		}
	}
	find(t, Run, watch.Plant, watch.CompareContents, "linear")
	find(t, RunSpread, txn.Plant, txn.IgnoreBrokenWatch, "watch")
	find(t, RunSpread, txn.Plant, txn.KeepPausedEvaluation, "rest")
	find(t, RunSpread, txn.Plant, txn.ReadsIgnoreIntents, "linear")
	find(t, RunSpread, txn.Plant, txn.WritesIgnoreLocks, "linear")
}

// scenario is Run or RunSpread.
type scenario func(seed uint64, trace func(format string, args ...any)) Result

// find demands a seed that a checker fails with a bug, and that passes without it.
func find[B ~string](t *testing.T, run scenario, plant func(B), bug B, checker string) {
	t.Run(string(bug), func(t *testing.T) {
		defer plant("")
		for seed := uint64(1); seed <= searchedSeeds; seed++ {
			plant(bug)
			if f := run(seed, nil).Failure; f != nil && f.Checker == checker {
				plant("")
				if f := run(seed, nil).Failure; f != nil {
					t.Fatalf("seed %d also fails without the bug: %v", seed, f)
				}
				t.Logf("found by seed %d: %.100v", seed, f)
				return
			}
		}
		t.Errorf("the checker %q does not find it", checker)
	})
}
