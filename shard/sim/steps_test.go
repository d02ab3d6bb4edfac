package sim

import (
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"testing"
	"time"

	"pegasus/shard/sim/walk"
)

var stepsFlag = flag.Uint64("steps", 0, "run the one session of this seed that leads a small cluster step by step, and tell its failure in words")

// processorTime is the CPU time that this process has used. On a busy machine it is a better
// measure than wall time.
func processorTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// stepTotals adds up what sessions of package walk did.
type stepTotals struct {
	sessions int
	virtual  int64
	states   map[uint64]int
	found    *walk.Counterexample // the first failure, if any, of seed
	seed     uint64
}

// stepCampaign runs sessions from a first seed on, on all processors, until one fails or enough
// says so.
func stepCampaign(first uint64, enough func() bool) stepTotals {
	// A history leaves nothing behind but small garbage; to collect it more seldom saves a tenth.
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	sum := stepTotals{states: map[uint64]int{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	next := first
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			seen := map[uint64]int{}
			mu.Lock()
			defer mu.Unlock()
			for sum.found == nil && !enough() {
				seed := next
				next++
				mu.Unlock()
				found, virtual := walk.Session(seed, seen)
				mu.Lock()
				sum.sessions++
				sum.virtual += virtual
				if found != nil && (sum.found == nil || seed < sum.seed) {
					sum.found, sum.seed = found, seed
				}
			}
			for state, n := range seen {
				sum.states[state] += n
			}
		})
	}
	wg.Wait()
	return sum
}

// TestSteps replays one session: go test ./shard/sim -run TestSteps -steps=N
func TestSteps(t *testing.T) {
	if *stepsFlag == 0 {
		t.Skip("no -steps given")
	}
	found, _ := walk.Session(*stepsFlag, nil)
	reportSteps(t, stepTotals{found: found, seed: *stepsFlag})
}

// reportSteps fails the test with the history that failed, as a script and in words.
func reportSteps(t *testing.T, sum stepTotals) {
	t.Helper()
	if sum.found == nil {
		return
	}
	sum.found.Shrink()
	const most = 20000
	told := sum.found.Plan.Trace()
	t.Errorf("%v\n%s\nreplay: go test ./shard/sim -run TestSteps -steps=%d", sum.found, told[:min(len(told), most)], sum.seed)
}

// freshSteps is the part of TestFreshSeeds that leads small clusters.
func freshSteps(t *testing.T, first uint64, spend time.Duration) {
	began, until := processorTime(), time.Now().Add(spend)
	sum := stepCampaign(first, func() bool { return time.Now().After(until) })
	how := "step by step"
	if first&walk.RealLogs != 0 {
		how += ", all with real logs"
	}
	if first&walk.Rollbacks != 0 {
		how += ", with disks rolled back"
	}
	if first&walk.Checksums != 0 {
		how += ", with checksums"
	}
	t.Log(tally(how, sum.sessions*walk.HistoriesPerSession, "histories", processorTime()-began, sum.found != nil))
	t.Logf("from seed %d: %.1f simulated hours, %d abstract states, %d of them met once",
		first, float64(sum.virtual)/float64(3600*second), len(sum.states), once(sum.states))
	reportSteps(t, sum)
}

// tally summarizes a search in figures that can be added up over runs: the rarer the remaining bugs
// are, the more runs it takes to find one.
func tally(how string, n int, what string, spent time.Duration, failed bool) string {
	if failed {
		return fmt.Sprintf("%s: a failure after %d %s and %.5f CPU hours", how, n, what, spent.Hours())
	}
	return fmt.Sprintf("%s: %d %s and %.5f CPU hours without a failure", how, n, what, spent.Hours())
}

func once(states map[uint64]int) (n int) {
	for _, times := range states {
		if times == 1 {
			n++
		}
	}
	return n
}
