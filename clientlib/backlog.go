package clientlib

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// backlog queues the Async reads, or writes, that did not fit into a server's pipeline. One
// goroutine, which runs while the queue is non-empty, starts them in order as slots become free, so
// that the pipeline stays full.
type backlog struct {
	mu      sync.Mutex
	waiting []*queued // guarded by mu
	feeding bool      // guarded by mu
}

// queued is an operation waiting for a pipeline slot. The goroutine that sets taken owns its call.
type queued struct {
	table   *Table
	call    *pending
	taken   atomic.Bool
	started chan struct{} // closed when the operation has been started
}

// enqueue adds to the backlog a call that has just failed with ErrPipelineFull and has no waiter
// yet.
func (t *Table) enqueue(p *pending) *queued {
	<-p.ended
	q := &queued{table: t, call: p, started: make(chan struct{})}
	p.conn.Load().node.queue(q)
	return q
}

func (n *node) queue(q *queued) {
	of := quotaOf(q.call.Code)
	b := &n.backlogs[of]
	b.mu.Lock()
	b.waiting = append(b.waiting, q)
	feed := !b.feeding
	b.feeding = true
	b.mu.Unlock()
	if feed && !n.client.spawn(func() { n.feed(of) }) {
		n.feed(of) // the client is closed, which ends them all
	}
}

// first removes and returns the oldest operation. If there is none it returns nil, and the calling
// goroutine must exit.
func (b *backlog) first() *queued {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) > 0 {
		q := b.waiting[0]
		b.waiting[0] = nil
		b.waiting = b.waiting[1:]
		if q.taken.CompareAndSwap(false, true) {
			return q
		}
	}
	b.waiting, b.feeding = nil, false
	return nil
}

// feed starts the queued operations. Those that get a slot at the same time are sent in one write.
func (n *node) feed(of quotaID) {
	c := n.client
	c.flusher.expect()
	defer c.flusher.leave(false)
	for {
		if cn := n.conn.Load(); cn != nil && cn.full(of) {
			c.flusher.leave(false) // flush, or no slot would become free
			cn.waitRoom(c.ctx, of)
			c.flusher.expect()
			if c.ctx.Err() == nil {
				continue
			}
		}
		q := n.backlogs[of].first()
		if q == nil {
			return
		}
		if !q.table.do(&q.call.Call) {
			close(q.started)
			continue
		}
		// Other calls took the free slots, or the partition has moved to another busy server.
		<-q.call.ended
		at := q.call.conn.Load().node
		q.taken.Store(false)
		at.queue(q)
	}
}

func (c *conn) full(of quotaID) bool {
	q := &c.quotas[of]
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err == nil && !c.room(q, q.held)
}

// wait blocks until the operation has been started. If ctx ends first, the operation fails unsent
// and wait returns false.
func (q *queued) wait(ctx context.Context) bool {
	select {
	case <-q.started:
		return true
	case <-ctx.Done():
	}
	if !q.taken.CompareAndSwap(false, true) {
		<-q.started
		return true
	}
	cause := ctx.Err()
	if errors.Is(cause, context.DeadlineExceeded) {
		cause = ErrTimeout
	}
	q.call.table = q.table
	q.call.Err = q.call.failure(ErrRetriable, joined{cause, ErrPipelineFull})
	return false
}
