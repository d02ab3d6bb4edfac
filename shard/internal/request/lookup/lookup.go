// Package lookup finds the records for gets. All gets of a turn, of any replica, are looked up
// together: first in the row cache, then with one call in the memtables, the block cache and the
// page cache. Gets that would wait for storage go to a lane as one job, because waking a thread
// costs more than a read from the page cache, and because storage serves a batch in parallel.
//
// Redis commands read through the same cache; see Gets.Reader.
//
// The package knows only keys and bytes. Permissions and the format of replies are the caller's
// concern.
//
// Rejected: retrying on the loop a moment later, since the kernel starts to fetch what a lookup
// missed. It took as much CPU time as the lane (52 and 45 us per get with 16 and 64 in flight with
// the lane, 59 and 54 with the retry), and a lone get waited for the timer. Caching a row only
// at its second read, or pinning whole indexes and filters, saved at most 6 % together on data of
// ten times the cache.
package lookup

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/rowcache"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/readlane"
)

// One lookup takes at most MaxGets keys, and about getBytes of values, as estimated from the
// previous lookup. Values may be large, a store rejects more than a gigabyte of them, and a
// session's congestion must be detected before its replies exceed its output limit.
const (
	MinGets  = 8
	MaxGets  = 256
	getBytes = 4 << 20
	maxJobs  = 64 // kept for reuse
)

// Gets holds the pending gets of a loop. T is the caller's state for answering a get. Only the loop
// may use it.
type Gets[T any] struct {
	Config[T]
	// Limit is the maximum number of keys of the next lookup. It adapts to the size of values.
	Limit int

	turn Batch[T] // what came in this turn
	cold []*Batch[T]
	free []*Batch[T]

	reader reader
}

// Config holds the dependencies of lookups.
type Config[T any] struct {
	Rows  *rowcache.Cache // nil: there is none
	Clock func() int64    // of the server; any goroutine may call it
	Lane  func(readlane.Job)
	// Answer replies with the results of a batch and returns their size in bytes. It defers gets
	// that would wait for storage, or for which the batch had no room.
	Answer func(*Batch[T]) (bytes int)
	// Prepare is called in the lane for a get that has found a large value, so that the loop need
	// not copy it.
	Prepare func(call *T, version engine.DataVersion, value []byte)
	// Cost predicts the loop's time for the reply to a get.
	Cost func(*T) time.Duration
	// Refuse answers a get that no lane took.
	Refuse func(*T, proto.ErrCode)
	// Flow returns the flow of a get's table. Obsolete is as in readlane.Sheddable.
	Flow     func(*T) *fairshare.Flow
	Obsolete func(call *T, now int64) (fairshare.Reason, bool)
	// Congested reports whether a job may wait for the lane. Each table then gets a job of its
	// own, which waits in that table's queue.
	Congested func() bool
}

// Batch is a set of gets that are looked up together. Keys and outcomes have the same index as
// Calls.
type Batch[T any] struct {
	engine.GetBatch
	cost  time.Duration // of a lane's job; see Config.Cost
	large bool          // each of its gets has at least largeCost
	Calls []T

	gets   *Gets[T]
	from   []*Source
	stores []engine.Store // per get; nil: it is answered, or its replica is inactive

	submitted, began, ended int64 // to the lane; the look itself
}

// Add takes a get. The key is copied.
func (g *Gets[T]) Add(s *Source, key []byte, call T) { g.turn.add(s, key, call) }

func (b *Batch[T]) add(s *Source, key []byte, call T) {
	b.GetBatch.Add(key)
	b.Calls, b.from = append(b.Calls, call), append(b.from, s)
}

// Waiting returns the gets since the last lookup. Full reports whether they fill a batch.
func (g *Gets[T]) Waiting() []T { return g.turn.Calls }
func (g *Gets[T]) Full() bool   { return len(g.turn.Calls) >= max(g.Limit, MinGets) }

// Kept returns the bytes of memory that the next batch reuses.
func (g *Gets[T]) Kept() int { return cap(g.turn.Arenas().Vals) + cap(g.turn.Arenas().Keys) }

// Run looks up and answers all waiting gets in the turn that began at now, and returns their
// number.
func (g *Gets[T]) Run(now int64) int {
	b := &g.turn
	n := len(b.Calls)
	if n == 0 {
		return 0
	}
	for _, s := range b.from {
		b.stores = append(b.stores, s.Owner.Readable())
	}
	b.began, b.ValueLimit = now, maxValueBytes
	g.look(b)
	g.Answer(b)
	perKey := len(b.Arenas().Vals)/n + 1
	g.Limit = min(max(2*g.Limit, MinGets), getBytes/perKey, MaxGets)
	b.reset()
	g.submitCold()
	return n
}

