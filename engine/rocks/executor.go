package rocks

import (
	"sync"
	"time"
)

// executor runs the compactions that a process starts by itself: the sweeps of dead records that
// slow down reads (sweep.go), and the steps that free disk space (reclaim.go). Each worker has its
// own goroutine, so that a sweep does not wait for a long step of another store.
type executor struct {
	stop  chan struct{}
	ended sync.WaitGroup
}

func newExecutor() *executor { return &executor{stop: make(chan struct{})} }

// start runs a worker after a wait. Each turn returns the wait before the next, if there is one.
func (e *executor) start(wait time.Duration, turn func() (wait time.Duration, more bool)) {
	e.ended.Go(func() {
		for more := true; more; wait, more = turn() {
			select {
			case <-e.stop:
				return
			case <-time.After(wait):
			}
		}
	})
}

// close ends the workers. All stores must have been closed.
func (e *executor) close() {
	close(e.stop)
	e.ended.Wait()
}

// compactsByItself reports whether the store may start compactions without a request.
func (s *Store) compactsByItself() bool {
	return !s.o.NoAutoCompact && !s.suspended.Load() && s.tuning.Load().Scenario == ScenarioNormal
}
