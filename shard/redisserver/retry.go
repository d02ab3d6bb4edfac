package redisserver

import (
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// This file handles the calls that wait: for room in the window, for a retry, or for their reply.

// overloadedReply is the reply to a command that was refused as busy until its time limit. It is an ERR,
// because clients take BUSY for a running script, and repeat a command at once after TRYAGAIN.
const overloadedReply = "-ERR ERR_BUSY the server is overloaded or the table is throttled: the command was not executed\r\n"

const (
	// maxReroutePause bounds the pause of a request that waits for a new route, because a refresh
	// of the routes does not wake it.
	maxReroutePause = 100 * time.Millisecond
	// minBusyRetry is the time that a retry at a busy server must have. With less, a write could
	// end with an unknown outcome.
	minBusyRetry = time.Second
	// againPause is how often waiting calls check whether the others have returned.
	againPause = 4 * time.Millisecond
)

// deadline returns when a call times out. Time in which the connection's earlier commands are
// executed does not count.
func (l *calls) deadline(call *Call) int64 {
	limit := l.conn.server.Limits.Reply
	if call.patient || call.sent && call.attempts.Identified() { // an overloaded primary would refuse it
		limit = l.conn.server.Limits.Failover
	}
	if call.crossing != nil && call.patient && call.sent && call.write { // likewise, after its last retry
		limit += l.conn.server.Limits.Reply
	}
	start := max(call.began, l.progress.before(call.place))
	if call.sent {
		start = max(start, l.progress.downloadAt)
	}
	return start + int64(limit+call.transferTime())
}

// longestWait returns the longest time limit of a call.
func (l *calls) longestWait() time.Duration {
	if l.conn.host.WriteIDs() == nil {
		return l.conn.server.Limits.Reply
	}
	return l.conn.server.Limits.Failover
}

// noteRefusal records why a call is not executed yet. Any reason but overload may be a fail-over,
// and a home reports that of a participant as overload.
func (l *calls) noteRefusal(call *Call, code proto.ErrCode) {
	call.refusal = code
	call.rerouted = call.rerouted || code == proto.ErrBusy && call.crossing != nil
	if code != proto.ErrBusy && code != proto.ErrCapacityExceeded || call.crossing != nil {
		call.patient = l.longestWait() == l.conn.server.Limits.Failover
	}
	l.awaitReader(call)
}

// awaitReader stops the clock while clients have yet to read replies whose memory the waiting calls
// may need.
func (l *calls) awaitReader(call *Call) {
	if call.refusal == proto.ErrCapacityExceeded && l.expectsRoom(call) {
		l.progress.readerAt = l.conn.host.Now()
	}
}

// retryOrFail decides whether a failed call is retried.
func (l *calls) retryOrFail(call *Call, outcome route.Outcome, code proto.ErrCode) {
	if code == proto.ErrTryAgain && call.attempts.Identified() && l.retryBehindPredecessor(call) {
		return
	}
	l.noteRefusal(call, code)
	now := l.conn.host.Now()
	left := time.Duration(l.deadline(call) - now)
	if code == proto.ErrBusy {
		l.retryBusy(call, left, now)
		return
	}
	v := call.attempts.judge(l, call.write, outcome, code, left)
	call.rerouted = call.rerouted || code != proto.ErrCapacityExceeded && code != proto.ErrExpired && code != proto.ErrTryAgain
	if v.Suspect {
		call.table.Suspect(call.partition().index, call.seen)
		v.Pause = min(v.Pause, maxReroutePause)
		if d := &l.conn.departure; d.ended && !d.forbidsWait(call.began, now) {
			call.table.Hurry() // the call has only a second
		}
	}
	switch {
	case v.Late:
		l.timeOut(call)
	case v.Step == route.Doubtful:
		l.giveUp(call)
	case v.Step != route.Again:
		l.finish(call, errorText(code))
	case l.outage.overdue(call) && code != proto.ErrCapacityExceeded && code != proto.ErrExpired:
		l.finish(call, errorText(proto.ErrTimeout))
	default:
		l.later(call, v.Pause)
	}
}

// retryBehindPredecessor retries a write that was refused because the one before it is not
// executed, and lets it share that write's fate. It returns false if there is none any more.
func (l *calls) retryBehindPredecessor(call *Call) bool {
	before := l.predecessor(call, call.partition().index)
	if before == nil {
		return false
	}
	l.noteRefusal(call, before.refusal)
	l.later(call, againPause)
	return true
}

// retryBusy retries a call that was shed or throttled. The whole connection pauses, for longer each
// time, and then sends fewer requests.
func (l *calls) retryBusy(call *Call, left time.Duration, now int64) {
	if l.outage.overdue(call) {
		l.finish(call, call.unexecuted())
		return
	}
	var pause time.Duration
	if !l.paused {
		pause = l.rand.Spread(l.window.backOff(now))
	}
	if left < pause+minBusyRetry && l.window.requests == 0 { // otherwise it may get more time
		l.timeOut(call)
		return
	}
	l.later(call, pause)
}

// giveUp ends a write that may have been executed.
func (l *calls) giveUp(call *Call) {
	l.overtake(call)
	call.attempts.release()
	l.finish(call, []byte(unknownOutcomeReply))
}

// later schedules a retry. No further commands are accepted until then, and all later calls must
// have returned first, so that calls are sent in command order again.
func (l *calls) later(call *Call, pause time.Duration) {
	l.wait(call)
	if !l.paused {
		l.paused = true
		l.conn.host.After(pause, l.again)
	}
}

// wait lists a call for sendWaiting.
func (l *calls) wait(call *Call) {
	at := len(l.waiting)
	for at > 0 && l.waiting[at-1].place-call.place > 0 {
		at--
	}
	call.waits = true
	l.waiting = slices.Insert(l.waiting, at, call)
}

// again ends the pause before a retry.
func (l *calls) again() {
	if l.window.requests > 0 {
		l.conn.host.After(againPause, l.again)
		return
	}
	l.paused = false
	l.sendWaiting()
}

// sendWaiting sends the waiting calls that the window admits. A call that was overtaken by a later
// write to the same key fails, because it would undo that write.
func (l *calls) sendWaiting() {
	if l.paused || len(l.waiting) == 0 {
		return
	}
	list, now := l.waiting, l.conn.host.Now()
	l.waiting = nil
	for ; len(list) > 0; list = list[1:] {
		call := list[0]
		if l.find(call.place) != call { // it has expired
			continue
		}
		if !l.admits(call, now) || l.paused && l.window.cautious(now) {
			break
		}
		call.waits = false
		switch {
		case call.refusal == proto.ErrBusy && l.deadline(call)-now < int64(minBusyRetry):
			l.timeOut(call)
		case !call.write || !call.passed:
			l.send(call)
		case call.refusal == proto.ErrBusy:
			l.finish(call, call.unexecuted())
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

// unexecuted returns the reply to a call whose latest request was not executed or only read.
func (c *Call) unexecuted() []byte {
	switch {
	case c.refusal != proto.ErrBusy:
		return errorText(proto.ErrTimeout)
	case c.then != nil, c.write && c.part >= 0: // other requests of its command may have written
		return errorText(proto.ErrBusy)
	}
	return []byte(overloadedReply)
}

// timeOut ends a call that has reached its time limit, and makes the commands behind it overdue.
func (l *calls) timeOut(call *Call) {
	now, reply := l.conn.host.Now(), call.unexecuted()
	l.conn.stop()
	l.outage.fail(call.partition(), call.refusal, now)
	if l.conn.hasBacklog {
		l.outage.begin(now)
	}
	unknown := call.sent && call.write
	l.returned(call)
	if unknown {
		l.giveUp(call)
	} else {
		l.finish(call, reply)
	}
}

// expire ends the calls that have timed out.
func (l *calls) expire() {
	l.timed = false
	now := l.conn.host.Now()
	next := now + int64(l.conn.server.Limits.Reply)
	for _, call := range l.waiting {
		l.awaitReader(call)
	}
	l.releaseStuck(now)
	var late []*Call
	for _, call := range l.list[l.next:] {
		switch {
		case call == nil || !call.attempted:
		case l.deadline(call) <= now:
			late = append(late, call)
		default:
			next = min(next, l.deadline(call))
		}
	}
	if len(late) == 1 && late[0].sent && !late[0].write {
		l.conn.stop()
		l.abandon(late[0]) // a single slow read says nothing about its partition
	} else {
		for _, call := range late {
			l.timeOut(call)
		}
	}
	if l.next < len(l.list) && !l.timed {
		l.timed = true
		l.conn.host.After(max(time.Duration(next-now), maxReroutePause), l.expire)
	}
}
