package shard

import (
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/turnqueue"
	"pegasus/shard/internal/request/session"
)

// Tables take turns on a loop; see package fairshare. This file connects the data path to it.

// Reading the clock would cost too much for gets and plain writes, so their time is estimated.
const (
	getTime   = time.Microsecond
	writeTime = 2 * time.Microsecond
)

func newTurnQueues(sh *Shard) turnqueue.Queues {
	return turnqueue.Queues{Config: turnqueue.Config{
		MaxWait: sh.opts.Limits.Time.Queue,
		Ledger:  sh.ledger, Memory: sh.opts.Limits.memory, Clock: sh.clock, Refuse: sh.replies.Fail, Abandoned: sh.replies.Abandoned,
		// The read was counted by the throttles before it was queued.
		Serve: func(d session.Dest, req *proto.Request) { sh.admit(d, req, true) },
		Wake:  func() { sh.deliverLater(nextTurn{}) },
	}}
}

// nextTurn makes the loop continue with the postponed work.
type nextTurn struct{}

func (nextTurn) deliver(sh *Shard) { sh.queues.ServeReads() }

// evaluateWrites evaluates the queued writes of a partition at its table's expense.
func evaluateWrites(p *partition) {
	if p.writes.Queue.Len() == 0 || p.writes.Queue.Reading {
		return
	}
	began := p.shard.clock()
	p.writes.Evaluate()
	p.account.Writes.Charge(time.Duration(p.shard.clock() - began))
}

// firstSlice returns the budget of a read on the loop. A Redis command that exceeds it starts over
// in a lane, and a read that joins a long queue may be shed there. So under load less is risked.
func firstSlice(p *partition) engine.SliceLimit {
	budget := loopBudget
	switch flow := &p.account.Reads; {
	case p.shard.reads.Congested(flow):
		budget.MaxRows /= 16
	case flow.Restricted():
		budget.MaxRows /= 4
	}
	if p.account.Restricted() {
		budget.MaxBytes = fairshare.RestrictedReply
	}
	return budget
}

// Bulky implements readlane.Bulky.
func (j *rangeJob) Bulky() bool {
	bytes := j.read.Size()
	if r, ok := j.read.(interface{ Expected() int }); ok {
		bytes = max(bytes, r.Expected())
	}
	return bytes > fairshare.RestrictedReply/2 // a slice counts stored bytes, which may be more
}

// shedsAtOnce refuses a read that would probably be shed in a lane's queue, and reports whether it
// did. The first slices of such reads would otherwise take most of the processor.
func shedsAtOnce(p *partition, d session.Dest, req *proto.Request) bool {
	flow := &p.account.Reads
	if !flow.MostlyOffLoop() || !p.shard.reads.Overloaded(flow, p.shard.recent()) {
		return false
	}
	flow.Shed(fairshare.QueueFull)
	flow.Charge(getTime)
	p.shard.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
	return true
}

// obsolete reports whether no client waits for the reply to a read that has not started.
func obsolete(sh *Shard, c *session.Call, now int64) (fairshare.Reason, bool) {
	if sh.replies.Abandoned(&c.Dest, c.To.Seq) {
		return fairshare.Abandoned, true
	}
	return fairshare.Expired, c.Expired(now)
}

// Flow implements readlane.Owned.
func (j *rangeJob) Flow() *fairshare.Flow { return &j.partition.account.Reads }

// readStateBytes estimates the buffers of a read that has had its first slice.
const readStateBytes = 12 << 10

// Bytes and the following methods implement readlane.Sheddable.
func (j *rangeJob) Bytes() int { return readStateBytes + j.argBytes }

// Continues protects a scan, which loses its position if a batch is shed.
func (j *rangeJob) Continues() bool { return j.call.To.Code == proto.CodeScan }

// Obsolete lets a read that has started use all of its client's timeout. It may be called in a
// lane.
func (j *rangeJob) Obsolete(now int64) (fairshare.Reason, bool) {
	c := j.call
	if j.ran != 0 || j.Continues() {
		c.Until = 0
		if j.timeout > 0 {
			c.Until = c.At + int64(j.timeout)
		}
	}
	return obsolete(j.partition.shard, &c, now)
}

func (j *rangeJob) CountShed(why fairshare.Reason) { j.partition.account.Shed(why) }

// cancelled is polled by a script in a lane, which stops once it returns true.
func (j *rangeJob) cancelled() bool {
	j.shedFor, j.shed = j.Obsolete(j.partition.shard.node.leases.now())
	return j.shed
}

func flowOfGet(g *getCall) *fairshare.Flow { return &g.p.account.Reads }

func obsoleteGet(g *getCall, now int64) (fairshare.Reason, bool) {
	return obsolete(g.p.shard, &g.call, now)
}
