//go:build pacbugs

package serversim

import (
	"flag"
	"regexp"
	"testing"

	"pegasus/consensus/txn"
	"pegasus/engine/watch"
	"pegasus/shard/redisserver"
)

var (
	freshFlag   = flag.Bool("fresh", false, "search for planted bugs with seeds that nobody has run before")
	replaysFlag = flag.Int("replays", 0, "run each seed that has found a bug so many times more, and count the failures")
)

// plantedBug is a bug with the hints that shorten the search for it.
type plantedBug struct {
	name         string
	plant, clear func()
	// seed has found it. The search goes on with the next seeds, because a seed may not fail twice.
	seed uint64
	// needs matches the settings of the seeds that are worth running.
	needs string
}

func bug[B ~string](plant func(B), b B, seed uint64, needs string) plantedBug {
	return plantedBug{string(b), func() { plant(b) }, func() { plant("") }, seed, needs}
}

const (
	spread      = `layouts \[spread spread`
	failovers   = `limits \[\].*` + spread + `.*faults \[kill\]; operations \[\]`
	contention  = `limits \[\].*layouts \[spread.*(Bank.*Subscriber|Subscriber.*Bank)`
	newLayouts  = `operations \[setLayout\]`
	maxSearched = 500 // runs
)

var plantedBugs = []plantedBug{
	bug(redisserver.Plant, redisserver.WaitOutFailover, 1, failovers),
	bug(redisserver.Plant, redisserver.DropInputAtHalfClose, 1, `limits \[\].*faults \[\]`),
	bug(redisserver.Plant, redisserver.EmptyWithoutRead, 1, `Queue.*operations \[deny\]`),
	bug(redisserver.Plant, redisserver.TrustRoutes, 1, `Walker.*operations \[split\]`),
	bug(redisserver.Plant, redisserver.KeepCursor, 1, `Walker.*faults \[\]; `+newLayouts),
	bug(redisserver.Plant, redisserver.CrossWithoutWaiting, 1, spread+`.*operations \[(deny|throttle)\]`),
	bug(redisserver.Plant, redisserver.SignalWithoutWaiting, 1, spread),
	bug(redisserver.Plant, redisserver.OvertakeCrossing, 1, spread),
	bug(redisserver.Plant, redisserver.SpreadAllAtOnce, 1, newLayouts),
	bug(redisserver.Plant, redisserver.ResendToSelectedTable, 1, `logins true.*`+spread),
	bug(redisserver.Plant, redisserver.SkipEndOfSplitCall, 1, `faults \[\]; `+newLayouts),
	bug(watch.Plant, watch.CompareContents, 1, ``),
	bug(txn.Plant, txn.IgnoreBrokenWatch, 1, spread),
	bug(txn.Plant, txn.KeepPausedEvaluation, 1, `MaxMemory.*`+spread),
	bug(txn.Plant, txn.ReadsIgnoreIntents, 1, spread),
	bug(txn.Plant, txn.WritesIgnoreLocks, 1, spread),
	bug(txn.Plant, txn.PublishNeedsIdle, 1, contention),
	bug(txn.Plant, txn.ReaperNeedsIdle, 1, contention),
	bug(txn.Plant, txn.OutliveClient, 1, failovers),
	bug(txn.Plant, txn.KeepResults, 1, spread),
	bug(txn.Plant, txn.CommitAfterExpiry, 1, spread+`.*Lease`),
	bug(txn.Plant, txn.ReadsIgnoreRenewals, 1, `Lease`),
	bug(txn.Plant, txn.IntentsNeedMembers, 1, `3 servers.*layouts \[spread.*Bank.*faults \[loseTwo\]; operations \[\]`),
}

// TestPlantedBugs demands for each bug a seed that fails with it, and passes without it.
func TestPlantedBugs(t *testing.T) {
	planted := map[string]bool{}
	for _, b := range plantedBugs {
		planted[b.name] = true
		t.Run(b.name, func(t *testing.T) {
			seed := b.search(t)
			if f := run(t, seed, false).Failure; f != nil {
				t.Errorf("seed %d also fails without the bug: %v", seed, f)
			}
		})
	}
	for _, b := range redisserver.Bugs {
		if !planted[string(b)] {
			t.Errorf("%s is not planted", b)
		}
	}
}

func (b *plantedBug) search(t *testing.T) uint64 {
	b.plant()
	defer b.clear()
	seed, needs := b.seed, regexp.MustCompile("(?s)"+b.needs)
	if *freshFlag {
		seed = freshSeed()
	}
	for runs := 1; runs <= maxSearched; seed++ {
		if !needs.MatchString(drawSettings(seed).String()) {
			continue
		}
		if f := run(t, seed, false).Failure; f != nil {
			t.Logf("run %d, seed %d, %d of %d replays: %.100v", runs, seed, countFailures(t, seed), *replaysFlag, f)
			return seed
		}
		runs++
	}
	t.Fatalf("%d runs do not find it", maxSearched)
	return 0
}

func countFailures(t *testing.T, seed uint64) (failures int) {
	for range *replaysFlag {
		if run(t, seed, false).Failure != nil {
			failures++
		}
	}
	return failures
}
