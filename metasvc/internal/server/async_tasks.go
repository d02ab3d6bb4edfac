package server

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/objstore"
	"pegasus/metasvc/core"
	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/rebalance"
	"pegasus/metasvc/internal/backupio"
	"pegasus/metasvc/internal/records"
	"pegasus/metasvc/internal/replicacheck"
	"pegasus/netcore/lane"
)

// asyncTasks runs the leader's requests to backup providers, its checks of keys and its balance
// planning on their own goroutines. It belongs to the loop; the methods of a running task do not.
type asyncTasks struct {
	s      *Server
	lane   *lane.Lane
	plans  *lane.Lane      // where balances are planned
	leads  context.Context // until this leadership ends
	resign context.CancelFunc
}

const (
	providerWorkers = 8
	providerQueue   = 1024
)

func newAsyncTasks(s *Server) asyncTasks {
	return asyncTasks{
		s: s, lane: lane.New("providers", providerWorkers, providerQueue), plans: lane.New("plans", 1, 4), resign: func() {},
	}
}

// lead begins or ends a leadership. The old leader's provider requests are canceled, so that they
// do not interfere with those of the new one.
func (e *asyncTasks) lead(leads bool) {
	e.resign()
	e.leads, e.resign = nil, func() {}
	if leads {
		e.leads, e.resign = context.WithCancel(e.s.Running)
	}
}

// answerWithin is how long a client waits for an unresponsive provider. It is shorter than the
// clients' timeout, so that they learn the reason.
const answerWithin = 6 * time.Second

func (e *asyncTasks) start(do core.AsyncTask) {
	if e.leads == nil {
		return
	}
	switch d := do.Do.(type) {
	case *core.Yield:
		e.resumeWhenIdle(e.leads, do.ID, e.s.Loop.ReadClock())
		return
	case *rebalance.PlanMoves:
		e.plan(do.ID, d)
		return
	case *replicacheck.KeyStep:
		go e.checkKeys(e.leads, do.ID, d) // the core bounds their number
		return
	}
	ctx, end := context.WithCancel(e.leads)
	ctx, pulse := objstore.WithProgressMonitor(ctx)
	job := backupio.Worker{Ctx: ctx, Backups: &e.s.Options.Backup, Now: e.s.Clock.Now, Backup: e.s.Backup, StateKey: e.s.Options.BackupKey}
	finish := func(r core.TaskDone, err error) {
		end()
		r.ID = do.ID
		if err != nil {
			r.Err, r.Hint = backupio.FaultOf(err), err.Error()
			e.s.Log.Warn("backup provider request failed", zap.Error(err))
		}
		e.s.Step(r)
	}
	err := e.lane.Submit(func() {
		r, err := job.Run(do.Do)
		_ = e.s.Loop.PostMust(func() { // it fails only when the loop has stopped
			if ctx.Err() == nil {
				finish(r, err)
			}
		})
	})
	if err != nil {
		e.s.Loop.After(time.Second, func() { finish(core.TaskDone{}, err) })
		return
	}
	if do.Awaited {
		e.s.Loop.After(answerWithin, func() {
			if trouble := pulse.Err(); ctx.Err() == nil && trouble != nil {
				finish(core.TaskDone{}, fmt.Errorf("provider %s cannot be reached: %w", backupio.ProviderOf(do.Do), trouble))
			}
		})
	}
}

// maxIdleWait bounds how long socket activity may postpone incremental work.
const maxIdleWait = 5 * time.Millisecond

// resumeWhenIdle resumes incremental work after an iteration without socket activity. The loop may
// run many iterations before it polls the sockets again, one for each closed connection; with a
// piece of work in each, a slow leader would lose its registered servers while it registers others.
func (e *asyncTasks) resumeWhenIdle(leads context.Context, id uint64, since int64) {
	heard := e.s.heard
	_ = e.s.Loop.PostMust(func() { // it fails only when the loop has stopped
		switch {
		case leads.Err() != nil:
		case heard != e.s.heard && e.s.Loop.ReadClock()-since < int64(maxIdleWait):
			e.resumeWhenIdle(leads, id, since)
		default:
			e.s.Step(core.TaskDone{ID: id})
		}
	})
}

// deliver delivers the result of a task to the core in a later loop iteration, unless the
// leadership has ended. It may be called from any goroutine.
func (e *asyncTasks) deliver(leads context.Context, r core.TaskDone) {
	_ = e.s.Loop.PostMust(func() { // it fails only when the loop has stopped
		if leads.Err() == nil {
			e.s.Step(r)
		}
	})
}

// plan starts the computation of a balance plan. The core requests one at a time, so only the
// obsolete plans of former leaderships can be in the queue.
func (e *asyncTasks) plan(id uint64, do *rebalance.PlanMoves) {
	leads := e.leads
	err := e.plans.Submit(func() {
		if leads.Err() == nil {
			e.deliver(leads, core.TaskDone{ID: id, Moves: do.Run()})
		}
	})
	if err != nil {
		e.s.Loop.After(time.Second, func() {
			if leads.Err() == nil {
				e.plan(id, do)
			}
		})
	}
}

// checkKeys runs a step of check_keys. It logs every malformed key, because the job names only the
// first few.
func (e *asyncTasks) checkKeys(leads context.Context, id uint64, step *replicacheck.KeyStep) {
	records.CheckKeys(leads, e.s.Options.Dialer(), step)
	for _, w := range step.Walks {
		for _, k := range w.Settled {
			e.s.Log.Warn("malformed Redis key", zap.Stringer("key", k), zap.Bool("repaired", k.Repaired))
		}
	}
	e.deliver(leads, core.TaskDone{ID: id})
}

func (e *asyncTasks) close() {
	e.resign()
	e.lane.Close()
	e.plans.Close()
}

// backupOptions returns the part of the backup configuration that the core needs.
func backupOptions(b *objstore.Backups) backupctl.Options {
	o := backupctl.Options{Disabled: b.Disabled, Root: b.Root, Providers: map[string]backupctl.Provider{}, Zone: time.Local}
	for _, name := range b.Providers.Names() {
		o.Providers[name] = backupctl.Provider{}
	}
	return o
}
