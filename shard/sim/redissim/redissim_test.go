package redissim

import (
	"flag"
	"os"
	"reflect"
	"strconv"
	"testing"
	"time"

	"pegasus/netcore/testenv"
)

var (
	seedFlag   = flag.Uint64("seed", 0, "the seed that TestSeed replays")
	spreadFlag = flag.Bool("spread", false, "TestSeed replays a run of the spread layout")
)

// failedSeeds have found a bug. Add every seed that `make sim` reports.
var failedSeeds = []uint64{38, 7026900968006458, 7026903511896085}

func run(t *testing.T, seed uint64) Result {
	t.Helper()
	r := Run(seed, nil)
	if r.Failure != nil {
		t.Fatalf("%v\nreplay: go test ./shard/sim/redissim -run 'TestSeed$' -v -seed %d", r.Failure, seed)
	}
	return r
}

func TestHistoriesAreThoseOfOneRedis(t *testing.T) {
	sum := map[string]int64{}
	for seed := range testenv.Rounds[uint64](80) {
		for field, count := range reflect.ValueOf(run(t, 1+seed).Counts).Fields() {
			sum[field.Name] += count.Int()
		}
	}
	t.Log(sum)
	for name, count := range sum {
		if count == 0 {
			t.Errorf("the runs have no case of Counts.%s", name)
		}
	}
	for _, seed := range failedSeeds {
		run(t, seed)
	}
}

func TestSameSeedSameReplies(t *testing.T) {
	for seed := range testenv.Rounds[uint64](12) {
		if first, again := run(t, 100+seed), run(t, 100+seed); first != again {
			t.Errorf("seed %d: %+v, and then %+v", 100+seed, first, again)
		}
	}
}

func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		t.Skip("it replays the seed of the flag -seed")
	}
	scenario := Run
	if *spreadFlag {
		scenario = RunSpread
	}
	if r := scenario(*seedFlag, t.Logf); r.Failure != nil {
		t.Error(r.Failure)
	}
}

// TestFreshSeeds runs new seeds for SIM_SECONDS of wall time, with two short runs of the spread
// layout for each of the others.
func TestFreshSeeds(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("SIM_SECONDS"))
	if err != nil {
		t.Skip("fresh seeds: make sim runs them")
	}
	first := uint64(time.Now().UnixNano()) >> 16 << 8
	seed, replies := first, 0
	for until := time.Now().Add(time.Duration(seconds) * time.Second); time.Now().Before(until); seed++ {
		replies += run(t, seed).Counts.Replies
		replies += runSpread(t, 2*seed).Counts.Replies + runSpread(t, 2*seed+1).Counts.Replies
	}
	t.Logf("%d seeds from %d, %d replies", seed-first, first, replies)
}
