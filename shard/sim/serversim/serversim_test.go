package serversim

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime/pprof"
	"strconv"
	"syscall"
	"testing"
	"time"

	"pegasus/netcore/testenv"
)

var (
	seedFlag = flag.Uint64("seed", 0, "the seed that TestSeed runs, and the first one of TestFreshSeeds")
	runsFlag = flag.Int("runs", 20, "how often TestSeed runs its seed, unless it fails")

	onlyPrimariesFlag = flag.Bool("only-primaries", false, "TestSeed runs its seed without local reads")
)

// run labels the goroutines with the seed, so that a panic or a hang shows it.
func run(t *testing.T, seed uint64, o Options) (r Result) {
	pprof.Do(context.Background(), pprof.Labels("seed", fmt.Sprint(seed)), func(context.Context) { r = Run(t, seed, o) })
	return r
}

func TestMain(m *testing.M) {
	os.Setenv("GODEBUG", "tracebacklabels=1,"+os.Getenv("GODEBUG"))
	m.Run()
}

// campaign sums up runs that must pass.
type campaign struct {
	options   Options
	seeds     int
	simulated time.Duration
	counts    map[string]int
}

func (c *campaign) run(t *testing.T, seed uint64) {
	t.Helper()
	r := run(t, seed, c.options)
	if r.Failure != nil {
		t.Errorf("%s\nseed %d: %v\nreplay: go test ./shard/sim/serversim -run 'TestSeed$' -seed %[2]d", r.Report, seed, r.Failure)
	}
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	for name, n := range r.Counts {
		c.counts[name] += n
	}
	c.seeds, c.simulated = c.seeds+1, c.simulated+r.Simulated
}

// The seed pipelines a script with undeclared keys and a GET of one, while their table changes
// from the layout none to spread.
func TestNoCommandOvertakesAScriptAtALayoutChange(t *testing.T) {
	c := campaign{options: Options{OnlyPrimaries: true}}
	c.run(t, 5465)
}

func TestFixedSeeds(t *testing.T) {
	var c campaign
	for seed := range testenv.Rounds[uint64](30) {
		c.run(t, 1+seed)
	}
	t.Log(c.counts)
	if testing.Short() {
		return // only all seeds together have every workload
	}
	for _, name := range []string{
		"broken watches", "intact watches", "collections", "empty pops", "popped jobs", "executed writes without a reply", "flushes", "scans",
		"half-closes", "timeouts", "vanished clients", "invalidations", "messages", "pmessages", "reads of ended leases", "transfers",
		"amplifying transactions", "hoards", "deletes on full disks", "scripts with undeclared keys", "atomic walks",
		"switches of local reads", "calm reads at secondaries: write", "calm reads at secondaries: expiry",
	} {
		if c.counts[name] == 0 {
			t.Errorf("the runs have no %s", name)
		}
	}
	if answered, all := c.counts["calm reads at secondaries: answered"], c.counts["calm reads at secondaries"]; 3*answered < all {
		t.Errorf("secondaries answer %d of %d reads", answered, all)
	}
}

func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		t.Skip("it runs the seed of the flag -seed")
	}
	for i := 1; i <= *runsFlag; i++ {
		r := run(t, *seedFlag, Options{Report: true, OnlyPrimaries: *onlyPrimariesFlag})
		if r.Failure != nil {
			t.Fatalf("%s\nrun %d: %v", r.Report, i, r.Failure)
		}
		if i == *runsFlag {
			t.Logf("%s\n%v", r.Report, r.Counts)
		}
	}
}

// TestFreshSeeds runs new seeds for SIM_SECONDS of processor time. With SIM_LOCAL_READS=1, it skips
// those in which only primaries answer reads.
func TestFreshSeeds(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("SIM_SECONDS"))
	if err != nil {
		t.Skip("fresh seeds: make sim runs them")
	}
	var c campaign
	first, began := freshSeed(), processorTime(t)
	for seed := first; processorTime(t)-began < time.Duration(seconds)*time.Second; seed++ {
		if os.Getenv("SIM_LOCAL_READS") != "1" || drawSettings(seed, c.options).local != nil {
			c.run(t, seed)
		}
	}
	cpu := (processorTime(t) - began).Seconds()
	t.Logf("%d seeds from %d in %.0f CPU seconds: %.0f simulated seconds and %.0f operations per CPU second\n%v",
		c.seeds, first, cpu, c.simulated.Seconds()/cpu, float64(c.counts["operations"])/cpu, c.counts)
}

func freshSeed() uint64 {
	if *seedFlag != 0 {
		return *seedFlag
	}
	return uint64(time.Now().UnixNano()) >> 16 << 8
}

func processorTime(t *testing.T) time.Duration {
	var u syscall.Rusage
	testenv.Must(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
