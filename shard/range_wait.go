package shard

import (
	"time"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

// A read with large results must reserve reply memory before it finishes; see package membudget. A
// scan that gets none ends its batch early. Other reads discard their results and wait for their
// turn.

// firstRoom is a read's first reservation beyond membudget.Free. Most reads need no more; the
// others then reserve the maximum size of their reply.
const firstRoom = 1 << 20

// slice runs the read for one time slice, reserving memory while it is available. It may be called
// in a lane.
func (j *rangeJob) slice(tier engine.Tier, budget engine.SliceLimit) {
	for {
		j.state, j.err = j.read.Run(tier, budget)
		if j.state != rrdb.Crowded {
			return
		}
		want := j.wants()
		if j.take(want) {
			j.allow(want)
			continue
		}
		if s, ok := j.read.(*rrdb.Scanner); ok {
			j.state = s.Cut()
		}
		return
	}
}

// take reports whether the reservation could be raised to a size.
func (j *rangeJob) take(room int) bool {
	m, c, more := j.memory(), j.call.Conn(), room-j.room
	return !j.late(1) && (j.hadTurn && m.Extend(c, j.room, more) || m.Take(c, more) || m.TakeSpare(c, more))
}

// growInLane lets a read that cannot pause reserve memory while it runs.
func (j *rangeJob) growInLane() {
	if r, ok := j.read.(interface{ GrowIn(rrdb.Room) }); ok {
		r.GrowIn(j)
	}
}

// Grow implements rrdb.Room.
func (j *rangeJob) Grow(bytes int) (granted int) {
	if want := min(bytes+bytes/2, keystore.MaxReadBytes); bytes > max(j.room, membudget.Free) && j.take(want) {
		j.room = want
		j.read.Allow(want)
	}
	return max(j.room, membudget.Free)
}

func (j *rangeJob) memory() *membudget.Budget { return j.partition.shard.opts.Limits.memory }

// wants returns the size of the read's next reservation.
func (j *rangeJob) wants() int {
	if most := j.read.Most(); j.room > 0 || most < firstRoom {
		return most
	}
	return firstRoom
}

// allow passes a reservation to the read. A reservation of its maximum reply size lifts the limit.
func (j *rangeJob) allow(room int) {
	j.room = room
	if room >= j.read.Most() {
		room = 0
	}
	j.read.Allow(room)
}

// late reports whether a fraction of the client's timeout has passed.
func (j *rangeJob) late(part time.Duration) bool { return j.left(part) <= 0 }

// left returns the time until a fraction of the client's timeout has passed.
func (j *rangeJob) left(part time.Duration) time.Duration {
	timeout := j.timeout
	if timeout <= 0 {
		timeout = j.partition.shard.opts.Limits.Time.Client
	}
	return timeout/part - time.Duration(j.partition.shard.node.leases.now()-j.call.At)
}

// returnRoom releases the reservation. The memory that the reply still holds has been counted by
// then.
func (j *rangeJob) returnRoom() {
	if j.room > 0 {
		j.memory().Return(j.call.Conn(), j.room)
		j.room = 0
	}
}

// wait queues the read for memory, for at most half of the client's timeout, so that the client can
// still retry.
func (j *rangeJob) wait() {
	p, sh, want := j.partition, j.partition.shard, j.wants()
	j.read.Restart()
	j.returnRoom()
	left := j.left(2)
	if left <= 0 {
		j.Refuse(proto.ErrCapacityExceeded)
		return
	}
	store := p.committed.Upkeep()
	r := &membudget.Request{Conn: j.call.Conn(), Bytes: want, Order: j.call.To.Seq}
	timer := sh.loop.After(left, func() {
		if j.memory().GiveUp(r) {
			j.Refuse(proto.ErrCapacityExceeded)
		}
	})
	r.Done = func(granted bool) {
		sh.call(func() {
			sh.loop.Cancel(timer)
			switch {
			case !granted: // the connection is closed
				j.read.Close()
				sh.replies.Silence(&j.call.Dest)
				return
			case !p.available() || p.committed.Upkeep() != store:
				j.room = want
				j.Refuse(proto.ErrInvalidState)
				return
			}
			j.allow(want)
			j.hadTurn = true
			j.submitted, j.ran = sh.clock(), 0
			sh.reads.SubmitLong(j)
		})
	}
	j.memory().Wait(r)
}

// After every change of its group, a primary answers no reads until all members have confirmed the
// new ballot. Clients retry other reads, but Apache's Go client ends a scan at the first rejection.
// So scans wait for the change to complete.

const scanWaitPause = 5 * time.Millisecond

// postponeScan delays a scan request if the replica may be able to serve or relay it soon, and
// reports whether it did. Half of the client's timeout is left for a retry. The request shares the
// bound of throttled requests, beyond which it gets ERR_BUSY, and is not counted in the read rate.
func postponeScan(p *partition, d session.Dest, req *proto.Request) bool {
	if req.Code != proto.CodeGetScanner && req.Code != proto.CodeScan || p == nil || !p.life.Open() {
		return false
	}
	sh := p.shard
	// The sender of a relayed request may have learned first that this replica is the primary.
	if !req.Relayed && p.replica.Role() != consensus.Primary && p.assigned.Wanted().Primary != sh.node.id {
		return false
	}
	limit := sh.opts.Limits.Time.ScanWait
	if req.TimeoutMS > 0 {
		limit = min(limit, time.Duration(req.TimeoutMS)*time.Millisecond/2)
	}
	if sh.clock()-d.At >= int64(limit) {
		return false
	}
	sh.delay(d, req, throttleVerdict{After: scanWaitPause})
	return true
}

// discard drops a result that the replica may no longer return. The batch of a scan is read again
// if that repeats no record; any other read is rejected.
func (j *rangeJob) discard() {
	p, sh := j.partition, j.partition.shard
	scanner, _ := j.read.(*rrdb.Scanner)
	reopens := scanner != nil && scanner.FollowsRecords()
	j.read.Close()
	switch {
	case j.opening != nil:
		sh.admit(j.call.Dest, j.opening, true)
	case reopens:
		answerNoScanner(p, &j.call)
	default:
		sh.replies.Fail(&j.call, proto.ErrInvalidState)
	}
}

// answerNoScanner makes the client open its scan again, behind the last record that it has
// received.
func answerNoScanner(p *partition, c *session.Call) {
	buf, mark := p.shard.replies.Begin(c)
	p.shard.replies.End(c, rrdb.AppendNoScannerReply(buf, p.FreshEnv()), mark)
}
