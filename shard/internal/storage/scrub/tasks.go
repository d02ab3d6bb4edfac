package scrub

import (
	"context"
	"errors"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

const (
	// orderLifetime is how long a task runs on without its order being repeated.
	orderLifetime = 30 * time.Second
	// snapshotWait is how long a digest waits for the decree that the primary picks.
	snapshotWait = 10 * time.Second
)

var errNoSnapshot = errors.New("the replica did not reach the decree of the comparison in time")

// task is the one order that a replica is carrying out. Its fields are guarded by Scrubber.mu.
type task struct {
	order   proto.IntegrityOrder
	ctx     context.Context
	cancel  context.CancelFunc
	expiry  *time.Timer
	reading bool
	result  *proto.IntegrityResult
}

// Accept takes an order to verify or to compute a digest, and reports whether it is new. A digest
// then waits for Digest or Fail. A repeated order keeps its task alive and repeats its result.
func (r *Replica) Accept(o *proto.IntegrityOrder) bool {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if t := r.current(o.Round); t != nil {
		t.expiry.Reset(orderLifetime)
		if t.result != nil {
			r.s.results = append(r.s.results, *t.result)
			r.s.ReportSoon()
		}
		return false
	}
	if r.task != nil {
		r.task.cancel()
	}
	t := &task{order: *o}
	t.ctx, t.cancel = context.WithCancel(r.ctx)
	t.expiry = time.AfterFunc(orderLifetime, func() { r.Cancel(t.order.Round) })
	r.task = t
	if o.Task == proto.IntegrityDigest {
		time.AfterFunc(snapshotWait, func() { r.Fail(t.order.Round, errNoSnapshot) })
		return true
	}
	t.reading = r.s.spawn(func() {
		r.finish(t, proto.ContentDigest{}, r.s.urgently(t.ctx, func() error {
			return r.verify(t.ctx, engine.ScrubOptions{Direct: true}, true)
		}))
	})
	return true
}

func (r *Replica) current(round int64) *task {
	if r.task != nil && r.task.order.Round == round {
		return r.task
	}
	return nil
}

// Cancel abandons the task of a round.
func (r *Replica) Cancel(round int64) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if t := r.current(round); t != nil {
		t.cancel()
		r.task = nil
	}
}

// Interrupt fails the current task, so that it releases the store. It does nothing on nil.
func (r *Replica) Interrupt() {
	if r == nil {
		return
	}
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.task != nil {
		r.task.cancel()
	}
}

// Fail ends a digest that has no snapshot yet.
func (r *Replica) Fail(round int64, cause error) {
	r.s.mu.Lock()
	t := r.current(round)
	waiting := t != nil && !t.reading && t.result == nil
	r.s.mu.Unlock()
	if waiting {
		r.finish(t, proto.ContentDigest{}, cause)
	}
}

// Digest computes the digest of a round in the background. It closes the snapshot and then calls
// released, from any goroutine, also if the round is no longer wanted.
func (r *Replica) Digest(round int64, snapshot Snapshot, released func()) {
	r.s.mu.Lock()
	t := r.current(round)
	started := t != nil && !t.reading && t.result == nil && r.s.spawn(func() {
		run, rate := r.s.urgently, jobRateFactor*r.s.o.Rate
		if t.order.Background {
			run, rate = r.s.inBackground, r.s.o.Rate
		}
		var digest proto.ContentDigest
		err := run(t.ctx, func() (err error) {
			digest, err = snapshot.Digest(t.ctx, &t.order, rate)
			return err
		})
		snapshot.Records.Close()
		released()
		if errors.Is(err, engine.ErrCorruption) {
			r.MarkDamaged(err)
		}
		r.finish(t, digest, err)
	})
	if started {
		t.reading = true
	}
	r.s.mu.Unlock()
	if !started {
		snapshot.Records.Close()
		released()
	}
}

func (r *Replica) finish(t *task, digest proto.ContentDigest, err error) {
	result := proto.IntegrityResult{GPID: r.gpid, Round: t.order.Round, Digest: digest}
	if err != nil {
		result.Err = err.Error()
	}
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	// An untracked replica is not listed as damaged, so its result would pass for a clean one.
	if r.task == t && r.ctx.Err() == nil {
		t.result, r.s.results = &result, append(r.s.results, result)
		r.s.ReportSoon()
	}
}

// Conclude records the end of a consistency check; mismatch is empty if the members agree.
func (r *Replica) Conclude(mismatch string) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.mismatch = mismatch
	now := r.s.o.Clock.Now()
	record := func(p *Progress) { p.Compared, p.Mismatch = now, r.mismatch != "" }
	record(&r.progress) // at once, or the next report would ask for another check
	r.s.spawn(func() { r.update(record) })
	r.s.ReportSoon()
}
