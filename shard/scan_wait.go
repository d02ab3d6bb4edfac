package shard

import (
	"time"

	"pegasus/consensus"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/session"
)

// After every change of its group, a primary answers no reads until all members have confirmed the
// new ballot. Clients retry other reads, but Apache's Go client ends a scan at the first rejection.
// So scans wait for the change to complete.

const (
	// maxScanWait outlasts the removal of a silent secondary with the default grace period.
	maxScanWait   = 3 * time.Second
	scanWaitPause = 5 * time.Millisecond
)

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
	limit := maxScanWait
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

// answerNoScanner makes the client open its scan again, behind the last record that it has received.
func answerNoScanner(p *partition, c *session.Call) {
	buf, mark := p.shard.replies.Begin(c)
	p.shard.replies.End(c, rrdb.AppendNoScannerReply(buf, p.FreshEnv()), mark)
}
