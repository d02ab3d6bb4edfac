package sim

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"pegasus/netcore/testenv"
	"pegasus/shard/sim/walk"
)

// fixedSeeds run every time: numbers under which the search for a bug, planted or real, has ended, when the options drawn for
// them were others. They are a sample like any other, but the same one everywhere.
var fixedSeeds = []uint64{1, 2, 7, 14, 17, 18, 20, 28, 66, 76, 126, 576, 1291, 1314, 1329, 1508}

func TestFixedSeeds(t *testing.T) {
	for _, seed := range fixedSeeds {
		report(t, Run(Draw(seed), nil))
	}
	for _, seed := range failedFresh {
		report(t, Run(wholly(seed), nil))
	}
}

// totals adds up what a campaign did.
type totals struct {
	runs, mutations, answered int
	undecided                 int
	virtual                   int64
	events                    uint64
	failed                    *Result // the first, if any
}

// runPatience is how long one run may take in wall time; the usual is a tenth of a second.
const runPatience = time.Minute

// campaign runs seeds from first on, on all processors, for a time or until one fails.
func campaign(first uint64, spend time.Duration, options func(seed uint64) Options) totals {
	var mu sync.Mutex
	var sum totals
	next, until := first, time.Now().Add(spend)
	take := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		next++
		return next - 1, sum.failed == nil && time.Now().Before(until)
	}
	running := map[uint64]bool{}
	// A run that does not end is a failure too, and only its seed can tell why.
	watch := time.AfterFunc(spend+runPatience, func() {
		mu.Lock()
		panic(fmt.Sprintf("seeds that do not end: %v", slices.Collect(maps.Keys(running))))
	})
	defer watch.Stop()
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed, ok := take(); ok; seed, ok = take() {
				mu.Lock()
				running[seed] = true
				mu.Unlock()
				r := Run(options(seed), nil)
				mu.Lock()
				delete(running, seed)
				sum.undecided += r.Undecided
				sum.runs++
				sum.virtual += r.Virtual
				sum.events += r.Events
				sum.mutations += r.Mutations
				sum.answered += r.Answered
				if r.Failure != nil && sum.failed == nil && (r.Options.Only == "" || r.Options.Only == r.Failure.Kind) {
					sum.failed = &r
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return sum
}

// wholeShare is what part of the time for fresh seeds whole clusters get. Small ones that are led
// step by step find nearly every bug that can be planted into the protocol within a second of
// processor time, whole ones few of them in ten. They are there for what only they have: splits,
// operators, several partitions in a log, and disks that are lost.
const wholeShare = 6

// wholly draws the options of a fresh seed. Every other one splits the table.
func wholly(seed uint64) Options {
	if seed%2 == 0 {
		return splitting(seed)
	}
	return Draw(seed)
}

// TestFreshSeeds runs seeds that nobody has run before, for a bounded time (SIM_SECONDS of wall
// time, see make sim), in small clusters and in whole ones. Runs with reads at secondaries get half
// of it, or all with -local-reads. What a failure does not need is left out.
func TestFreshSeeds(t *testing.T) {
	first := *fromFlag
	if first == 0 {
		first = uint64(time.Now().UnixNano()) >> 16 << 8
	}
	spend := seconds(t)
	if !*localReadsFlag {
		spend /= 2
	}
	freshClusters(t, "storms with reads at secondaries", first, spend, DrawLocalReads)
	if *localReadsFlag {
		return
	}
	whole := spend / wholeShare
	freshSteps(t, first, whole/2)
	freshSteps(t, first|walk.Rollbacks, whole/2)
	freshSteps(t, first|walk.Checksums, spend-11*whole/2)
	freshSteps(t, first|walk.Checksums|walk.Rollbacks, whole)
	freshSteps(t, first|walk.Checksums|walk.RealLogs, whole)
	freshClusters(t, "whole clusters", first, whole/2, wholly)
	freshClusters(t, "storms with partial faults", first, 3*whole/8, DrawPartial)
	freshClusters(t, "scenarios", first, 3*whole/8, anyScenario)
	freshClusters(t, "storms with backups", first, whole/4, DrawBackups)
	freshClusters(t, "storms with clock steps", first, 3*whole/8, DrawClocks)
	freshClusters(t, "clock scenarios", first, whole/8, anyClockScenario)
	freshClusters(t, "storms with write IDs", first, 3*whole/8, DrawOnce)
	freshClusters(t, "clean fail-overs", first, whole/8, DrawFailOvers)
}

func freshClusters(t *testing.T, name string, first uint64, spend time.Duration, options func(seed uint64) Options) {
	began := processorTime()
	sum := campaign(first, spend, options)
	t.Log(tally(name, sum.runs, "seeds", processorTime()-began, sum.failed != nil))
	t.Logf("from seed %d: %.1f simulated hours, %d events, %d mutations, %d operations, %d keys undecided",
		first, float64(sum.virtual)/float64(3600*second), sum.events, sum.mutations, sum.answered, sum.undecided)
	if sum.failed != nil {
		t.Logf("%v: %v", sum.failed.Options, sum.failed.Failure)
		report(t, Shrink(*sum.failed, 30*time.Second))
	}
}

// TestEachFaultAlone sees to it that every kind of fault is met where nothing else hides what it does.
func TestEachFaultAlone(t *testing.T) {
	for f := Fault(0); f < faultCount; f++ {
		o := Draw(7000 + uint64(f))
		if f > FaultClockStep {
			o = DrawLocalReads(o.Seed)
		} else if f == FaultClockStep {
			o = DrawClocks(o.Seed)
		} else if f >= firstPartialFault {
			o = DrawPartial(o.Seed)
		}
		o.On = [faultCount]bool{}
		o.On[f], o.Storm = true, testenv.Rounds(o.Storm)
		report(t, Run(o, nil))
	}
}

// TestMediaLostDuringChange takes disks away while members come and go.
func TestMediaLostDuringChange(t *testing.T) {
	lost := 0
	for seed := uint64(8000); seed < 8000+testenv.Rounds[uint64](12); seed++ {
		o := Draw(seed)
		o.On = [faultCount]bool{}
		for _, f := range []Fault{FaultWipe, FaultRot, FaultCrash, FaultPartition, FaultMetaSlow, FaultHandOver} {
			o.On[f] = true
		}
		o.Nodes, o.Replicas, o.Gap = max(o.Nodes, 4), max(o.Replicas, 3), 400*millisecond
		r := Run(o, nil)
		report(t, r)
		lost += r.LostInChange
	}
	if lost < testenv.Rounds(10) {
		t.Errorf("only %d replicas were lost while their members changed", lost)
	}
}

// TestJobsUnderFaults empties nodes and evens out replicas while metas and servers come and go.
func TestJobsUnderFaults(t *testing.T) {
	done, ended := 0, 0
	for seed := uint64(8500); seed < 8500+testenv.Rounds[uint64](16); seed++ {
		o := Draw(seed)
		o.On = [faultCount]bool{}
		for _, f := range []Fault{FaultDrain, FaultBalance, FaultCrash, FaultMetaLeader, FaultMetaCrash, FaultMetaSlow, FaultDuplicate, FaultPartition} {
			o.On[f] = true
		}
		o.Nodes, o.Metas, o.Gap = max(o.Nodes, 4), 3, 600*millisecond
		r := Run(o, nil)
		report(t, r)
		done, ended = done+r.JobsDone, ended+r.JobsEnded
	}
	if t.Logf("%d jobs were finished, %d ended", done, ended); done < testenv.Rounds(30) || ended < done+testenv.Rounds(10) {
		t.Errorf("%d jobs were finished, %d ended: too few of either", done, ended)
	}
}

// TestCrashAtEveryStep lets a process die at its first, second, third ... boundary between two effects, primary and secondary in
// turn, with power or without.
func TestCrashAtEveryStep(t *testing.T) {
	boundaries := 150
	if testing.Short() {
		boundaries = 16
	}
	for step := 1; step <= boundaries && !t.Failed(); step++ {
		o := Draw(9000 + uint64(step%8))
		o.On = [faultCount]bool{}
		o.Nodes, o.Replicas, o.MinWrite, o.Partitions, o.Splits, o.Metas, o.Think, o.Storm = 3, 3, 0, 1, 0, 1, 2*millisecond, 3*second
		o.CrashStep = step
		report(t, Run(o, nil))
	}
}

// TestSameSeedSameTrace is what everything else rests on: nothing of a run depends on anything but its seed.
func TestSameSeedSameTrace(t *testing.T) {
	for seed := uint64(100); seed < 100+testenv.Rounds[uint64](10); seed++ {
		first := Run(Draw(seed), nil)
		for range 2 {
			if again := Run(Draw(seed), nil); again.Hash != first.Hash || again.Events != first.Events {
				t.Errorf("seed %d: %d events with hash %x, then %d with %x", seed, first.Events, first.Hash, again.Events, again.Hash)
			}
		}
	}
	if a, b := Run(Draw(100), nil), Run(Draw(101), nil); a.Hash == b.Hash {
		t.Errorf("seeds 100 and 101 have the same hash %x", a.Hash)
	}
}
