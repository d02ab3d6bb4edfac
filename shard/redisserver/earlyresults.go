package redisserver

import (
	"slices"

	"pegasus/clientlib/route"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
)

// A write with WriteID.InOrder may be answered although its predecessors have no replicated
// receipts, so that their repeats would be evaluated after it. Its reply therefore counts only when
// they have ended. Until then the call stays in flight, which holds back all retries
// (callList.endRetryPause).

// unfinishedPredecessor returns the latest write that has to end before the reply to a call counts.
func (l *callList) unfinishedPredecessor(call *Call) *Call {
	link := &call.retry.link
	if !link.Early() {
		return nil
	}
	for _, earlier := range slices.Backward(l.active[l.head:l.indexOf(call.firstSeq)]) {
		if earlier != nil && !earlier.isCrossTag && link.Awaits(&earlier.retry.link) {
			return earlier
		}
	}
	return nil
}

// keepEarlyResult keeps the result of a call for resolveEarlyResults.
func (l *callList) keepEarlyResult(call *Call, result []byte) {
	l.dropEarlyResult(call)
	call.earlyResult = largebuf.Keep(result)
	l.countEarlyResult(len(result))
	l.conn.host.Soon()
}

// dropEarlyResult forgets the result that a call has kept, if any.
func (l *callList) dropEarlyResult(call *Call) {
	l.countEarlyResult(-len(call.earlyResult))
	call.earlyResult = nil
}

func (l *callList) countEarlyResult(bytes int) {
	l.earlyResultBytes += bytes
	if bytes != 0 && !l.conn.closed {
		l.conn.host.Queued(bytes)
	}
}

// resolveEarlyResults accepts the kept results whose predecessors have ended, and repeats the
// writes whose predecessors wait for a retry.
func (l *callList) resolveEarlyResults() {
	if l.earlyResultBytes == 0 {
		return
	}
	for _, call := range slices.Clone(l.active[l.head:]) {
		if call == nil || call.earlyResult == nil {
			continue
		}
		switch before, result := l.unfinishedPredecessor(call), call.earlyResult; {
		case before == nil:
			l.markReturned(call)
			l.conn.handleResult(call, result)
		case !before.inFlight:
			l.markReturned(call)
			l.retryOrFail(call, route.Lost, proto.ErrOK)
		}
	}
}
