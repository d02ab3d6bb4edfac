package redisserver

import (
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// This file handles the calls that wait: for room in the window, for a retry, or for their reply.

// overloadedReply is the reply to a command that was refused as busy until its time limit. It is an
// ERR, because clients take BUSY for a running script, and repeat a command at once after TRYAGAIN.
const overloadedReply = "-ERR ERR_BUSY the server is overloaded or the table is throttled: the command was not executed\r\n"

const (
	// maxReroutePause bounds the pause of a request that waits for a new route, because a refresh
	// of the routes does not wake it.
	maxReroutePause = 100 * time.Millisecond
	// minBusyRetryTime is the time that a retry at a busy server must have. With less, a write
	// could end with an unknown outcome.
	minBusyRetryTime = time.Second
	// recheckInterval is how often waiting calls check whether the others have returned.
	recheckInterval = 4 * time.Millisecond
)

// deadline returns when a call times out. Time in which the connection's earlier commands are
// executed does not count.
func (l *callList) deadline(call *Call) int64 {
	limit := l.conn.server.Limits.Reply
	if call.hasFailoverLimit || call.inFlight && call.retry.Identified() { // an overloaded primary would refuse it
		limit = l.conn.server.Limits.Failover
	}
	if call.isCrossTag && call.hasFailoverLimit && call.inFlight && call.isWrite { // likewise, after its last retry
		limit += l.conn.server.Limits.Reply
	}
	start := max(call.firstAttemptAt, l.progress.restartedAt(call.firstSeq))
	if call.inFlight {
		start = max(start, l.progress.replyProgressAt)
	}
	return start + int64(limit+call.transferTime())
}

// maxTimeLimit returns the longest time limit of a call.
func (l *callList) maxTimeLimit() time.Duration {
	if l.conn.host.WriteIDs() == nil {
		return l.conn.server.Limits.Reply
	}
	return l.conn.server.Limits.Failover
}

// noteRefusal records why a call is not executed yet. Any reason but overload may be a fail-over,
// and a coordinator reports that of a participant as overload.
func (l *callList) noteRefusal(call *Call, code proto.ErrCode) {
	call.lastRefusal = code
	call.wasRerouted = call.wasRerouted || code == proto.ErrBusy && call.isCrossTag
	if code != proto.ErrBusy && code != proto.ErrCapacityExceeded || call.isCrossTag {
		call.hasFailoverLimit = l.maxTimeLimit() == l.conn.server.Limits.Failover
	}
	l.extendForSlowReaders(call)
}

// extendForSlowReaders stops the clock while clients have yet to read replies whose memory the
// waiting calls may need.
func (l *callList) extendForSlowReaders(call *Call) {
	if call.lastRefusal == proto.ErrCapacityExceeded && l.expectsRoom(call) {
		l.progress.slowReaderAt = l.conn.host.Now()
	}
}

// retryOrFail decides whether a failed call is retried.
func (l *callList) retryOrFail(call *Call, outcome route.Outcome, code proto.ErrCode) {
	if code == proto.ErrTryAgain && call.retry.Identified() && l.retryBehindPredecessor(call) {
		return
	}
	l.noteRefusal(call, code)
	now := l.conn.host.Now()
	left := time.Duration(l.deadline(call) - now)
	if code == proto.ErrBusy {
		l.retryBusy(call, left, now)
		return
	}
	v := call.retry.classifyFailure(l, call.isWrite, outcome, code, left)
	call.wasRerouted = call.wasRerouted || code != proto.ErrCapacityExceeded && code != proto.ErrExpired && code != proto.ErrTryAgain
	if v.Suspect {
		call.table.Suspect(call.partition().index, call.routeMap)
		v.Pause = min(v.Pause, maxReroutePause)
		if d := &l.conn.departure; d.inputEnded && !d.forbidsWait(call.firstAttemptAt, now) {
			call.table.Hurry() // the call has only a second
		}
	}
	switch {
	case v.Late:
		l.timeOut(call)
	case v.Step == route.Doubtful:
		l.finishWithUnknownOutcome(call)
	case v.Step != route.Again:
		l.finish(call, errorText(code))
	case l.outage.isOverdue(call) && code != proto.ErrCapacityExceeded && code != proto.ErrExpired:
		l.finish(call, errorText(proto.ErrTimeout))
	default:
		l.scheduleRetry(call, v.Pause)
	}
}

// retryBehindPredecessor retries a write that was refused because the one before it is not
// executed, and gives it that write's refusal. It returns false if no predecessor is left.
func (l *callList) retryBehindPredecessor(call *Call) bool {
	before := l.predecessor(call, call.partition().index)
	if before == nil {
		return false
	}
	l.noteRefusal(call, before.lastRefusal)
	l.scheduleRetry(call, recheckInterval)
	return true
}

// retryBusy retries a call that was shed or throttled. The whole connection pauses, for longer each
// time, and then sends fewer requests.
func (l *callList) retryBusy(call *Call, left time.Duration, now int64) {
	if l.outage.isOverdue(call) {
		l.finish(call, call.notExecutedReply())
		return
	}
	var pause time.Duration
	if !l.retryPaused {
		pause = l.rand.Spread(l.window.backOff(now))
	}
	if left < pause+minBusyRetryTime && l.window.inFlight == 0 { // otherwise it may get more time
		l.timeOut(call)
		return
	}
	l.scheduleRetry(call, pause)
}

// finishWithUnknownOutcome ends a write that may have been executed.
func (l *callList) finishWithUnknownOutcome(call *Call) {
	l.markOvertaken(call)
	call.retry.releaseID()
	l.finish(call, []byte(unknownOutcomeReply))
}

// scheduleRetry schedules a retry. No further commands are accepted until then, and all later calls
// must have returned first, so that calls are sent in command order again.
func (l *callList) scheduleRetry(call *Call, pause time.Duration) {
	l.addWaiting(call)
	if !l.retryPaused {
		l.retryPaused = true
		l.conn.host.After(pause, l.endRetryPause)
	}
}

// addWaiting lists a call for sendWaiting.
func (l *callList) addWaiting(call *Call) {
	at := len(l.waiting)
	for at > 0 && l.waiting[at-1].firstSeq-call.firstSeq > 0 {
		at--
	}
	call.isWaiting = true
	l.waiting = slices.Insert(l.waiting, at, call)
}

// endRetryPause ends the pause before a retry.
func (l *callList) endRetryPause() {
	if l.window.inFlight > 0 {
		l.conn.host.After(recheckInterval, l.endRetryPause)
		return
	}
	l.retryPaused = false
	l.sendWaiting()
}

// sendWaiting sends the waiting calls that the window admits. A call that was overtaken by a later
// write to the same key fails, because it would undo that write.
func (l *callList) sendWaiting() {
	if l.retryPaused || len(l.waiting) == 0 {
		return
	}
	list, now := l.waiting, l.conn.host.Now()
	l.waiting = nil
	for ; len(list) > 0; list = list[1:] {
		call := list[0]
		if l.find(call.firstSeq) != call { // it has expired
			continue
		}
		if !l.canSendNow(call, now) || l.retryPaused && l.window.isBackingOff(now) {
			break
		}
		call.isWaiting = false
		switch {
		case call.lastRefusal == proto.ErrBusy && l.deadline(call)-now < int64(minBusyRetryTime):
			l.timeOut(call)
		case !call.isWrite || !call.isOvertaken:
			l.send(call)
		case call.lastRefusal == proto.ErrBusy:
			l.finish(call, call.notExecutedReply())
		default:
			l.finish(call, []byte(tryAgainReply))
		}
	}
	if len(l.waiting) > 0 {
		list = append(l.waiting, list...)
	}
	l.waiting = list
	if len(list) == 0 {
		l.conn.resumeInput()
	}
}

// notExecutedReply returns the reply to a call whose latest request was not executed or only read.
func (c *Call) notExecutedReply() []byte {
	switch {
	case c.lastRefusal != proto.ErrBusy:
		return errorText(proto.ErrTimeout)
	case c.onResult != nil, c.isWrite && c.fixedPartition >= 0: // other requests of its command may have written
		return errorText(proto.ErrBusy)
	}
	return []byte(overloadedReply)
}

// timeOut ends a call that has reached its time limit, and makes the commands behind it overdue.
func (l *callList) timeOut(call *Call) {
	now, reply := l.conn.host.Now(), call.notExecutedReply()
	l.conn.stopIfInputEnded()
	l.outage.recordFailure(call.partition(), call.lastRefusal, now)
	if l.conn.hasBacklog {
		l.outage.markInputOverdue(now)
	}
	unknown := call.inFlight && call.isWrite
	l.markReturned(call)
	if unknown {
		l.finishWithUnknownOutcome(call)
	} else {
		l.finish(call, reply)
	}
}

// expire ends the calls that have timed out.
func (l *callList) expire() {
	l.expiryTimerSet = false
	now := l.conn.host.Now()
	next := now + int64(l.conn.server.Limits.Reply)
	for _, call := range l.waiting {
		l.extendForSlowReaders(call)
	}
	l.releaseOldWriteIDs(now)
	var late []*Call
	for _, call := range l.active[l.head:] {
		switch {
		case call == nil || !call.wasAttempted:
		case l.deadline(call) <= now:
			late = append(late, call)
		default:
			next = min(next, l.deadline(call))
		}
	}
	if len(late) == 1 && late[0].inFlight && !late[0].isWrite {
		l.conn.stopIfInputEnded()
		l.abandon(late[0]) // a single slow read says nothing about its partition
	} else {
		for _, call := range late {
			l.timeOut(call)
		}
	}
	if l.head < len(l.active) && !l.expiryTimerSet {
		l.expiryTimerSet = true
		l.conn.host.After(max(time.Duration(next-now), maxReroutePause), l.expire)
	}
}
