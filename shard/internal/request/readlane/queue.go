package readlane

import (
	"slices"
	"time"

	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
)

// queue holds the jobs that wait for the workers of a lane, by flow. The next worker goes to the
// flow that has the fewest, and among those to the flow that has used the least time.
type queue struct {
	flows   []*flowQueue // those with waiting or running jobs
	free    []*flowQueue
	waiting int
}

type flowQueue struct {
	flow    *fairshare.Flow
	reads   fairshare.Queue[*Read]
	memory  membudget.Account
	running int
	used    time.Duration
	typical time.Duration // moving average of a job's time
}

// find returns the queue of a flow, or nil if the flow has no jobs.
func (q *queue) find(flow *fairshare.Flow) *flowQueue {
	for _, f := range q.flows {
		if f.flow == flow {
			return f
		}
	}
	return nil
}

// join returns the queue of a flow. A flow that was idle has saved up no time.
func (q *queue) join(flow *fairshare.Flow, memory *membudget.Budget) *flowQueue {
	if f := q.find(flow); f != nil {
		return f
	}
	if len(q.free) == 0 {
		q.free = append(q.free, new(flowQueue))
	}
	f := q.free[len(q.free)-1]
	q.free = q.free[:len(q.free)-1]
	f.flow, f.used, f.typical = flow, 0, 0
	f.memory = memory.Account(membudget.Requests, flow.Owner)
	f.reads.Assign(flow.Account)
	for i, other := range q.flows {
		if i == 0 || other.used < f.used {
			f.used = other.used
		}
	}
	q.flows = append(q.flows, f)
	return f
}

// maxFree bounds the idle flow queues that are kept for reuse.
const maxFree = 16

// leaveIfIdle forgets a flow that has no jobs.
func (q *queue) leaveIfIdle(f *flowQueue) {
	i := slices.Index(q.flows, f)
	if i < 0 || f.running+f.reads.Len() > 0 {
		return
	}
	q.flows = slices.Delete(q.flows, i, i+1)
	f.flow = nil
	if len(q.free) < maxFree {
		q.free = append(q.free, f)
	}
}

func (q *queue) push(f *flowQueue, read *Read) {
	*f.reads.Push(), read.from = read, f
	q.waiting++
}

// pop removes the oldest job of the next eligible flow in turn. It returns nil if there is none.
func (q *queue) pop(eligible func(*flowQueue) bool) *Read {
	var next *flowQueue
	for _, f := range q.flows {
		if f.reads.Len() > 0 && (next == nil || f.running < next.running || f.running == next.running && f.used < next.used) && eligible(f) {
			next = f
		}
	}
	if next == nil {
		return nil
	}
	read := next.reads.Pop()
	next.reads.Trim()
	next.memory.Release(read.bytes)
	q.waiting--
	return read
}
