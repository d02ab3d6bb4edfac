package redisserver

import (
	"slices"

	"pegasus/clientlib/route"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
)

// A write with WriteID.InOrder may be answered although its predecessors have no replicated
// receipts, so that their repeats would be evaluated after it. Its reply therefore counts only when
// they have ended. Until then the call stays in flight, which holds back all retries (calls.again).

// unfinishedBefore returns the latest write that has to end before the reply to a call counts.
func (l *calls) unfinishedBefore(call *Call) *Call {
	link := &call.attempts.link
	if !link.Early() {
		return nil
	}
	for _, earlier := range slices.Backward(l.list[l.next:l.indexOf(call.place)]) {
		if earlier != nil && earlier.crossing == nil && link.Awaits(&earlier.attempts.link) {
			return earlier
		}
	}
	return nil
}

// keepEarly keeps the result of a call for settleEarly.
func (l *calls) keepEarly(call *Call, result []byte) {
	l.dropEarly(call)
	call.early = largebuf.Keep(result)
	l.countEarly(len(result))
	l.conn.host.Soon()
}

// dropEarly forgets the result that a call has kept, if any.
func (l *calls) dropEarly(call *Call) {
	l.countEarly(-len(call.early))
	call.early = nil
}

func (l *calls) countEarly(bytes int) {
	l.earlyBytes += bytes
	if bytes != 0 && !l.conn.closed {
		l.conn.host.Queued(bytes)
	}
}

// settleEarly accepts the kept results whose predecessors have ended, and repeats the writes whose
// predecessors wait for a retry.
func (l *calls) settleEarly() {
	if l.earlyBytes == 0 {
		return
	}
	for _, call := range slices.Clone(l.list[l.next:]) {
		if call == nil || call.early == nil {
			continue
		}
		switch before, result := l.unfinishedBefore(call), call.early; {
		case before == nil:
			l.returned(call)
			l.conn.accept(call, result)
		case !before.sent:
			l.returned(call)
			l.retryOrFail(call, route.Lost, proto.ErrOK)
		}
	}
}