// maxValueBytes bounds the memory of a batch whose values are much larger than those before it. The
// remaining gets are deferred.
const maxValueBytes = 16 << 20

func (g *Gets[T]) submitCold() {
	for _, job := range g.cold {
		job.submitted, job.ValueLimit = g.Clock(), maxValueBytes
		g.Lane(job)
	}
	clear(g.cold)
	g.cold = g.cold[:0]
}

func (b *Batch[T]) reset() {
	clear(b.Calls)
	clear(b.from)
	clear(b.stores)
	b.Calls, b.from, b.stores = b.Calls[:0], b.from[:0], b.stores[:0]
	b.Trim()
}

// Defer hands get i of the batch that is being answered to the lane.
func (b *Batch[T]) Defer(g *Gets[T], i int) {
	cost := g.Cost(&b.Calls[i])
	job := g.jobFor(&b.Calls[i], cost)
	job.cost += cost
	job.add(b.from[i], b.Key(i), b.Calls[i])
	job.stores = append(job.stores, b.from[i].Owner.Readable())
}

// The loop copies the values of a job in one turn, so those expected to be large get small jobs of
// their own flow.
var (
	largeCost = fairshare.TransferTime(32 << 10)
	jobCost   = fairshare.TransferTime(largebuf.Above)
)

func (g *Gets[T]) jobFor(call *T, cost time.Duration) *Batch[T] {
	for _, job := range g.cold {
		switch large := cost >= largeCost; {
		case large != job.large:
		case large && job.cost+cost > jobCost && len(g.cold) < maxJobs:
		case !large && !g.Congested() || job.Flow() == g.Flow(call):
			return job
		}
	}
	if len(g.free) == 0 {
		g.free = append(g.free, &Batch[T]{gets: g})
	}
	job := g.free[len(g.free)-1]
	g.free, g.cold = g.free[:len(g.free)-1], append(g.cold, job)
	job.cost, job.large = 0, cost >= largeCost
	return job
}

// Bulky implements readlane.Bulky.
func (b *Batch[T]) Bulky() bool { return b.large }

// Stages returns the latency breakdown of a get that arrived at came and is answered now.
func (b *Batch[T]) Stages(came, now int64) slowlog.Stages {
	if b.submitted == 0 {
		return slowlog.Stages{Queue: b.began - came, Store: now - b.began}
	}
	return slowlog.Stages{Queue: b.submitted - came, Lane: b.began - b.submitted, Store: b.ended - b.began, Back: now - b.ended}
}

// Hold and the following methods implement readlane.Job.
func (b *Batch[T]) Hold() {
	for _, s := range b.from {
		s.Owner.Hold()
	}
}

// Run reads in the lane.
func (b *Batch[T]) Run(time.Duration) bool {
	b.began = b.gets.Clock()
	b.Fetch(b.stores)
	for i, store := range b.stores {
		if largebuf.Is(b.Value(i)) {
			b.gets.Prepare(&b.Calls[i], store.DataVersion(), b.Value(i))
		}
	}
	b.ended = b.gets.Clock()
	return true
}

// Finish answers on the loop.
func (b *Batch[T]) Finish() (bytes int) {
	defer b.gets.submitCold()
	return b.gets.Answer(b)
}

// Refuse answers gets that no lane took.
func (b *Batch[T]) Refuse(code proto.ErrCode) {
	for i := range b.Calls {
		b.gets.Refuse(&b.Calls[i], code)
	}
}

// Release gives the job back for reuse, too.
func (b *Batch[T]) Release() {
	for _, s := range b.from {
		s.Owner.Release()
	}
	b.reset()
	if g := b.gets; len(g.free) < maxJobs {
		g.free = append(g.free, b)
	}
}

// Drop has nothing to release.
func (b *Batch[T]) Drop() {}

// Flow implements readlane.Owned.
func (b *Batch[T]) Flow() *fairshare.Flow { return b.gets.Flow(&b.Calls[0]) }

// callBytes estimates the memory of a get besides its key.
const callBytes = 256

// Bytes and the following methods implement readlane.Sheddable.
func (b *Batch[T]) Bytes() int { return len(b.Calls)*callBytes + cap(b.Arenas().Keys) }

// Continues is false, because a get has a single step.
func (b *Batch[T]) Continues() bool { return false }

// Obsolete reports whether all gets are obsolete.
func (b *Batch[T]) Obsolete(now int64) (why fairshare.Reason, all bool) {
	for i := range b.Calls {
		if why, all = b.gets.Obsolete(&b.Calls[i], now); !all {
			break
		}
	}
	return why, all
}

// CountShed counts every get.
func (b *Batch[T]) CountShed(why fairshare.Reason) {
	for i := range b.Calls {
		b.gets.Flow(&b.Calls[i]).Shed(why)
	}
}
