package perf

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/netcore/testenv"
)

// stalledWrites is a store whose connections answer in order, and whose writes wait for release.
type stalledWrites struct {
	pausing
	release chan struct{}
	reads   atomic.Int64 // answered
}

func (d *stalledWrites) Dial(_ context.Context, depth int) (Conn, error) {
	c := orderedConn(make(chan *Op, depth))
	go func() {
		for op := range c {
			if op.Kind.read() {
				d.reads.Add(1)
			} else {
				<-d.release
			}
			op.Done(false, nil)
		}
	}()
	return c, nil
}

type orderedConn chan *Op

func (c orderedConn) Slot() Slot   { return c }
func (c orderedConn) Close()       { close(c) }
func (c orderedConn) Blocks() bool { return false }
func (c orderedConn) Start(op *Op) { c <- op }

func TestOpenLoadReadsDoNotWaitForStalledWrites(t *testing.T) {
	const ops = 4000
	store := &stalledWrites{release: make(chan struct{})}
	release := sync.OnceFunc(func() { close(store.release) })
	defer release()
	work := small(0)
	work.SortKeys, work.Mix = 10, Mix{Get: 2, Put: 3, Scan: 1, Incr: 4}
	var report *Report
	ended := make(chan error, 1)
	go func() {
		var err error
		report, err = Run(t.Context(), Config{Driver: store, Conns: 2, Depth: 4, Work: work, Rate: 1e5, Ops: ops})
		ended <- err
	}()
	testenv.Eventually(t, "the reads end while no write does", func() bool { return store.reads.Load() > ops/4 })
	release()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if report.Ops != ops || len(report.Kinds) != len(work.Mix) {
		t.Fatalf("%d operations of %d kinds, failures: %v", report.Ops, len(report.Kinds), report.Errors)
	}
	for _, k := range report.Kinds {
		if share := 10 * float64(k.Count) / ops; math.Abs(share-work.Mix[k.Kind]) > 0.5 {
			t.Errorf("%v has a share of %.1f in 10, want %v", k.Kind, share, work.Mix[k.Kind])
		}
	}
}
