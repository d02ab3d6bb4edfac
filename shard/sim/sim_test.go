package sim

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

var (
	seedFlag          = flag.Uint64("seed", 0, "run this one seed with its whole trace in words")
	onlyFlag          = flag.String("only", "", "with -seed: only these faults, by name, separated by commas")
	splitsFlag        = flag.Bool("splits", false, "with -seed: the table is split, as TestSplitsUnderFaults has it")
	partialFlag       = flag.Bool("partial", false, "with -seed: the storm has partial faults too")
	clocksFlag        = flag.Bool("clocks", false, "with -seed: the storm has clock steps too")
	onceFlag          = flag.Bool("once", false, "with -seed: the storm strikes writes with IDs")
	backupsFlag       = flag.Bool("backups", false, "with -seed: an operator makes backups during the storm")
	localReadsFlag    = flag.Bool("local-reads", false, "with -seed or fresh seeds: only runs with reads at secondaries")
	failOversFlag     = flag.Bool("fail-overs", false, "with -seed: clean fail-overs strike writes with IDs")
	scenarioFlag      = flag.String("scenario", "", "with -seed: run this scenario in place of a storm")
	scenarioSeedsFlag = flag.Uint64("scenario-seeds", 1, "how many seeds TestScenarios runs of each scenario")
	fromFlag          = flag.Uint64("from", 0, "first of the fresh seeds; 0: by the clock")
)

// TestSeed replays one seed: go test ./shard/sim -run TestSeed -seed=N -v
func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		t.Skip("no -seed given")
	}
	var verbose func(string)
	if testing.Verbose() {
		verbose = func(line string) { fmt.Println(line) }
	}
	o := Draw(*seedFlag)
	switch {
	case *splitsFlag:
		o = splitting(*seedFlag)
	case *partialFlag:
		o = DrawPartial(*seedFlag)
	case *clocksFlag:
		o = DrawClocks(*seedFlag)
	case *onceFlag:
		o = DrawOnce(*seedFlag)
	case *backupsFlag:
		o = DrawBackups(*seedFlag)
	case *localReadsFlag:
		o = DrawLocalReads(*seedFlag)
	case *failOversFlag:
		o = DrawFailOvers(*seedFlag)
	case *scenarioFlag != "":
		if o = DrawScenario(*scenarioFlag, *seedFlag); o.clockScenario() != nil {
			o = DrawClockScenario(*scenarioFlag, *seedFlag)
		} else if o.scenario() == nil {
			t.Fatalf("no scenario is called %q", *scenarioFlag)
		}
	}
	if *onlyFlag != "" {
		on, err := ParseFaults(*onlyFlag)
		if err != nil {
			t.Fatal(err)
		}
		o.On = on
	}
	t.Log(o)
	r := Run(o, verbose)
	report(t, r)
	t.Logf("%d events, %.0f s, %d answered, %d unanswered, %d refused, %d read at secondaries, %d mutations, %d ballots, %d keys undecided, hash %x",
		r.Events, float64(r.Virtual)/float64(second), r.Answered, r.Unanswered, r.Refused, r.LocalReads, r.Mutations, r.Ballots, r.Undecided, r.Hash)
}

// report fails the test with all that is needed to understand and to replay a failure.
func report(t *testing.T, r Result) {
	t.Helper()
	if r.Failure == nil {
		return
	}
	only := ""
	if o := Draw(r.Options.Seed); o.On != r.Options.On {
		only = " -only=" + r.Options.Names()
	}
	if r.Options.Scenario != "" {
		only = " -scenario=" + r.Options.Scenario
	} else if r.Options.LocalReads {
		only = " -local-reads -only=" + r.Options.Names()
	} else if r.Options.Backups {
		only = " -backups -only=" + r.Options.Names()
	} else if r.Options.Once.CleanFailOvers {
		only = " -fail-overs"
	} else if r.Options.Once.Pipelines > 0 {
		only = " -once -only=" + r.Options.Names()
	} else if r.Options.On[FaultClockStep] {
		only = " -clocks" + only
	} else if r.Options.Zones > 0 {
		only = " -partial" + only
	} else if o := splitting(r.Options.Seed); o.Splits == r.Options.Splits && o.Partitions == r.Options.Partitions {
		only = " -splits" + only
	}
	t.Errorf("%v\n%v\n\n%s\n%s\nreplay: go test ./shard/sim -run TestSeed -seed=%d%s -v",
		r.Options, r.Failure, r.Failure.State, r.Failure.Trace, r.Options.Seed, only)
}

// seconds is the wall time for fresh seeds. They are not part of `make test`, whose result must
// depend on the code alone.
func seconds(t *testing.T) time.Duration {
	n, err := strconv.Atoi(os.Getenv("SIM_SECONDS"))
	if err != nil || n < 0 {
		t.Skip("fresh seeds: make sim runs them")
	}
	return time.Duration(n) * time.Second
}
