package redissim

import (
	"reflect"
	"testing"

	"pegasus/netcore/testenv"
)

// failedSpreadSeeds have found a bug. Add every seed that `make sim` reports.
var failedSpreadSeeds = []uint64{7000747, 7002340}

func runSpread(t *testing.T, seed uint64) Result {
	t.Helper()
	r := RunSpread(seed, nil)
	if r.Failure != nil {
		t.Fatalf("%v\nreplay: go test ./shard/sim/redissim -run 'TestSeed$' -v -spread -seed %d",
			r.Failure, seed)
	}
	return r
}

func TestSpreadTableAnswersAsOneRedis(t *testing.T) {
	sum := map[string]int64{}
	for seed := range testenv.Rounds[uint64](48) {
		r := runSpread(t, 1+seed)
		for field, count := range reflect.ValueOf(r.Spread).Fields() {
			sum[field.Name] += count.Int()
		}
		sum["Splits"] += int64(r.Counts.Splits)
		sum["Failovers"] += int64(r.Counts.Failovers)
		if seed%12 == 0 && runSpread(t, 1+seed) != r {
			t.Errorf("seed %d has another result the second time", 1+seed)
		}
	}
	t.Log(sum)
	for name, count := range sum {
		if count == 0 {
			t.Errorf("the runs have no case of %s", name)
		}
	}
}

func TestSpreadSeedsThatHaveFailed(t *testing.T) {
	for _, seed := range failedSpreadSeeds {
		runSpread(t, seed)
	}
}
