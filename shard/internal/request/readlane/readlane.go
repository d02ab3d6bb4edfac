// Package readlane runs reads that may block on storage, off the loop that owns them.
//
// A short read runs on the next free worker. A read that is unfinished after one time slice, or is
// known to be long, takes turns with other long reads in a separate lane, so that short reads never
// wait behind it. While there are short requests, long reads get only a share of the time; see
// budget. Jobs that compute for long without slices have lanes of their own.
//
// Jobs wait on the loop, not in the lanes, so that tables take turns (queue.go) and obsolete jobs
// are shed (shed.go). A running job cannot be preempted, so a flow without a worker gets a spare
// worker: its first job never waits for the jobs of another table.
package readlane

import (
	"time"

	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

// Job is a read that may block on storage. Run is called off the loop, each time for about limit,
// until it reports completion. Then Finish is called on the loop, and returns the size of the reply
// or Unanswered. If no lane accepts the job, Refuse is called on the loop instead. The job's stores
// stay open from Hold to Release, the first and the last call. Drop is called if the loop has
// ended.
type Job interface {
	Hold()
	Run(limit time.Duration) (finished bool)
	Finish() (bytes int)
	Refuse(code proto.ErrCode)
	Release()
	Drop()
}

// Heavy is implemented by a Job that may compute for long and cannot do so in slices. Such jobs
// have a lane of their own, so that they delay neither short reads nor the turns of long ones.
type Heavy interface {
	Heavy() bool
}

// Bulky is implemented by a Job that may turn out to have a large reply. If its table is restricted
// it then runs as a long read, whose replies leave the loop time for others.
type Bulky interface {
	Bulky() bool
}

// Unanswered is returned by Finish for a job that must run again.
const Unanswered = -1

// Reads schedules the blocking reads of a loop.
type Reads struct {
	Config
	// Hurry is set during shutdown, and lifts the time limits.
	Hurry bool
	// Inline runs every job to its end on the loop, for tests that count instructions.
	Inline bool

	short, long, heavy, restricted    workers
	shortQueue, longQueue, heavyQueue queue

	background    *fairshare.Flow // of jobs that are not Owned
	budget        budget
	paused        bool   // a timer will start the next slice of a long read
	sweeping      bool   // a timer will call sweep
	resume, sweep func() // for the timers, bound once
	replies       uint64 // of long reads, so far
}

// workers is a lane and the number of jobs that were handed to it.
type workers struct {
	*lane.Lane
	size, running int
	computes      bool // its jobs keep a processor busy
}

func newWorkers(name string, size int, computes bool, opts ...lane.Option) workers {
	return workers{Lane: lane.New(name, size, size, opts...), size: size, computes: computes}
}

// takes reports whether a flow may have another worker, if the flows share so many and the others
// are spare.
func (w *workers) takes(f *flowQueue, shared int) bool {
	return w.running < shared || f.running == 0 && w.running < w.size
}

// Config of the reads of a loop.
type Config struct {
	Name    string // of the loop; appended to "read" and "scan"
	Workers int    // that one table may have for short reads, and for long reads
	Queue   int    // reads of each kind that one table may have waiting
	Share   int    // percent of the time that long reads get beside short requests

	MaxWait time.Duration // timelimit.Limits.Queue

	Ledger *fairshare.Ledger
	Memory *membudget.Budget // nil: no limit

	Clock func() int64 // nanoseconds; from any goroutine
	// Back hands a read to the loop, which calls Back of it. It is called by the workers.
	Back  func(*Read)
	After func(time.Duration, func()) // a timer of the loop
	// Requests counts the work that long reads must leave time for, and the replies of long reads.
	Requests func() uint64

	Simulated bool // see lane.Simulated
}

// longNice is the priority of the threads of long reads, so that the kernel prefers loops. Its cost
// for a lone scan was below the noise of the measurement (600,000 to 1,000,000 records/s with and
// without).
const longNice = 10

// firstSlice is the time that a read gets in the short lane. If it needs more, it is a long read.
const firstSlice = time.Millisecond

// congestedSlice replaces it while reads wait. Workers then compete for processors, and a read that
// waited in a second queue would often expire with most of its work done.
const congestedSlice = 10 * time.Millisecond

// restrictedNice is the priority of the heavy jobs of restricted tables. It is above that of long
// reads, because a script's time limit also runs while it waits for a processor.
const restrictedNice = 5

// New starts the lanes.
func New(c Config) *Reads {
	simulated := lane.Simulated(c.Simulated)
	r := &Reads{
		Config: c, budget: budget{percent: int64(c.Share)}, background: &c.Ledger.Account(0).Reads,
		short:      newWorkers("read"+c.Name, 2*c.Workers, false, lane.Threads(), simulated),
		long:       newWorkers("scan"+c.Name, c.Workers, true, lane.Nice(longNice), lane.Threads(), simulated),
		heavy:      newWorkers("eval"+c.Name, 8*c.Workers, true),
		restricted: newWorkers("restricted"+c.Name, 2*c.Workers, true, lane.Nice(restrictedNice), lane.Threads(), simulated),
	}
	r.sweep = r.sweepNow
	r.resume = func() {
		r.paused = false
		r.startLong()
	}
	return r
}

// Lanes returns the lanes of short and long reads, for metrics.
func (r *Reads) Lanes() (short, long *lane.Lane) { return r.short.Lane, r.long.Lane }

// HeavyLanes returns the lanes of Heavy jobs, for metrics.
func (r *Reads) HeavyLanes() (ordinary, restricted *lane.Lane) {
	return r.heavy.Lane, r.restricted.Lane
}

func (r *Reads) queues() [3]*queue { return [...]*queue{&r.shortQueue, &r.longQueue, &r.heavyQueue} }

// Close stops the workers after the loop has ended, and drops the waiting reads.
func (r *Reads) Close() {
	for _, w := range []*workers{&r.short, &r.long, &r.heavy, &r.restricted} {
		w.Close()
	}
	for _, q := range r.queues() {
		for q.waiting > 0 {
			q.pop(anyFlow).Drop()
		}
	}
}

func anyFlow(*flowQueue) bool { return true }

// Congested reports whether more jobs of a flow wait for a lane than the workers can start at once.
func (r *Reads) Congested(flow *fairshare.Flow) bool {
	for _, q := range r.queues() {
		if q.waiting > r.Workers {
			if f := q.find(flow); f != nil && f.reads.Len() > r.Workers {
				return true
			}
		}
	}
	return false
}

// Overloaded reports whether another job of a flow would probably be shed.
func (r *Reads) Overloaded(flow *fairshare.Flow, now int64) bool {
	for _, q := range r.queues() {
		if q.waiting == 0 {
			continue
		}
		if f := q.find(flow); f != nil && f.reads.Len() > r.Workers &&
			f.reads.Full(time.Duration(f.reads.Len())*f.typical/time.Duration(max(f.running, 1)), now) {
			return true
		}
	}
	return false
}

// Busy reports whether a slice was handed to a lane and is not back yet.
func (r *Reads) Busy() bool {
	return r.short.running+r.long.running+r.heavy.running+r.restricted.running > 0
}

// ShortCongested reports whether the shared workers for short reads are all busy.
func (r *Reads) ShortCongested() bool { return r.short.running >= r.Workers }

// Read carries a Job through a lane and back.
type Read struct {
	reads     *Reads
	job       Job
	sheddable Sheddable // the job, or nil
	flow      *fairshare.Flow

	queue *queue
	from  *flowQueue
	lane  *workers // of the last slice; nil before the first
	waits bool     // it is in its queue
	since int64    // when its wait began, if that is counted
	bytes int      // reserved while it waits

	doomed bool // it is obsolete
	why    fairshare.Reason

	limit    time.Duration
	took     time.Duration // of the last slice
	finished bool
}

// Submit hands over a read that is probably short, or a Heavy job.
func (r *Reads) Submit(job Job) {
	read, q := r.newRead(job), &r.shortQueue
	if b, ok := job.(Bulky); ok && read.flow.Restricted() && b.Bulky() {
		q = &r.longQueue
	}
	r.wait(read, q)
}

// SubmitLong hands over a read that is long from the start, or a Heavy job.
func (r *Reads) SubmitLong(job Job) { r.wait(r.newRead(job), &r.longQueue) }

func (r *Reads) newRead(job Job) *Read {
	read := &Read{reads: r, job: job, flow: r.background, limit: firstSlice}
	if owned, ok := job.(Owned); ok {
		read.flow = owned.Flow()
	}
	read.sheddable, _ = job.(Sheddable)
	job.Hold()
	return read
}

// slice runs one slice of the job, in a lane.
func (r *Read) slice() {
	began := r.reads.Clock()
	r.finished = r.job.Run(r.limit)
	r.took = time.Duration(r.reads.Clock() - began)
	r.reads.Back(r)
}

// Back continues a read on the loop after a slice.
func (r *Read) Back() {
	reads, q, from, now := r.reads, r.queue, r.from, r.reads.Clock()
	long := q == &reads.longQueue
	r.lane.running--
	r.flow.Ended(r.lane.computes, now)
	from.running--
	from.used += r.took + sliceCost
	from.typical += (r.took + sliceCost - from.typical) / 8
	if long {
		reads.budget.spent(r.took+sliceCost, now)
	}
	if !long || r.finished || r.heavy() {
		q.leaveIfIdle(from)
	}
	defer reads.start(q)
	if !r.finished {
		reads.wait(r, &reads.longQueue)
		return
	}
	bytes := r.job.Finish()
	if long && bytes != Unanswered {
		reads.AnsweredLong(bytes)
	}
	r.job.Release()
}

func (r *Read) heavy() bool {
	h, ok := r.job.(Heavy)
	return ok && h.Heavy()
}

// Drop is called when the loop has ended meanwhile.
func (r *Read) Drop() { r.job.Drop() }

func (r *Read) refuse(code proto.ErrCode) {
	r.job.Refuse(code)
	r.job.Release()
}

// wait lets a job wait for its next slice. Work that has begun is not refused for the length of the
// queue. Jobs that cannot be shed need no limit, because a partition has only one of each kind.
func (r *Reads) wait(read *Read, q *queue) {
	if read.heavy() {
		q = &r.heavyQueue
	}
	f, first := q.join(read.flow, r.Memory), read.lane == nil
	if read.sheddable != nil {
		read.bytes = read.sheddable.Bytes()
		switch {
		case !first || read.sheddable.Continues():
			f.memory.Force(read.bytes)
		case f.reads.Len() >= r.Queue:
			read.shed(fairshare.QueueFull)
			return
		case !f.memory.Reserve(read.bytes):
			q.leaveIfIdle(f)
			read.shed(fairshare.NoMemory)
			return
		}
	}
	read.queue, read.waits = q, true
	q.push(f, read)
	r.start(q)
	if !read.waits {
		return
	}
	if first && (read.sheddable == nil || !read.sheddable.Continues()) {
		read.since = r.Clock()
		f.reads.BeginWait()
	}
	if read.sheddable != nil {
		r.sweepLater()
	}
}

// start starts the jobs of a queue that may run now.
func (r *Reads) start(q *queue) {
	switch {
	case q.waiting == 0:
	case q == &r.longQueue:
		r.startLong()
	case q == &r.shortQueue:
		r.startShort()
	default:
		r.startHeavy()
	}
}

func (r *Reads) startShort() {
	for now := r.Clock(); ; {
		read := r.shortQueue.next(now, func(f *flowQueue) bool { return r.short.takes(f, r.Workers) })
		if read == nil {
			return
		}
		if r.shortQueue.waiting > 0 {
			read.limit = congestedSlice
		}
		read.run(&r.short, now)
	}
}

// startHeavy shares fewer workers than the other lanes, because each keeps one of the Go runtime's
// processors from the loops. A restricted flow gets only one, at a lower priority.
func (r *Reads) startHeavy() {
	eligible := func(f *flowQueue) bool {
		if f.flow.Restricted() {
			return r.restricted.takes(f, 0)
		}
		return r.heavy.takes(f, max(r.Workers/2, 1))
	}
	for now := r.Clock(); ; {
		switch read := r.heavyQueue.next(now, eligible); {
		case read == nil:
			return
		case read.flow.Restricted():
			read.run(&r.restricted, now)
		default:
			read.run(&r.heavy, now)
		}
	}
}

// startLong starts the slices that may run now: one at a time beside short requests, else as many
// as there are workers.
func (r *Reads) startLong() {
	for r.longQueue.waiting > 0 && !r.paused {
		now := r.Clock()
		free := r.alone(now) || r.Hurry
		if r.long.running > 0 && !free || r.long.running >= r.Workers {
			return // the end of a slice comes back here
		}
		if pause := r.budget.pause(now); pause > 0 && !free {
			r.paused = true
			r.After(pause, r.resume)
			return
		}
		if read := r.longQueue.next(now, anyFlow); read != nil {
			read.limit = r.budget.slice(now)
			read.run(&r.long, now)
		}
	}
}

// run hands a job to a lane that has a free worker.
func (r *Read) run(w *workers, now int64) {
	r.lane = w
	if r.reads.Inline {
		r.limit = time.Hour
		r.slice()
	} else if err := w.Submit(r.slice); err != nil {
		r.queue.leaveIfIdle(r.from)
		r.refuse(proto.ErrBusy)
		return
	}
	w.running++
	r.from.running++
	r.flow.Started(w.computes, now)
}

// Alone reports whether the loop serves only long reads. Their cached parts are then answered
// directly on the loop.
func (r *Reads) Alone() bool { return r.alone(r.Clock()) }

func (r *Reads) alone(now int64) bool {
	r.budget.look(r.Requests()-r.replies, now)
	return r.budget.free(now)
}

// AnsweredLong accounts for the reply of a long read, even if it was answered from memory.
func (r *Reads) AnsweredLong(bytes int) {
	r.replies++
	r.budget.spent(time.Duration(bytes>>10)*replyPerKiB, r.Clock())
}
