//go:build pacbugs

package sim

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"pegasus/consensus"
	"pegasus/metasvc/core/control"
	"pegasus/netcore/health/integrity"
	"pegasus/netcore/plantedbug"
	"pegasus/shard/sim/walk"
)

var bugFlag = flag.String("bug", "", "plant only these bugs, by name, separated by commas")

// TestPlantedBugs proves that the simulator has eyes: each bug that package consensus can be built
// with must be found, by its recorded seed. Bugs are of the process, so they are planted one after
// the other. With -fresh new seeds are searched instead.
func TestPlantedBugs(t *testing.T) {
	seeds := loadSeeds(t)
	for b := consensus.NoBug + 1; b < consensus.NumBugs; b++ {
		if !chosen(b.String()) {
			continue
		}
		t.Run(b.String(), func(t *testing.T) {
			run := inSteps
			if b >= consensus.ReadAfterReadLease {
				run = withLocalReads(b, "read-lease")
			} else if b == consensus.CopyUnverified {
				run = inClusters(func(seed uint64) Options { return provoke(b, 2*seed) })
			} else if b >= consensus.StallKeepsLeases {
				run = inClusters(ending(failuresRow))
			} else if b >= consensus.TrustAcrossGap {
				run = inClusters(ending(intrusionsRow))
			} else if b >= consensus.MarkEarly {
				run = inClusters(func(seed uint64) Options { return provokeSplit(b, seed) })
			} else if b >= consensus.TrustWithoutBallot {
				run = func(seed uint64) error { return inSteps(seed | walk.Rollbacks | walk.Checksums) }
			} else if b >= consensus.ServeUncompared {
				run = func(seed uint64) error { return inSteps(seed | walk.Rollbacks) }
			}
			seeds.find(t, b.String(), planted(b, run), run)
		})
	}
	for _, b := range control.Bugs {
		if run := inClusters(inPairs); b == "skip-without-clock" && chosen(string(b)) {
			t.Run(string(b), func(t *testing.T) { seeds.find(t, string(b), planted(b, run), run) })
			continue
		}
		findInEndings(t, seeds, string(b), intrusionsRow, b)
	}
	for _, b := range control.VersionBugs {
		if run := inClusters(upgrading); chosen(string(b)) {
			t.Run(string(b), func(t *testing.T) { seeds.find(t, string(b), planted(b, run), run) })
		}
	}
	for _, name := range slices.Sorted(maps.Keys(integrityBugs)) {
		findInEndings(t, seeds, name, failuresRow, integrityBugs[name])
	}
	findInScenarios(t, seeds)
	findWithClocks(t, seeds)
	findWithIDs(t, seeds)
	findWithBackups(t, seeds)
	findWithLocalReads(t, seeds)
}

// inPairs draws the options of a run with intrusions and groups of two. Ballots are skipped when
// one of two members goes on alone.
func inPairs(seed uint64) Options {
	o := ending(intrusionsRow)(seed)
	o.Replicas, o.MinWrite, o.Partitions = 2, 1, 3
	return o
}

// integrityBugs are those of the repair and the comparison that do not depend on files or clocks.
var integrityBugs = map[string]integrity.Bug{
	"ignore-key": integrity.IgnoreKey, "ignore-value": integrity.IgnoreValue, "ignore-expiry": integrity.IgnoreExpiry,
	"trust-primary": integrity.TrustPrimary, "accept-tie": integrity.AcceptTie,
	"replace-last-copy": integrity.ReplaceLastCopy, "trust-unverified": integrity.TrustUnverified,
}

func findInEndings(t *testing.T, seeds recordedSeeds, name string, row uint64, b any) {
	if run := inClusters(ending(row)); chosen(name) {
		t.Run(name, func(t *testing.T) { seeds.find(t, name, planted(b, run), run) })
	}
}

// chosen reports whether the command line asks for a bug.
func chosen(name string) bool {
	return *bugFlag == "" || slices.Contains(strings.Split(*bugFlag, ","), name)
}

