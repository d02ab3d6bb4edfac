package shard

import (
	"fmt"
	"sync/atomic"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/readlane"
)

// Blocking work runs in a lane, and its result returns to the loop as a message.

// background runs job in the node's background lane; the message that it returns is delivered on
// this loop.
func (sh *Shard) background(job func() message) { sh.lane(sh.node.background, job) }

// RunAsync runs job in a lane while the store stays open, and then runs the returned function on
// the loop.
func (p *partition) RunAsync(l *lane.Lane, job func() (done func())) {
	p.Hold()
	p.shard.lane(l, func() message {
		done := job()
		return onLoop(func() {
			done()
			p.Release()
		})
	})
}

// Post schedules fn on the loop. It may be called from any goroutine.
func (p *partition) Post(fn func()) { p.shard.call(fn) }

// deliverLater posts a message that must not be lost. It fails only if the loop has stopped; a
// message that owns resources then releases them in its drop method.
func (sh *Shard) deliverLater(m message) {
	if err := sh.loop.PostMust(m); err != nil {
		sh.logger.Debug("message to a stopped shard", zap.String("type", fmt.Sprintf("%T", m)))
		if d, ok := m.(interface{ drop() }); ok {
			d.drop()
		}
	}
}

func (sh *Shard) lane(l *lane.Lane, job func() message) {
	if err := l.Submit(func() { sh.deliverLater(job()) }); err != nil {
		// The queue is longer than a node's partitions can fill, so it rejects a job only when the
		// node stops.
		sh.logger.Debug("lane refused a job", zap.Error(err))
	}
}

// call schedules fn on the loop.
func (sh *Shard) call(fn func()) { sh.deliverLater(onLoop(fn)) }

// askAll runs each on every loop, and then passes done to home. Each call writes to its own slot,
// so no lock is needed.
func (n *Node) askAll(home func(done func()), each func(*Shard), done func()) {
	waiting := new(atomic.Int32)
	waiting.Store(int32(len(n.shards)))
	for _, sh := range n.shards {
		sh.call(func() {
			each(sh)
			if waiting.Add(-1) == 0 {
				home(done)
			}
		})
	}
}

// forPartitions schedules fn for every partition, on its loop.
func (n *Node) forPartitions(fn func(*partition)) {
	for _, sh := range n.shards {
		sh.call(func() {
			for _, p := range sh.partitions {
				fn(p)
			}
		})
	}
}

// borrowStore lends a replica's store to a goroutine; see encrypt.Rewriter.Borrow.
func (n *Node) borrowStore(g proto.GPID) (engine.Upkeep, func(flushed proto.Decree)) {
	sh, lent := n.owner(g), make(chan engine.Upkeep, 1)
	release := func(flushed proto.Decree) {
		sh.call(func() {
			if p := sh.partitions[g]; p != nil {
				p.noteFlushed(flushed)
				p.Release()
			}
		})
	}
	sh.deliverLater(&borrowStore{g, lent})
	select {
	case store := <-lent:
		return store, release
	case <-n.life.Done():
		// The loop may still lend the store, which must then be released.
		go func() {
			if <-lent != nil {
				release(0)
			}
		}()
		return nil, nil
	}
}

// borrowStore borrows the store of a replica from its shard.
type borrowStore struct {
	gpid proto.GPID
	lent chan engine.Upkeep // capacity 1; nil if the store is not open
}

func (m *borrowStore) drop() { m.lent <- nil }

func (m *borrowStore) deliver(sh *Shard) {
	p := sh.partitions[m.gpid]
	if p == nil || sh.draining || p.settled() == nil {
		m.lent <- nil
		return
	}
	p.Hold()
	m.lent <- p.committed.Upkeep()
}

// laneRead is a read that comes back from its lane.
type laneRead readlane.Read

func (r *laneRead) deliver(*Shard) { (*readlane.Read)(r).Back() }

func (r *laneRead) drop() { (*readlane.Read)(r).Drop() }

// requests counts the work that long reads must leave time for: client requests and this shard's
// log records, including those of other primaries. The count includes the replies of long reads.
func (sh *Shard) requests() uint64 {
	return sh.stats.Gets + sh.stats.Writes + sh.stats.Ranges + sh.logMeter.Took.Count()
}

// oneStore implements Hold and Release of readlane.Job for a job that reads one partition's store.
type oneStore struct{ partition *partition }

func (s oneStore) Hold()    { s.partition.Hold() }
func (s oneStore) Release() { s.partition.Release() }
