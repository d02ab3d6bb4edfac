package routes

import (
	"context"
	"sync"
	"time"

	"pegasus/netcore/proto"
)

// Driver gives a routing cache its clock and its queries. It calls no function before it returns.
type Driver interface {
	// Now reads a monotonic clock.
	Now() time.Duration
	After(d time.Duration, fn func())
	// Query asks the meta servers for a table. "No such table" is a response, not an error.
	Query(table string, done func(*proto.QueryCfgResponse, error))
}

// Ask is Driver.Query as a function that blocks.
type Ask func(ctx context.Context, table string) (*proto.QueryCfgResponse, error)

const queryTimeout = 10 * time.Second

// New returns a routing cache that refreshes in real time until life ends.
func New(life context.Context, ask Ask) *Routes {
	return NewDriven(&realTime{ask: ask, life: life, started: time.Now()})
}

// Wait returns when all queries of a cache from New have ended. Its context must have ended.
func (r *Routes) Wait() {
	d := r.driver.(*realTime)
	d.mu.Lock()
	d.stopped = true
	d.mu.Unlock()
	d.asking.Wait()
}

// realTime is the Driver of a server.
type realTime struct {
	ask     Ask
	life    context.Context
	started time.Time

	mu      sync.Mutex // keeps a query from starting during Wait
	stopped bool
	asking  sync.WaitGroup
}

func (d *realTime) Now() time.Duration                  { return time.Since(d.started) }
func (d *realTime) After(wait time.Duration, fn func()) { time.AfterFunc(wait, fn) }

func (d *realTime) Query(table string, done func(*proto.QueryCfgResponse, error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped || d.life.Err() != nil {
		return
	}
	d.asking.Go(func() {
		ctx, cancel := context.WithTimeout(d.life, queryTimeout)
		defer cancel()
		done(d.ask(ctx, table))
	})
}
