package redisserver

import "pegasus/netcore/proto"

// In the spread layout, a command or transaction with several hash keys is one request to the
// primary of its first key, which coordinates it (package crosstag).

// markCrossTag makes a call such a request. If it has started, the caller must count it again.
func (l *callList) markCrossTag(call *Call) {
	call.isCrossTag = true
	if call.isWrite {
		// The coordinator replies before the other partitions have invalidated their keys, so a
		// tracking client would read its old values.
		l.conn.replies.at(call.replyNumber).isCrossTagWrite = true
	}
}

// resendAcrossTags repeats a request that has met a key of another hash tag, and so has had no
// effect. It returns false if the request already was a transaction across partitions.
func (l *callList) resendAcrossTags(call *Call) bool {
	var req proto.RedisRequest
	if req.DecodeArgs(call.Args) != nil || req.CrossTag {
		return false
	}
	req.CrossTag = true
	call.Args = req.AppendArgs(nil)
	l.markCrossTag(call)
	l.count(call)
	l.sendNext(call)
	return true
}
