package transactions

import (
	"math"

	"pegasus/netcore/lane"
	"pegasus/shard/internal/limits/fairshare"
)

// Each set of Workers has so many for a loop.
const (
	sharedWorkers = 2
	spareWorkers  = 6
)

// Workers divide a loop's part of the lane among tables.
type Workers struct {
	// scripts are for the scripts across hash tags that compute for long. Each also keeps its
	// worker while it waits for records. jobs are for all other work, which thus never waits for
	// those.
	scripts, jobs fairshare.Workers
}

// NewWorkers returns the workers of a loop.
func NewWorkers() Workers {
	set := fairshare.Workers{Shared: sharedWorkers, Spare: spareWorkers}
	return Workers{scripts: set, jobs: set}
}

// NewLane returns the lane for the large work of the transactions of some loops. It has a goroutine
// for each of their Workers, so jobs wait there and not in the lane.
func NewLane(loops int) *lane.Lane {
	return lane.New("transactions", loops*2*(sharedWorkers+spareWorkers), math.MaxInt32)
}

// runBySize calls work and then done. Large work runs in the lane.
func (t *Primary) runBySize(bytes int, work, done func()) {
	const largeWork = 32 << 10 // takes up to a millisecond
	if bytes <= largeWork {
		work()
		done()
		return
	}
	t.runWithWorker(work, done)
}

// runWithWorker is runInLane for work that has no worker yet. The memory budget bounds the queue,
// since a transaction reserves memory before it has any work.
func (t *Primary) runWithWorker(work, done func()) {
	s := t.shard
	job := s.Workers.jobs.Request(t.account, s.Loop.Recent())
	start := func() {
		t.runInLane(work, func() {
			s.Workers.jobs.Release(job, s.Loop.Recent())
			done()
		})
	}
	if job.Granted() {
		start()
	} else {
		job.Wake = start
	}
}

// runInLane calls work in the lane, at the expense of the table, and then done on the loop.
func (t *Primary) runInLane(work, done func()) {
	loop := t.shard.Loop
	t.account.Started(true, loop.Recent())
	_ = t.shard.Lane.Submit(func() { // it refuses a job only after the loop has ended
		work()
		loop.Post(func() {
			t.account.Ended(true, loop.Recent())
			done()
		})
	})
}
