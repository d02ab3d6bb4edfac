package simcluster

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pegasus/shard/internal/copies/duplicate"
)

// Epoch is the time at which every cluster starts. A bubble begins in 2000, before the first time
// that a record can store.
var Epoch = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)

// exitTime is how long goroutines may outlive their server or client.
const exitTime = time.Minute

// The codec has channels and outlives every cluster, so no bubble may create it.
func init() { duplicate.WarmCodec() }

// Virtual runs f on virtual time, and returns an error if goroutines remain after its cleanups. The
// test must not be parallel, and f has no subtests.
func Virtual(t *testing.T, f func(*testing.T)) (leak error) {
	// More processors only add wake-ups, because few goroutines are runnable at one instant.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	// Two collections empty every sync.Pool, whose channels and timers belong to a bubble.
	collect := func() {
		runtime.GC()
		runtime.GC()
	}
	collect()
	defer collect()
	defer func() {
		if leak != nil {
			_ = recover() // synctest reports the same goroutines
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() {
			time.Sleep(exitTime)
			leak = remainingGoroutines()
		})
		time.Sleep(time.Until(Epoch))
		f(t)
	})
	return leak
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+\b`)

// remainingGoroutines describes the goroutines of the caller's bubble, except for those of the test.
func remainingGoroutines() error {
	buf := make([]byte, 1<<20)
	stacks := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")
	own := bubbleName.FindString(stacks[0])
	var left []string
	for _, stack := range stacks[1:] {
		if bubbleName.FindString(stack) == own && !strings.Contains(stack, "testing/synctest.") {
			left = append(left, stack)
		}
	}
	if len(left) == 0 {
		return nil
	}
	return fmt.Errorf("%d goroutines outlive the cluster, such as %s", len(left), left[0])
}