// A trial runs one seed and returns its failure, or nil.
type trial func(seed uint64) error

// inSteps is a trial in the small clusters of package walk.
func inSteps(seed uint64) error {
	if found, _ := walk.Session(seed, nil); found != nil {
		return found.Failure
	}
	return nil
}

// inClusters makes a trial in whole clusters.
func inClusters(options func(seed uint64) Options) trial {
	return func(seed uint64) error {
		o := options(seed)
		if f := Run(o, nil).Failure; f != nil && (o.Only == "" || o.Only == f.Kind) {
			return f
		}
		return nil
	}
}

// planted makes a trial run with a bug.
func planted(b any, run trial) trial {
	return func(seed uint64) error {
		plantedbug.Plant(b)
		defer plantedbug.Remove()
		return run(seed)
	}
}

// eyes names for each checker a bug that it must find with all other checkers blind. What nobody sees because another checker is
// faster might as well not be there. Breaks in the order of decrees and of ballots are fed to their checkers by hand, in check_test.go:
// the cores would panic before they made one.
var eyes = map[string]consensus.Bug{
	"acked":      consensus.SkipNack,
	"content":    consensus.SkipNack,
	"halves":     consensus.ServeBoth,
	"history":    consensus.CommitWithoutOne,
	"lease":      consensus.ServeAfterLease,
	"linear":     consensus.CommitWithoutOne,
	"live":       consensus.SkipNack,
	"prefix":     consensus.CommitWithoutOne,
	"stale-read": consensus.PongThoughAsked,
	"use":        consensus.ReplaceInUse,
}

// TestEveryChecker proves that each checker alone has eyes.
func TestEveryChecker(t *testing.T) {
	if *bugFlag != "" {
		t.Skip("-bug asks for one bug")
	}
	seeds := loadSeeds(t)
	for _, kind := range slices.Sorted(maps.Keys(eyes)) {
		b := eyes[kind]
		run := inClusters(func(seed uint64) Options {
			o := provoke(b, seed)
			if b >= consensus.MarkEarly {
				o = provokeSplit(b, seed)
			}
			o.Only = kind
			return o
		})
		t.Run(kind, func(t *testing.T) { seeds.find(t, "checker-"+kind, planted(b, run), run) })
	}
}

// provokeSplit draws the options of a seed for a bug of splits.
func provokeSplit(b consensus.Bug, seed uint64) Options {
	o := splitting(seed)
	if of := focus[b]; len(of) > 0 {
		o.On = [faultCount]bool{}
		for _, f := range of {
			o.On[f] = true
		}
		o.Gap, o.Think, o.Duplicate, o.Reorder = 3*second, 5*millisecond, 500, 500
	}
	return o
}

// focus names the faults that some bugs need together. Plain seeds find these too, only later.
var focus = map[consensus.Bug][]Fault{
	consensus.LeaseFromReceipt: {FaultOneWay},
	consensus.NoTermBump:       {FaultPause, FaultPartition, FaultOneWay},
	consensus.PongThoughAsked:  {FaultPause, FaultMetaSlow, FaultMetaSplit},
	consensus.ClearLate:        {FaultDuplicate, FaultReorder},
	consensus.GiveUpChild:      {FaultDelay},
	consensus.OldChild:         {FaultPause, FaultDelay},
	consensus.CopyUnverified:   {FaultCorrupt, FaultCrash},
	consensus.ForgetRecall:     {FaultDrop, FaultSlowDisk},
}

// provoke draws the options of a seed: every other one has nothing but the faults that the bug needs.
func provoke(b consensus.Bug, seed uint64) Options {
	o := Draw(seed)
	if of := focus[b]; len(of) > 0 && seed%2 == 0 {
		o.On = [faultCount]bool{}
		for _, f := range of {
			o.On[f] = true
		}
		o.Gap, o.Think, o.Storm = 300*millisecond, 5*millisecond, 45*second
	}
	return o
}
