// Package turnqueue holds the work that a loop postpones because its table has used its share of
// the turn; see package fairshare. Reads wait here as requests. Writes wait in their partition's
// queue, which keeps their order, so only the partition is listed here.
//
// The package does not interpret requests.
package turnqueue

import (
	"slices"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

// Config holds the dependencies of a loop's queues.
type Config struct {
	Ledger *fairshare.Ledger
	Memory *membudget.Budget
	Clock  func() int64
	// MaxWait is timelimit.Limits.Queue.
	MaxWait time.Duration
	// Serve executes a read that has waited, and Refuse answers a read that is shed.
	Serve     func(session.Dest, *proto.Request)
	Refuse    func(*session.Call, proto.ErrCode)
	Abandoned func(d *session.Dest, seq uint64) bool
	// Wake has ServeReads called in the next turn, which must come at once.
	Wake func()
}

// Writer is a partition whose writes wait for time on the loop.
type Writer interface{ Resume() }

// Queues are the queues of a loop. Only that loop may use them.
type Queues struct {
	Config

	readers []*readQueue
	spare   *readQueue
	writers []*writeQueue
	serving *proto.Request // the read that Serve is executing
	woken   bool
}

type readQueue struct {
	flow   *fairshare.Flow
	reads  fairshare.Queue[read]
	memory membudget.Account
}

type read struct {
	dest  session.Dest
	req   proto.Request // its slices point into frame
	frame []byte
	since int64
}

type writeQueue struct {
	flow *fairshare.Flow
	// writers go before those that have had some of the table's time since the last resumption.
	writers, served []Writer
}

const (
	// MaxReads is the number of reads that one table may have waiting for a loop.
	MaxReads = 1 << 16
	// readBytes is the memory of a waiting read besides its frame, in a ring that is half empty.
	readBytes = 640
	// keptFrame is the largest buffer that a slot keeps.
	keptFrame = 256
	// shedCost makes the refusal of a long queue take turns too.
	shedCost = time.Microsecond
)

// Admit reports whether a read may be executed now. Otherwise it is queued or shed.
func (q *Queues) Admit(flow *fairshare.Flow, d *session.Dest, req *proto.Request) bool {
	if req == q.serving || flow.Waiting == 0 && flow.Credit() > 0 {
		if req.Code == proto.CodeTTL { // the meta leader tests every partition with it, even in idle tables
			flow.Probe()
		} else {
			flow.Request()
		}
		return true
	}
	q.postpone(flow, d, req)
	return false
}

func (q *Queues) postpone(flow *fairshare.Flow, d *session.Dest, req *proto.Request) {
	queue, size := q.readQueueOf(flow), len(req.Args)+len(req.Name)+len(req.Header)
	switch {
	case flow.Waiting >= MaxReads:
		q.shed(flow, fairshare.QueueFull, d, req)
		return
	case !queue.memory.Reserve(readBytes + size):
		q.shed(flow, fairshare.NoMemory, d, req)
		return
	}
	r := queue.reads.Push()
	r.dest, r.req, r.since = *d, *req, q.Clock()
	r.frame = append(append(append(slices.Grow(r.frame[:0], size), req.Args...), req.Name...), req.Header...)
	name := len(req.Args) + len(req.Name)
	r.req.Args, r.req.Name = r.frame[:len(req.Args):len(req.Args)], r.frame[len(req.Args):name:name]
	if req.Header != nil {
		r.req.Header = r.frame[name:]
	}
	r.req.User = nil // Dest has the principal
	flow.Waiting++
	queue.reads.BeginWait()
}

func (q *Queues) readQueueOf(flow *fairshare.Flow) *readQueue {
	for _, queue := range q.readers {
		if queue.flow == flow {
			return queue
		}
	}
	queue := q.spare
	q.spare = nil
	if queue == nil {
		queue = new(readQueue)
	}
	queue.flow, queue.memory = flow, q.Memory.Account(membudget.Requests, flow.Owner)
	queue.reads.Assign(flow.Account)
	q.readers = append(q.readers, queue)
	return queue
}

func (q *Queues) shed(flow *fairshare.Flow, why fairshare.Reason, d *session.Dest, req *proto.Request) {
	flow.Shed(why)
	q.Refuse(&session.Call{Dest: *d, To: req.ReplyTo()}, proto.ErrBusy)
}

// ServeReads executes the waiting reads of each table, as far as its share of this turn allows.
func (q *Queues) ServeReads() {
	q.woken = false
	q.serveReads(false)
}

// Flush executes all waiting reads, for a loop that is about to stop and therefore refuses them.
func (q *Queues) Flush() { q.serveReads(true) }

func (q *Queues) serveReads(all bool) {
	now := q.Clock()
	for i := 0; i < len(q.readers); i++ {
		queue := q.readers[i]
		for flow := queue.flow; flow.Waiting > 0 && (all || flow.Credit() > 0); {
			q.serveOldest(queue, now)
		}
	}
	q.readers = slices.DeleteFunc(q.readers, func(queue *readQueue) bool {
		if queue.flow.Waiting > 0 {
			return false
		}
		queue.flow, q.spare = nil, queue
		return true
	})
}

func (q *Queues) serveOldest(queue *readQueue, now int64) {
	flow, r := queue.flow, queue.reads.At(0)
	gone := q.Abandoned(&r.dest, r.req.Seq)
	late := gone || r.dest.Expired(now) || now-r.since > int64(q.MaxWait)
	queue.reads.EndWait(r.since, now, late)
	switch {
	case gone:
		flow.Charge(shedCost)
		q.shed(flow, fairshare.Abandoned, &r.dest, &r.req)
	case late || queue.reads.Exceeded(r.since, now):
		flow.Charge(shedCost)
		q.shed(flow, fairshare.Expired, &r.dest, &r.req)
	default:
		q.serving = &r.req
		q.Serve(r.dest, &r.req)
		q.serving = nil
	}
	r = queue.reads.At(0) // the ring may have grown
	queue.memory.Release(readBytes + len(r.frame))
	if cap(r.frame) > keptFrame {
		r.frame = nil
	}
	*r = read{frame: r.frame}
	queue.reads.Advance()
	queue.reads.Trim()
	flow.Waiting--
}

// Yield has a partition resumed in a turn in which its table has time again. served says that the
// partition has evaluated writes in this turn.
func (q *Queues) Yield(flow *fairshare.Flow, w Writer, served bool) {
	i := slices.IndexFunc(q.writers, func(queue *writeQueue) bool { return queue.flow == flow })
	if i < 0 {
		i, q.writers = len(q.writers), append(q.writers, &writeQueue{flow: flow})
	}
	queue := q.writers[i]
	if served {
		queue.served = append(queue.served, w)
	} else {
		queue.writers = append(queue.writers, w)
	}
}

// EndTurn is the last call of a turn. It resumes the partitions that may write in the next turn.
func (q *Queues) EndTurn(now int64) {
	q.Ledger.EndTurn(now)
	if len(q.readers)+len(q.writers) == 0 {
		return
	}
	q.writers = slices.DeleteFunc(q.writers, func(queue *writeQueue) bool {
		if queue.flow.Credit() <= 0 {
			return false
		}
		for _, w := range append(queue.writers, queue.served...) {
			w.Resume()
		}
		return true
	})
	if !q.woken {
		q.woken = true
		q.Wake()
	}
}
