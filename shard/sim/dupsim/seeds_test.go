package dupsim

import (
	"errors"
	"flag"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"pegasus/netcore/testenv"
)

// totals adds up the results of runSeeds.
type totals struct {
	runs, acked, merged, copyRounds int
	noVerdict                       int
	elapsed                         int64
	failed                          *Result // of the lowest seed, if any
}

// runSeeds runs seeds from first on in parallel, until one fails or stop returns true.
func runSeeds(first uint64, parallel int, stop func() bool, options func(seed uint64) Options) totals {
	var mu sync.Mutex
	var sum totals
	var wg sync.WaitGroup
	next := first
	for range parallel {
		wg.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for sum.failed == nil && !stop() {
				seed := next
				next++
				mu.Unlock()
				r := Run(options(seed))
				mu.Lock()
				sum.runs, sum.elapsed = sum.runs+1, sum.elapsed+r.Elapsed
				sum.acked, sum.merged, sum.copyRounds = sum.acked+r.Acked, sum.merged+r.Merged, sum.copyRounds+r.CopyRounds
				if r.NoVerdict {
					sum.noVerdict++
				}
				var v *Violation
				seen := r.Options.OnlyChecker == "" || errors.As(r.Failure, &v) && v.Checker == r.Options.OnlyChecker
				if r.Failure != nil && seen && (sum.failed == nil || seed < sum.failed.Options.Seed) {
					sum.failed = &r
				}
			}
		})
	}
	wg.Wait()
	return sum
}

// fixedSeeds run every time. Some of them have found bugs in the servers. Seed 7 has clock steps.
var fixedSeeds = []uint64{
	2, 7, 46, 53, 56,
	7027638932255943, // a replica returns with its disk after its damaged log was salvaged
	wrongMajoritySeed,
}

// wrongMajoritySeed has three wrong clocks among seven hosts, of which one joins the cluster late.
const wrongMajoritySeed = 7027638470682235

func TestFixedSeeds(t *testing.T) {
	copies := 0
	for _, seed := range fixedSeeds {
		r := Run(Draw(seed))
		reportFailure(t, r)
		if r.NoVerdict != (seed == wrongMajoritySeed) {
			t.Errorf("seed %d: ended without a verdict: %v", seed, r.NoVerdict)
		}
		copies += r.CopyRounds
	}
	if copies == 0 {
		t.Error("the log was never too short")
	}
}

var redisSeeds = flag.Uint64("redis-seeds", 3, "seeds of TestRedisKeys")

func TestRedisKeysConvergeBesideReapers(t *testing.T) {
	reaped, kept := 0, 0
	seeds := []uint64{
		239,              // a copy of recent changes must include the weak tombstone of a string
		7026540801858579, // a step of the reaper is a large record of the log
	}
	for i := range testenv.Rounds(*redisSeeds) {
		seeds = append(seeds, 5*i+4)
	}
	for _, seed := range seeds {
		r := Run(Draw(seed))
		reportFailure(t, r)
		reaped, kept = reaped+r.ReaperSteps, kept+r.PersistedStreams
	}
	if reaped == 0 || kept == 0 {
		t.Errorf("%d steps of reapers, %d streams saved from them", reaped, kept)
	}
}

// TestSameSeedSameTrace checks that a run depends on nothing but its seed.
func TestSameSeedSameTrace(t *testing.T) {
	const seed = 3
	first := Run(Draw(seed))
	if again := Run(Draw(seed)); again.Hash != first.Hash || again.Events != first.Events {
		t.Errorf("%d events with hash %x, then %d with %x", first.Events, first.Hash, again.Events, again.Hash)
	}
	if other := Run(Draw(seed + 1)); other.Hash == first.Hash {
		t.Errorf("another seed has the same hash %x", other.Hash)
	}
}

// TestFreshSeeds runs new seeds for SIM_SECONDS of wall time (see make sim).
func TestFreshSeeds(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("SIM_SECONDS"))
	if err != nil || seconds < 0 {
		t.Skip("fresh seeds: make sim runs them")
	}
	first, until := uint64(time.Now().UnixNano())>>16<<8, time.Now().Add(time.Duration(seconds)*time.Second)
	sum := runSeeds(first, runtime.GOMAXPROCS(0), func() bool { return time.Now().After(until) }, Draw)
	t.Logf("%d seeds from %d, %d without a verdict: %.1f simulated hours, %d writes acknowledged, %d requests merged, %d rounds with records of stores",
		sum.runs, first, sum.noVerdict, float64(sum.elapsed)/float64(3600*second), sum.acked, sum.merged, sum.copyRounds)
	if sum.failed != nil {
		reportFailure(t, *sum.failed)
	}
}
