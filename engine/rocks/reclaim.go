package rocks

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"pegasus/engine"
	"pegasus/engine/reclaim"
)

// threadsPerReclaimer is how many compaction threads there are for each step that may run at a
// time.
const threadsPerReclaimer = 3

// ReclaimStats count the work that frees disk space; see package reclaim.
type ReclaimStats struct {
	Steps      [reclaim.Reasons]uint64
	Failures   uint64
	FreedBytes uint64
	Busy       time.Duration
	// WasteBytes estimates what full compactions of all stores would free.
	WasteBytes uint64
}

// reclaimer runs the steps that package reclaim plans, for the stores of a process.
type reclaimer struct {
	mu      sync.Mutex
	workers []*reclaimWorker // none if reclaiming is off
	added   int
	stats   ReclaimStats
}

// reclaimWorker serves some of the stores, one step at a time.
type reclaimWorker struct {
	*reclaimer
	stores map[*Store]*reclaimedStore // guarded by mu
	list   []*reclaimedStore          // its values, nil after a change; guarded by mu
	waste  uint64                     // its part of stats.WasteBytes
	urgent bool                       // its last step has succeeded on a full disk, so it does not rest
}

// reclaimedStore is a worker's state for one store.
type reclaimedStore struct {
	*Store
	tracker reclaim.Tracker
	step    *reclaim.Step // the next one, if any
	waste   uint64
}

func newReclaimer(workers int) *reclaimer {
	r := new(reclaimer)
	for range workers {
		r.workers = append(r.workers, &reclaimWorker{reclaimer: r, stores: map[*Store]*reclaimedStore{}})
	}
	return r
}

func (r *reclaimer) start(e *executor) {
	for _, w := range r.workers {
		pace := reclaim.WorkerPace()
		e.start(reclaim.Tick, func() (time.Duration, bool) {
			began := time.Now()
			stepped := w.turn(time.Now)
			if stepped && w.urgent {
				return 0, true
			}
			wait := pace.Worked(time.Now(), time.Since(began))
			if !stepped {
				wait = max(wait, reclaim.Tick)
			}
			return wait, true
		})
	}
}

func (r *reclaimer) add(s *Store) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.workers) == 0 || s.o.NoAutoCompact {
		return
	}
	w := r.workers[r.added%len(r.workers)]
	r.added++
	w.stores[s], w.list = &reclaimedStore{Store: s, tracker: reclaim.NewTracker(time.Now())}, nil
}

func (r *reclaimer) forget(s *Store) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.workers {
		if w.stores[s] != nil {
			delete(w.stores, s)
			w.list = nil
		}
	}
}

// ReclaimStats returns the totals of all stores.
func (s *Shared) ReclaimStats() ReclaimStats {
	s.reclaimer.mu.Lock()
	defer s.reclaimer.mu.Unlock()
	return s.reclaimer.stats
}

// turn looks at the stores that are due, and takes the best step. It reports whether there was one.
func (w *reclaimWorker) turn(clock func() time.Time) bool {
	w.mu.Lock()
	if w.list == nil {
		w.list = slices.Collect(maps.Values(w.stores))
	}
	stores := w.list
	w.mu.Unlock()

	var best *reclaimedStore
	var waste uint64
	now := clock()
	for _, s := range stores {
		if s.tracker.Due(now) {
			s.look(now)
		}
		waste += s.waste
		if s.step != nil && (best == nil || s.step.Before(best.step)) {
			best = s
		}
	}
	w.mu.Lock()
	w.stats.WasteBytes += waste - w.waste
	w.waste = waste
	w.mu.Unlock()
	if best == nil {
		return false
	}

	step, before := best.step, best.DiskBytes()
	err := best.take(step)
	best.step, w.urgent = nil, step.Urgent && err == nil
	if errors.Is(err, errBusy) {
		best.tracker.Postpone(clock())
		return true
	}
	best.tracker.Done(clock(), step, err != nil)
	after := best.DiskBytes()

	w.mu.Lock()
	defer w.mu.Unlock()
	w.stats.Busy += clock().Sub(now)
	switch {
	case err == nil:
		w.stats.Steps[step.Reason]++
		w.stats.FreedBytes += before - min(before, after)
	case !errors.Is(err, engine.ErrClosed):
		w.stats.Failures++
	}
	return true
}

// look plans the next step of a store anew, if its tracker asks for that.
func (s *reclaimedStore) look(now time.Time) {
	if !s.gate.enter() {
		s.step = nil
		return
	}
	defer s.gate.leave()
	marks := reclaim.Marks{Writes: s.db.GetLatestSequenceNumber(), Files: s.property("rocksdb.current-super-version-number")}
	marks.DiskFull = s.o.OnFullDisk != nil && s.o.OnFullDisk()
	if !s.tracker.Look(now, marks) {
		return
	}
	// While RocksDB is at work, a survey would soon be out of date. The tracker asks again.
	s.step = nil
	if !s.compactsByItself() || !s.idle() {
		return
	}
	if survey, err := s.surveySpace(); err == nil {
		if marks.DiskFull && len(s.o.Shared.reclaimer.workers) == 1 {
			survey.Room *= 2 // a share of the reserve may not be enough for level 0
		}
		plan := s.tracker.Plan(now, survey)
		s.step, s.waste = plan.Step, plan.Waste
	}
}

// errBusy means that a step has given way to other work.
var errBusy = errors.New("rocks: the store is busy")

// take runs a step. A failure of the store reaches its owner through the next write or the
// scrubber.
func (s *reclaimedStore) take(step *reclaim.Step) error {
	if !s.gate.enter() {
		return engine.ErrClosed
	}
	defer s.gate.leave()
	if !s.compactsByItself() || s.Stalled() || !s.compacting.TryLock() {
		return errBusy
	}
	defer s.compacting.Unlock()
	if err := s.flush(); err != nil || step.Reason == reclaim.Memtable {
		return err
	}
	return s.compactRange(engine.KeyRange{First: step.First, Last: step.Last})
}
