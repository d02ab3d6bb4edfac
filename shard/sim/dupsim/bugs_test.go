//go:build pacbugs

package dupsim

import (
	"flag"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/plantedbug"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/sim"
)

var (
	bugFlag   = flag.String("bug", "", "plant only these bugs, by name, separated by commas")
	freshFlag = flag.Bool("fresh", false, "search for planted bugs with seeds that nobody has run before")
)

// searchLimit bounds the processor time of the search for a bug.
const searchLimit = 120 * time.Second

// knownSeeds has a seed that finds each bug whose search is long. They only shorten this test.
var knownSeeds = map[duplicate.Bug]uint64{
	duplicate.GoOnFromCommitted: 3, duplicate.LogFromCopyEnd: 8, duplicate.ForgetWaiting: 26, duplicate.GiveUp: 8, duplicate.ClockStands: 5,
	duplicate.NewestOfBefore:  41,
	duplicate.IgnoreWatermark: 3, duplicate.ForgetReceipt: 7, duplicate.KeepStream: 198,
}

// checkerFor names for each bug the checker that must find it with all others turned off. Otherwise
// a faster checker could hide that it detects nothing.
var checkerFor = map[duplicate.Bug]string{
	duplicate.GoOnFromCommitted:    "acked",
	duplicate.ConfirmUnanswered:    "equal",
	duplicate.SkipGap:              "acked",
	duplicate.LogFromCopyEnd:       "winner",
	duplicate.ForgetWaiting:        "equal",
	duplicate.CopyWithoutDeletions: "winner",
	duplicate.CopyFromNow:          "acked",
	duplicate.GiveUp:               "live",
	duplicate.IgnoreWatermark:      "acked",
	duplicate.ForgetReceipt:        "acked",
	duplicate.KeepStream:           "acked",
	duplicate.PlainDeletes:         "equal",
	duplicate.ClockStands:          "equal",
	duplicate.LastComesWins:        "winner",
	duplicate.NewestOfBefore:       "acked",
	duplicate.LoserAtOnce:          "acked",
	duplicate.IgnoreConflicts:      "keys",
}

// TestPlantedBugs proves that the simulator detects faults: each bug that duplication can be built
// with must be found by a single checker, in a run that passes without the bug.
func TestPlantedBugs(t *testing.T) {
	defer plantedbug.Remove()
	for b := duplicate.NoBug + 1; b < duplicate.NumBugs; b++ {
		if *bugFlag != "" && !slices.Contains(strings.Split(*bugFlag, ","), b.String()) {
			continue
		}
		t.Run(b.String(), func(t *testing.T) {
			first := max(1, knownSeeds[b])
			if *freshFlag {
				first = uint64(time.Now().UnixNano()) >> 16 << 8
			}
			began := processorTime()
			plantedbug.Plant(b)
			sum := runSeeds(first, 1, func() bool { return processorTime()-began > searchLimit }, func(seed uint64) Options {
				o := optionsForBug(b, seed)
				o.OnlyChecker = checkerFor[b]
				return o
			})
			took := processorTime() - began
			plantedbug.Remove()
			if sum.failed == nil {
				t.Fatalf("%q does not find it in %d seeds from %d", checkerFor[b], sum.runs, first)
			}
			if r := Run(sum.failed.Options); r.Failure != nil {
				t.Errorf("seed %d fails without the bug too: %v", r.Options.Seed, r.Failure)
			}
			t.Logf("found by seed %d in %.1f s of processor time: %v", sum.failed.Options.Seed, took.Seconds(), sum.failed.Failure)
		})
	}
}

// Servers that follow their own clocks stall duplication, which the check of timestamps must find.
func TestPlantedBugsOfTheClock(t *testing.T) {
	defer plantedbug.Remove()
	plantedbug.Plant(clustertime.TrustLocalClock)
	began := processorTime()
	sum := runSeeds(1, 1, func() bool { return processorTime()-began > searchLimit }, func(seed uint64) Options {
		o := Draw(seed)
		o.limitFaultsTo()
		o.withClockSteps(true)
		o.OnlyChecker = "future"
		return o
	})
	plantedbug.Remove()
	if sum.failed == nil {
		t.Fatalf("it is not found in %d seeds", sum.runs)
	}
	if r := Run(sum.failed.Options); r.Failure != nil {
		t.Errorf("seed %d fails without the bug too: %v", r.Options.Seed, r.Failure)
	}
	t.Logf("found by seed %d: %v", sum.failed.Options.Seed, sum.failed.Failure)
}

// optionsForBug draws the options of a seed for a bug. Some bugs need a combination of options that
// Draw rarely produces.
func optionsForBug(b duplicate.Bug, seed uint64) Options {
	o := Draw(seed)
	o.withClockSteps(false) // some bugs need skew between the clusters
	for i := range o.Clusters {
		o.Clusters[i].Storm = 8 * second
	}
	o.RestoreAfter = 0 // everything is sent again after it, which repairs the effects of other bugs
	o.Redis = false
	switch b {
	case duplicate.IgnoreConflicts:
		o.withRedis()
	case duplicate.IgnoreWatermark, duplicate.ForgetReceipt, duplicate.KeepStream: // primaries change around a restore
		o.RestoreAfter, o.Clusters[1].Splits, o.RoundBytes, o.RetainedSegments = 5*second, 0, 1<<10, 40
		o.limitFaultsTo(sim.FaultHandOver)
	case duplicate.ConfirmUnanswered: // time has to run out, and the log to last
		o.MaxCutTime, o.FaultInterval, o.ThinkTime, o.RetainedSegments = 25*second, second, 30*millisecond, 40
		o.limitFaultsTo()
	case duplicate.ClockStands:
		o.MaxSkew = 1500 * millisecond
	case duplicate.ForgetWaiting: // one of two clusters is away while primaries change
		for len(o.Clusters) < 3 {
			o.Clusters = append(o.Clusters, o.Clusters[0])
		}
		o.MaxCutTime, o.FaultInterval, o.RetainedSegments = 25*second, 3*second, 20
		o.limitFaultsTo(sim.FaultHandOver, sim.FaultCrash)
	case duplicate.LoserAtOnce: // the winning write is lost
		// The sender must confirm a round that has only losers, so writes are rare and the skew is large.
		o.Clusters, o.HashKeys, o.ThinkTime, o.MaxSkew, o.MaxValueBytes = o.Clusters[:2], 1, 300*millisecond, second, 20
		o.LinkLatency, o.LossRate, o.FaultInterval, o.RetainedSegments, o.RoundBytes, o.RequestBytes = millisecond, 0, 1000*second, 400, 16<<10, 1000
		o.Unguarded = true // a watermark always wins, so its request waits for the commit anyway
		o.limitFaultsTo(sim.FaultPartition)
		for i := range o.Clusters {
			c := &o.Clusters[i]
			c.Gap, c.Storm, c.Partitions, c.Splits, c.Replicas, c.MinWrite = 2*second, 100*second, 1, 0, 3, 0
		}
	}
	return o
}

// limitFaultsTo turns off all other faults within the clusters, and makes the storms long.
func (o *Options) limitFaultsTo(faults ...sim.Fault) {
	for i := range o.Clusters {
		c := &o.Clusters[i]
		clear(c.On[:])
		for _, f := range faults {
			c.On[f] = true
		}
		c.Storm, c.Gap = 20*second, 300*millisecond
	}
}

// processorTime returns the CPU time that this process has used.
func processorTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
