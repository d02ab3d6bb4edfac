//go:build pacbugs

package serversim

import (
	"flag"
	"regexp"
	"testing"

	"pegasus/consensus/localread"
	"pegasus/consensus/txn"
	"pegasus/engine/watch"
	"pegasus/netcore/plantedbug"
	"pegasus/shard/internal/redis/order"
	"pegasus/shard/redisserver"
)

var (
	freshFlag   = flag.Bool("fresh", false, "search for planted bugs with seeds that nobody has run before")
	replaysFlag = flag.Int("replays", 0, "search for seeds to record: those that fail in a third of so many further runs")
)

// plantedBug is a bug with the hints that shorten the search for it.
type plantedBug struct {
	name string
	bug  any
	// seed finds it in at least every third run. If it does not, the search goes on with the next seeds.
	seed uint64
	// needs matches the settings of the seeds that are worth running.
	needs   string
	options Options
}

func bug[B ~string](b B, seed uint64, needs string) plantedBug {
	return plantedBug{string(b), b, seed, needs, Options{OnlyPrimaries: true}}
}

// localBug is a bug of local reads. The seeds of the others run without them.
func localBug(b localread.Bug, seed uint64, needs string) plantedBug {
	return plantedBug{string(b), b, seed, needs + `.*local reads \{`, Options{}}
}

const (
	spread      = `layouts \[spread spread`
	failovers   = `limits \[\].*` + spread + `.*faults \[kill\]; operations \[\]`
	contention  = `limits \[\].*layouts \[spread.*(Bank.*Subscriber|Subscriber.*Bank)`
	newLayouts  = `operations \[setLayout\]`
	maxSearched = 500 // seeds
	maxRepeats  = 20  // of a recorded seed
)

var plantedBugs = []plantedBug{
	bug(redisserver.WaitOutFailover, 3171, failovers),
	bug(redisserver.DropInputAtHalfClose, 3, `limits \[\].*faults \[\]`),
	bug(redisserver.EmptyWithoutRead, 3026, `Queue.*operations \[deny\]`),
	bug(redisserver.TrustRoutes, 258, `Walker.*operations \[split\]`),
	bug(redisserver.KeepCursor, 2375, `Walker.*faults \[\]; `+newLayouts),
	bug(order.CrossWithoutWaiting, 249, spread+`.*operations \[(deny|throttle)\]`),
	bug(order.SignalWithoutWaiting, 4, spread),
	bug(order.OvertakeCrossing, 4, spread),
	bug(order.OvertakeScript, 4, spread),
	bug(order.ScriptWithoutWaiting, 4, spread),
	bug(redisserver.SpreadAllAtOnce, 482, newLayouts),
	bug(redisserver.ResendToSelectedTable, 20, `logins true.*`+spread),
	bug(watch.CompareContents, 5, ``),
	bug(txn.IgnoreBrokenWatch, 5, spread),
	bug(txn.KeepPausedEvaluation, 1601, `MaxMemory.*`+spread),
	bug(txn.ReadsIgnoreIntents, 4, spread),
	bug(txn.WritesIgnoreLocks, 4, spread),
	bug(txn.PublishNeedsIdle, 14, contention),
	bug(txn.ReaperNeedsIdle, 14, contention),
	bug(txn.OutliveClient, 56538, failovers),
	bug(txn.KeepResults, 4, spread),
	bug(txn.CommitAfterExpiry, 41, spread+`.*Lease`),
	bug(txn.ReadsIgnoreRenewals, 8, `Lease`),
	bug(txn.IntentsNeedMembers, 263, `3 servers.*layouts \[spread.*Bank.*faults \[loseTwo\]; operations \[\]`),
	localBug(localread.IgnoreWindow, 3, `faults \[\]`),
	localBug(localread.IgnoreWindowIntents, 67, spread+`.*faults \[\]`),
	localBug(localread.IgnoreHorizon, 25, `Lease.*faults \[\]`),
}

// TestPlantedBugs demands for each bug a seed that fails with it. A seed that is not recorded must
// also pass without it.
func TestPlantedBugs(t *testing.T) {
	planted := map[string]bool{}
	for _, b := range plantedBugs {
		planted[b.name] = true
		t.Run(b.name, func(t *testing.T) {
			if !*freshFlag && *replaysFlag == 0 && b.replay(t) {
				return
			}
			seed := b.search(t)
			if f := run(t, seed, b.options).Failure; f != nil {
				t.Errorf("seed %d also fails without the bug: %v", seed, f)
			}
		})
	}
	expectPlanted(t, planted, redisserver.Bugs)
	expectPlanted(t, planted, order.Bugs)
}

func TestPlantedBugsLoseLocalReadRaces(t *testing.T) {
	for _, race := range localReadRaces {
		t.Run(string(race.bug), func(t *testing.T) {
			plantedbug.Plant(race.bug)
			defer plantedbug.Remove()
			inGroup(t, race.options, race.spec, func(g *group) {
				if race.run(g) == nil {
					g.t.Error("the scenario does not find it")
				}
			})
		})
	}
}

func expectPlanted[B ~string](t *testing.T, planted map[string]bool, bugs []B) {
	for _, b := range bugs {
		if !planted[string(b)] {
			t.Errorf("%s is not planted", b)
		}
	}
}

func (b *plantedBug) replay(t *testing.T) (found bool) {
	plantedbug.Plant(b.bug)
	defer plantedbug.Remove()
	for runs := 1; runs <= maxRepeats; runs++ {
		if f := run(t, b.seed, b.options).Failure; f != nil {
			t.Logf("run %d of the recorded seed: %.100v", runs, f)
			return true
		}
	}
	return false
}

func (b *plantedBug) search(t *testing.T) uint64 {
	plantedbug.Plant(b.bug)
	defer plantedbug.Remove()
	seed, needs := b.seed, regexp.MustCompile("(?s)"+b.needs)
	if *freshFlag {
		seed = freshSeed()
	}
	for searched := 0; searched < maxSearched; seed++ {
		if !needs.MatchString(drawSettings(seed, b.options).String()) {
			continue
		}
		searched++
		if f := run(t, seed, b.options).Failure; f != nil {
			again := b.countFailures(t, seed)
			t.Logf("seed %d, number %d of the search, fails in %d of %d replays: %.100v", seed, searched, again, *replaysFlag, f)
			if 3*again >= *replaysFlag {
				return seed
			}
		}
	}
	t.Fatalf("%d seeds do not find it", maxSearched)
	return 0
}

func (b *plantedBug) countFailures(t *testing.T, seed uint64) (failures int) {
	for range *replaysFlag {
		if run(t, seed, b.options).Failure != nil {
			failures++
		}
	}
	return failures
}
