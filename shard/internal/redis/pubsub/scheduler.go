package pubsub

import (
	"slices"
	"time"

	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

// A request may cost any time: it has many events, each is matched against many patterns, and each
// match is copied to many subscribers. So a hub works in slices, and tables take turns. The cost
// delays only the requests of the same table, whose publishers wait for the results.

// Loop is the event loop of a Hub.
type Loop interface {
	// Now is the time of the loop's current turn, in nanoseconds.
	Now() int64
	After(d time.Duration, fn func()) (cancel func())
	// Account returns the account of a table ID.
	Account(table int32) *fairshare.Account
}

const (
	// sliceSteps is the work of a hub in one turn of the loop, in steps of redis.MatchCounting.
	sliceSteps = 128 << 10
	stepTime   = 3 * time.Nanosecond
	// waitInterval is how often a table that waits for a subscriber tries again.
	waitInterval = 2 * time.Millisecond

	// A table is behind if its queue exceeds one of these; see Result.Behind.
	behindTime  = 1500 * time.Millisecond
	behindBytes = 4 << 20
	// maxQueueBytes bounds the queue of a table. Further requests are dropped.
	maxQueueBytes = 64 << 20
)

// work is a request that a hub handles step by step.
type work interface {
	// advance deducts its cost from steps, and stops when none are left.
	advance(h *Hub, result *Result, steps *int) progress
}

type progress uint8

const (
	finished progress = iota
	unfinished
	waiting // for a subscriber
)

type job struct {
	work
	result *Result
	done   func(*Result)
	since  int64
	bytes  int
}

// tableQueue holds the unfinished requests of a table, in order.
type tableQueue struct {
	name    string
	account *fairshare.Account
	jobs    []job
	memory  membudget.Account
}

// scheduler is the part of a Hub that divides its time.
type scheduler struct {
	queues    []*tableQueue // the next one first
	turn      int64         // for which steps are left
	steps     int
	scheduled bool
}

// Handle delivers the events of a request, or answers its query, after the earlier requests of its
// table. It calls done, possibly at once, and does not modify the request.
func (h *Hub) Handle(r *Request, done func(*Result)) {
	now := h.Loop.Now()
	j := job{result: new(Result), done: done, since: now}
	if r.Query != nil {
		j.work = &search{query: r.Query, table: r.Table}
	} else {
		j.work = newDelivery(h, r, j.result)
	}
	if now != h.turn {
		h.turn, h.steps = now, sliceSteps
	}
	i := slices.IndexFunc(h.queues, func(q *tableQueue) bool { return q.name == r.Table })
	if i < 0 {
		if j.advance(h, j.result, &h.steps) == finished {
			done(j.result)
			return
		}
		q := &tableQueue{name: r.Table, account: h.Loop.Account(r.App)}
		q.memory = h.Memory.Account(membudget.Requests, q.account.Owner)
		i, h.queues = len(h.queues), append(h.queues, q)
	}
	h.queues[i].add(j, r.size())
	h.schedule(0)
}

func (q *tableQueue) add(j job, bytes int) {
	j.bytes = bytes
	switch {
	case len(q.jobs) == 0: // it has begun
		q.memory.Force(bytes)
	case q.memory.Held()+bytes > maxQueueBytes:
		q.drop(j, fairshare.QueueFull)
		return
	case !q.memory.Reserve(bytes):
		q.drop(j, fairshare.NoMemory)
		return
	}
	q.jobs = append(q.jobs, j)
}

func (q *tableQueue) drop(j job, why fairshare.Reason) {
	q.account.Shed(why)
	j.done(&Result{Incomplete: true, Behind: true})
}

func (h *Hub) schedule(after time.Duration) {
	if !h.scheduled && len(h.queues) > 0 {
		h.scheduled = true
		h.Loop.After(after, h.runSlice)
	}
}

// runSlice gives a slice to the next table that does not wait for a subscriber.
func (h *Hub) runSlice() {
	pause, steps := waitInterval, sliceSteps
	for left := len(h.queues); left > 0 && steps > 0; left-- {
		q, before := h.queues[0], steps
		if q.run(h, &steps) != waiting {
			pause = 0
		}
		q.account.Writes.Charge(time.Duration(before-steps) * stepTime)
		h.queues = slices.Delete(h.queues, 0, 1)
		if len(q.jobs) > 0 {
			h.queues = append(h.queues, q)
		}
	}
	h.scheduled = false
	h.schedule(pause)
}

func (q *tableQueue) run(h *Hub, steps *int) progress {
	for len(q.jobs) > 0 {
		j := q.jobs[0]
		if p := j.advance(h, j.result, steps); p != finished {
			return p
		}
		q.jobs[0], q.jobs = job{}, q.jobs[1:]
		q.memory.Release(j.bytes)
		if len(q.jobs) > 0 {
			j.result.Behind = q.memory.Held() > behindBytes || h.Loop.Now()-q.jobs[0].since > int64(behindTime)
		}
		j.done(j.result)
	}
	return finished
}
