package txnsim

import (
	"flag"
	"os"
	"runtime/debug"
	"strconv"
	"syscall"
	"testing"
	"time"

	"pegasus/netcore/testenv"
)

var seedFlag = flag.Uint64("seed", 0, "run this one seed")

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // the heap is small, so the collector would take half of the time
	m.Run()
}

// TestSeed traces one seed: go test ./shard/sim/txnsim -run 'TestSeed$' -seed=N -v
func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		t.Skip("no -seed given")
	}
	o := Draw(*seedFlag)
	o.Trace = os.Stdout
	Run(o)
	t.Logf("%+v", mustPass(t, *seedFlag))
}

// mustPass runs a seed, which must not fail.
func mustPass(t *testing.T, seed uint64) Result {
	t.Helper()
	r := Run(Draw(seed))
	if r.Failure != nil {
		t.Fatalf("%+v\n%v\nreplay: go test ./shard/sim/txnsim -run 'TestSeed$' -seed=%d -v", r.Options, r.Failure, seed)
	}
	return r
}

// runSeeds runs the seeds from first on while keepGoing returns true.
func runSeeds(t *testing.T, first uint64, keepGoing func(runs uint64) bool) (sum Counts) {
	var runs, events uint64
	defer func() { t.Logf("%d seeds from %d passed: %d events, %+v", runs, first, events, sum) }()
	for ; keepGoing(runs); runs++ {
		r := mustPass(t, first+runs)
		events += r.Events
		sum = Counts{
			sum.Requests + r.Requests, sum.Commits + r.Commits, sum.Failovers + r.Failovers,
			sum.Splits + r.Splits, sum.Restores + r.Restores, sum.RevivedTails + r.RevivedTails,
			sum.FurtherReads + r.FurtherReads, sum.FurtherLocks + r.FurtherLocks,
		}
	}
	return sum
}

func TestFixedSeeds(t *testing.T) {
	sum := runSeeds(t, 1, func(runs uint64) bool { return runs < testenv.Rounds[uint64](400) })
	if min(sum.Commits, sum.Splits, sum.Restores, sum.RevivedTails, sum.FurtherReads, sum.FurtherLocks) == 0 {
		t.Errorf("something never happened: %+v", sum)
	}
}

// A transaction on many partitions must finish although the partition count changes twice.
func TestWideTransactionFinishesDuringTwoSplits(t *testing.T) { mustPass(t, 7027299231281192) }

func TestSameSeedSameTrace(t *testing.T) {
	for seed := range uint64(16) {
		if first, again := mustPass(t, seed), mustPass(t, seed); first != again {
			t.Errorf("%+v, then %+v", first, again)
		}
	}
}

// TestFreshSeeds runs new seeds for SIM_SECONDS of processor time (see make sim).
func TestFreshSeeds(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("SIM_SECONDS"))
	if err != nil || seconds < 0 {
		t.Skip("fresh seeds: make sim runs them")
	}
	until := processorTime() + time.Duration(seconds)*time.Second
	runSeeds(t, freshSeed(), func(uint64) bool { return processorTime() < until })
}

func freshSeed() uint64 { return uint64(time.Now().UnixNano()) >> 16 << 8 }

func processorTime() time.Duration {
	var u syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
