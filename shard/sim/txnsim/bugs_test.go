//go:build pacbugs

package txnsim

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/plantedbug"
)

var (
	bugFlag   = flag.String("bug", "", "plant only these bugs, by name, separated by commas")
	freshFlag = flag.Bool("fresh", false, "search for planted bugs with seeds that nobody has run before")
)

// searchLimit bounds the processor time of the search for a bug.
const searchLimit = 120 * time.Second

// knownSeeds has for each bug the checker that must find it with all others turned off, and a seed
// at which it does. The search begins there.
var knownSeeds = map[txn.Bug]struct {
	checker string
	seed    uint64
}{
	txn.ServeBeforeLoad:         {"serial", 3672},
	txn.StaleDirectory:          {"once", 514},
	txn.ReadsIgnoreIntents:      {"serial", 31},
	txn.WritesIgnoreLocks:       {"once", 1},
	txn.UnknownKeysIgnoreLocks:  {"once", 5},
	txn.OvertakeWaitingWrites:   {"order", 5},
	txn.WaitOutOfOrder:          {"live", 24},
	txn.OvertakeInOneOfSeveral:  {"live", 40},
	txn.LockWithoutLease:        {"live", 15401},
	txn.ProbeFindsIntent:        {"live", 97},
	txn.LockAnyCount:            {"serial", 8},
	txn.IgnoreToken:             {"serial", 11333},
	txn.SkipConfirmation:        {"bank", 1909},
	txn.ConfirmWithoutLease:     {"serial", 526},
	txn.ReadLocksInMemory:       {"serial", 768},
	txn.IntentsExpire:           {"once", 49},
	txn.KeepOrphanedLocks:       {"live", 4},
	txn.KeepLateGrants:          {"live", 281},
	txn.OutliveClient:           {"abandoned", 2},
	txn.CommitAfterExpiry:       {"serial", 31},
	txn.UnguardedHome:           {"serial", 630},
	txn.KeepReservations:        {"live", 4},
	txn.LateReadsIgnoreExpiry:   {"serial", 364},
	txn.WaitForFurtherLocks:     {"live", 39},
	txn.IgnoreFurtherConflict:   {"serial", 40},
	txn.FurtherLocksInMemory:    {"serial", 3040},
	txn.LockAfterExpiry:         {"serial", 2752},
	txn.WritesIgnoreWholeLock:   {"once", 134},
	txn.ReadsIgnoreWholeLock:    {"serial", 101},
	txn.ForgetWholeLock:         {"serial", 9064},
	txn.AbortRunning:            {"once", 6},
	txn.AbortAfterDecision:      {"once", 49},
	txn.AbortWithoutFence:       {"once", 1091},
	txn.AcknowledgeWithoutFence: {"once", 3110},
	txn.UnknownIsRejected:       {"once", 36},
	txn.ForgetEarly:             {"bank", 6},
	txn.ForgetOtherHalf:         {"once", 930},
	txn.IgnoreTimestamps:        {"restore", 7},
	txn.IgnoreSkewedTimestamps:  {"restore", 17061},
}

// TestPlantedBugs proves that the simulator detects faults: each bug must be found by a single
// checker, in a run that passes without the bug.
func TestPlantedBugs(t *testing.T) {
	for _, b := range txn.Bugs {
		if *bugFlag != "" && !slices.Contains(strings.Split(*bugFlag, ","), string(b)) {
			continue
		}
		t.Run(string(b), func(t *testing.T) {
			first, began := knownSeeds[b].seed, processorTime()
			if *freshFlag {
				first = freshSeed()
			}
			plantedbug.Plant(b)
			defer plantedbug.Remove()
			for seed := first; processorTime()-began < searchLimit; seed++ {
				o := Draw(seed)
				o.OnlyChecker = knownSeeds[b].checker
				if v := Run(o).Failure; v != nil && v.Checker == o.OnlyChecker {
					t.Logf("found by seed %d after %d others: %v", seed, seed-first, v)
					plantedbug.Remove()
					mustPass(t, seed)
					return
				}
			}
			t.Errorf("%q does not find it from seed %d on", knownSeeds[b].checker, first)
		})
	}
}
