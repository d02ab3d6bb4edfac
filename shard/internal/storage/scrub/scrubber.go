// Package scrub finds corruption on a replica server. It reads the files of all replicas in the
// background, keeps track of the damaged ones, and carries out the meta leader's orders to verify a
// replica or to compute its digest.
//
// It never takes a replica out of service: only the meta leader knows whether another copy is
// intact. All blocking work runs on goroutines of its own, and no method blocks unless it says so.
package scrub

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
)

const (
	reportEvery = 3 * time.Second
	reportPause = 20 * time.Millisecond // the least time between two reports
	// Limits of one report.
	maxDamaged = 256
	maxDue     = 4
	// urgentReaders bounds the tasks that read beside the scrub: those of jobs and repairs.
	urgentReaders = 2
	// jobRateFactor is how much faster than the scrub each digest of a job reads.
	jobRateFactor = 4
	// backgroundNice gives the scrub the priority of compactions.
	backgroundNice = 10
)

// Options configure a Scrubber.
type Options struct {
	Period time.Duration // within which every file is read; 0 disables the background scrub
	Rate   int64         // bytes per second for the scrub and periodic checks together; 0: no limit
	// Report sends a report to the meta leader.
	Report func(*proto.IntegrityReport)
	Clock  *clustertime.Clock
	Logger *zap.Logger
}

// Scrubber looks after the replicas of a server. Replicas may be tracked before Start.
type Scrubber struct {
	o          Options
	life       context.Context
	work       sync.WaitGroup
	changed    chan struct{} // asks for a report
	background chan struct{} // held by the one reader that runs at Options.Rate
	urgent     chan struct{}

	mu       sync.Mutex // also guards the mutable fields of all replicas
	replicas map[proto.GPID]*Replica
	results  []proto.IntegrityResult
}

// Start runs the scrubber until ctx ends. Call Wait before closing the stores.
func (s *Scrubber) Start(ctx context.Context, o Options) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.o, s.life = o, ctx
	s.changed, s.background, s.urgent = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, urgentReaders)
	s.work.Go(s.monitor)
	s.work.Go(s.scrubAll)
}

// Wait blocks until the context of Start has ended and nothing reads any more.
func (s *Scrubber) Wait() {
	<-s.life.Done()
	s.mu.Lock()
	for _, r := range s.replicas {
		r.cancel()
	}
	s.mu.Unlock()
	s.work.Wait()
}

// spawn runs fn on a goroutine that Wait waits for. It reports false if the scrubber is not
// running. The caller holds mu.
func (s *Scrubber) spawn(fn func()) bool {
	if s.life == nil || s.life.Err() != nil {
		return false
	}
	s.work.Go(fn)
	return true
}

// Track adds a store that was just opened, in place of any earlier store of the partition. dir is
// the directory of the replica.
func (s *Scrubber) Track(g proto.GPID, dir string, store engine.Scrubbable) *Replica {
	r := &Replica{s: s, gpid: g, dir: dir, store: store}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replicas == nil {
		s.replicas = map[proto.GPID]*Replica{}
	}
	if old := s.replicas[g]; old != nil {
		old.cancel()
	}
	s.replicas[g] = r
	return r
}

// ReportSoon has the next report sent without delay.
func (s *Scrubber) ReportSoon() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *Scrubber) all() []*Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.replicas))
}

func (s *Scrubber) monitor() {
	for {
		for _, r := range s.all() {
			r.load()
			r.watchCompactions()
		}
		s.o.Report(s.report(s.o.Clock.Now()))
		if !sleep(s.life, reportPause) {
			return
		}
		select {
		case <-s.changed:
		case <-time.After(reportEvery):
		case <-s.life.Done():
			return
		}
	}
}

func (s *Scrubber) report(now time.Time) *proto.IntegrityReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	report := &proto.IntegrityReport{Results: s.results}
	s.results = nil
	// The order of the map varies, so a partition that cannot be checked does not block the others.
	for g, r := range s.replicas {
		switch {
		case r.damage != nil:
			report.Damaged = append(report.Damaged, *r.damage)
		case r.primary && r.loaded && len(report.Due) < maxDue && r.progress.ComparisonDue(now, s.o.Period):
			report.Due = append(report.Due, g)
		}
	}
	slices.SortFunc(report.Damaged, func(a, b proto.ReplicaDamage) int { return a.GPID.Compare(b.GPID) })
	listed := 0
	report.Damaged = slices.DeleteFunc(report.Damaged, func(d proto.ReplicaDamage) bool {
		listed++ // a result without the damage of its replica would pass for a clean verification
		return listed > maxDamaged && !slices.ContainsFunc(report.Results, func(r proto.IntegrityResult) bool { return r.GPID == d.GPID })
	})
	return report
}

// Problems lists corrupt replicas, mismatches and an overdue scrub.
func (s *Scrubber) Problems() (list []proto.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.o.Clock.Read()
	now := time.UnixMicro(at.Micros)
	overdue, oldest := 0, now
	for g, r := range s.replicas {
		if d := r.damage; d != nil {
			list = append(list, problem.Corruption.OfPartition(g, d.Reason+"; "+cmp.Or(d.Keys, "no unreadable key is known")))
		}
		if r.primary && r.progress.Mismatch {
			list = append(list, problem.ReplicaMismatch.OfPartition(g, cmp.Or(r.mismatch, "the last comparison found a mismatch")))
		}
		if at.Confirmed && r.loaded && r.progress.Overdue(now, s.o.Period) {
			overdue++
			if r.progress.Verified.Before(oldest) {
				oldest = r.progress.Verified
			}
		}
	}
	if overdue > 0 {
		list = append(list, problem.ScrubOverdue.New("", fmt.Sprintf("%d replicas were not scrubbed within scrub.period (%v), one of them not since %s",
			overdue, s.o.Period, oldest.UTC().Format(time.RFC3339))))
	}
	return list
}

// scrubAll is the background scrub. It takes the replicas that have waited longest first.
func (s *Scrubber) scrubAll() {
	for s.o.Period > 0 && sleep(s.life, min(s.o.Period/8, time.Minute)) {
		replicas := s.all()
		s.mu.Lock()
		slices.SortFunc(replicas, func(a, b *Replica) int { return a.progress.Verified.Compare(b.progress.Verified) })
		s.mu.Unlock()
		for _, r := range replicas {
			if err := r.scrub(); err != nil && r.ctx.Err() == nil {
				s.o.Logger.Warn("scrub of a replica interrupted; will retry", zap.Stringer("gpid", r.gpid), zap.Error(err))
			}
		}
	}
}

// sleep reports false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// inBackground runs fn as the one background reader, which yields the processors to event loops.
func (s *Scrubber) inBackground(ctx context.Context, fn func() error) error {
	return holding(ctx, s.background, func() error { return lane.RunNicer(backgroundNice, fn) })
}

// urgently runs fn as a reader that a job or a repair waits for.
func (s *Scrubber) urgently(ctx context.Context, fn func() error) error {
	return holding(ctx, s.urgent, fn)
}

// holding runs fn while it holds one of the slots.
func holding(ctx context.Context, slots chan struct{}, fn func() error) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		return fn()
	case <-ctx.Done():
		return ctx.Err()
	}
}
