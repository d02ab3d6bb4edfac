package sim

import (
	"flag"
	"reflect"
	"testing"
)

var onceSeedsFlag = flag.Uint64("once-seeds", 1, "multiplies the seeds of the tests of writes with IDs")

// runOnce runs seeds and returns the sum of each of their OnceCounts, by name.
func runOnce(t *testing.T, seeds uint64, options func(seed uint64) Options) map[string]int64 {
	sum := map[string]int64{}
	for seed := *fromFlag + 1; seed <= *fromFlag+seeds**onceSeedsFlag && !t.Failed(); seed++ {
		r := Run(options(seed), nil)
		report(t, r)
		for field, count := range reflect.ValueOf(r.Once).Fields() {
			sum[field.Name] += count.Int()
		}
	}
	t.Log(sum)
	return sum
}

func TestWritesWithIDsAreExecutedOnceInStorms(t *testing.T) {
	for name, count := range runOnce(t, 12, DrawOnce) {
		if count == 0 && name != "Inherited" { // rare in storms; the next test demands it
			t.Errorf("the runs have no case of OnceCounts.%s", name)
		}
	}
}

// The checker fails a run of DrawFailOvers in which a write does not succeed.
func TestEveryWriteSucceedsInCleanFailOvers(t *testing.T) {
	sum := runOnce(t, 4, DrawFailOvers)
	for _, name := range []string{"Repeated", "Inherited", "Restored"} {
		if sum[name] == 0 {
			t.Errorf("the runs have no case of OnceCounts.%s", name)
		}
	}
}

func TestSameSeedSameTraceWithIDs(t *testing.T) {
	o := DrawOnce(1)
	o.Once.Budget, o.Once.Snapshots = 2<<10, 100 // the order of evictions must not depend on a map
	if a, b := Run(o, nil), Run(o, nil); a.Hash != b.Hash || a.Once != b.Once {
		t.Errorf("hash %x with %+v, then %x with %+v", a.Hash, a.Once, b.Hash, b.Once)
	}
}
