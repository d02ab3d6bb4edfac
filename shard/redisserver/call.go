package redisserver

import (
	"hash/maphash"
	"strconv"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/order"
)

// Call is a request to a partition, with the state of its retries. It belongs to the callList of
// its connection, which reuses it after it ends, so a timer must look it up by firstSeq. It awaits
// the reply to at most one attempt. Its timestamps are Host.Now values, in nanoseconds.
type Call struct {
	Code proto.Code
	Seq  int32  // Seq identifies the reply to the current attempt.
	Hash uint64 // Hash is the partition hash.
	Args []byte
	ID   proto.WriteID // ID is the write ID of the current attempt, or zero.
	// Local is true if the current attempt goes to a secondary; see proto.Request.Local.
	Local bool

	scope
	// firstSeq is the initial Seq. It never changes, and orders the calls of a connection.
	firstSeq int32
	// routeMap is the routing table of the latest attempt, or nil if none was known.
	routeMap *route.Map
	// fixedPartition is the target partition, or -1 if Hash determines it.
	fixedPartition int32
	// replyNumber and replyPart name the pendingReply part that the call fills, if onResult is nil.
	replyNumber uint64
	replyPart   int
	// isWrite is true for a call in the write path, including a read that follows a write there.
	isWrite bool
	// mayBeLocal is true if a secondary may answer the command, and none has failed to.
	mayBeLocal bool
	// inFlight is true while an attempt is counted in the window.
	inFlight bool
	// keyFingerprint is a hash of the call's only key, or 0 if it may use any key of its hash key.
	keyFingerprint uint64
	// isOvertaken is set when a later write to its key may have been executed. A write is then not
	// retried, because it would undo that one.
	isOvertaken bool
	// keepsToHashKey is true if later requests were ordered by a layout in which the call could use
	// only its own hash key. They may have been executed, so the call must not reach their keys.
	keepsToHashKey bool
	// isExclusive is true if the call has called Order.BeginExclusive.
	isExclusive bool
	// isFollowUp is set when convertReply continues the call with another request. Such a request
	// is never overdue.
	isFollowUp bool
	// isSuspended is true while a scriptCall keeps the call from being sent or timing out.
	isSuspended bool
	// isSuperseded is set when other calls take over its command. Its end then fills no reply.
	isSuperseded bool
	retry        retryState
	// earlyResult is a result that is valid only once the call's predecessors have ended, or nil.
	earlyResult []byte
	// isChainedRead is true for a read in the write path.
	isChainedRead bool
	// isCrossTag is true for a transaction across partitions. It is in no chain of write IDs.
	isCrossTag bool
	ticket     order.Ticket

	windowEntry windowEntry
	// firstAttemptAt is when the current request began. It is valid only while wasAttempted is set.
	firstAttemptAt int64
	timeLeft       time.Duration // timeLeft is the timeout of the current attempt.
	wasAttempted   bool
	isWaiting      bool // The call is listed in callList.waiting.
	// wasRerouted is set when the request has failed in a way that suggests a failover.
	wasRerouted bool
	// hasFailoverLimit extends the request's time limit from Limits.Reply to Limits.Failover.
	hasFailoverLimit bool
	// startNumber counts the connection's started calls from 1, so that outage finds overdue ones.
	startNumber uint64
	// lastRefusal is the code with which the latest attempt, or that of its predecessor, was
	// refused. It is ErrOK without a refusal, and after a result.
	lastRefusal proto.ErrCode
	// reservedBytes is the call's share of callList.memory. exceedsBudget is true if the budget had
	// no room for it; the call is then sent only while no other is in flight.
	reservedBytes int
	exceedsBudget bool

	// beforeAttempt, unless nil, adapts the request to the routes of each attempt. If it returns a
	// reply, the request is not sent.
	beforeAttempt func(*route.Map) (reply []byte)
	// convertReply converts a reply for the client; nil passes it on unchanged. If done is false,
	// the call continues with another request.
	convertReply func(c *Call, text []byte) (reply []byte, done bool)
	// onResult, unless nil, receives the encoded result or the error reply in place of the client.
	onResult func(result, failure []byte)
}

// TimeoutMS returns the timeout of the request.
func (c *Call) TimeoutMS() int32 {
	return int32(max(c.timeLeft/time.Millisecond, 1))
}

// partition returns the partition that the call was last routed to.
func (c *Call) partition() tablePartition {
	if c.fixedPartition < 0 && c.routeMap != nil {
		return tablePartition{c.table, c.routeMap.Partition(c.Hash)}
	}
	return tablePartition{c.table, max(c.fixedPartition, 0)}
}

var keySeed = maphash.MakeSeed()

// callList sends the calls of a connection to the primaries, retries them in command order, and
// ends each with a reply or a timeout. After a change of a call's Hash, isWrite or isCrossTag,
// count must be called again.
type callList struct {
	conn *Conn
	rand route.Rand

	// active holds the calls by consecutive firstSeq, up to lastSeq, with nil for an ended one.
	// head is the index of the oldest call that has not ended, or len(active).
	active  []*Call
	head    int
	lastSeq int32
	free    []*Call
	// renumbered holds the calls whose Seq differs from their firstSeq, by Seq.
	renumbered map[int32]*Call

	// waiting holds the calls that wait for a retry, a predecessor or room, in command order, and
	// may still list some that have timed out. Data parses no command until it is empty.
	waiting []*Call
	// retryPaused keeps the waiting calls from being sent, from scheduleRetry to endRetryPause.
	retryPaused bool
	// toResume holds the firstSeq of each call that the next resume sends.
	toResume       []int32
	roomTimerSet   bool
	expiryTimerSet bool
	inRouteChecker bool

	earlyResultBytes int // earlyResultBytes is the total size of all Call.earlyResult.

	window     window
	outage     outage
	progress   progress
	memory     membudget.Account
	drains     drainObserver
	writeIndex writeIndex
}

// maxReusedArgBytes is the largest argument buffer that is reused.
const maxReusedArgBytes = 16 << 10

// maxUnreservedArgBytes is the size up to which arguments are not reserved from the budget, so that
// ordinary commands touch no memory that the loops share.
const maxUnreservedArgBytes = 512

// new returns a call for a command with the given scope. The caller must start it.
func (l *callList) new(in *scope) *Call {
	if l.head == len(l.active) {
		l.active, l.head = l.active[:0], 0
	}
	if len(l.free) == 0 {
		l.free = append(l.free, new(Call))
	}
	c := l.free[len(l.free)-1]
	l.free = l.free[:len(l.free)-1]
	l.lastSeq++
	args := c.Args[:0]
	*c = Call{} // a literal with fields would be built aside and copied
	c.Seq, c.firstSeq, c.Args, c.fixedPartition, c.scope = l.lastSeq, l.lastSeq, args, -1, *in
	l.active = append(l.active, c)
	return c
}

// unusedSeq returns a sequence number that belongs to no call.
func (l *callList) unusedSeq() int32 {
	unused := l.new(&scope{})
	l.remove(unused)
	return unused.Seq
}

func (l *callList) indexOf(firstSeq int32) int { return len(l.active) - 1 - int(l.lastSeq-firstSeq) }

// find returns the call with a firstSeq, or nil if it has ended.
func (l *callList) find(firstSeq int32) *Call {
	i := l.indexOf(firstSeq)
	if i < l.head || i >= len(l.active) {
		return nil
	}
	return l.active[i]
}

// findByAttempt returns the call whose current attempt has a sequence number, or nil.
func (l *callList) findByAttempt(seq int32) *Call {
	if call := l.find(seq); call != nil && call.Seq == seq {
		return call
	}
	return l.renumbered[seq]
}

// renumber makes the connection ignore the reply to a call's current attempt.
func (l *callList) renumber(call *Call) {
	if l.renumbered == nil {
		l.renumbered = map[int32]*Call{}
	}
	delete(l.renumbered, call.Seq)
	call.Seq = l.unusedSeq()
	l.renumbered[call.Seq] = call
}

// end is the only way in which a call that has started ends. It reverts the counts of the call, and
// passes the result or reply to Call.onResult, or else answers the command. While the connection is
// open, a call without Call.onResult gets here only through finish, so Call.convertReply sees its
// last reply.
func (l *callList) end(call *Call, result, reply []byte) {
	c, number, part := l.conn, call.replyNumber, call.replyPart
	answers := call.onResult == nil && !call.isSuperseded && !c.closed
	if call.isExclusive {
		c.order.EndExclusive()
	}
	call.ticket.Release()
	if call.onResult != nil && !c.closed {
		call.onResult(result, reply)
		call.onResult = nil
	}
	l.remove(call)
	if answers {
		c.fillReply(number, part, reply)
	}
}

// remove takes a call from the list, and frees its resources.
func (l *callList) remove(c *Call) {
	l.active[l.indexOf(c.firstSeq)] = nil
	c.retry.releaseID()
	if c.Seq != c.firstSeq {
		delete(l.renumbered, c.Seq)
	}
	if len(l.waiting) > 0 { // one of them may have waited for it
		l.conn.host.Soon()
	}
	for l.head < len(l.active) && l.active[l.head] == nil {
		l.head++
	}
	if l.head > 1024 && l.head > len(l.active)/2 {
		n := copy(l.active, l.active[l.head:])
		clear(l.active[n:])
		l.active, l.head = l.active[:n], 0
	}
	if c.reservedBytes > 0 {
		l.memory.Release(c.reservedBytes)
	}
	if c.isChainedRead { // a command may wait for it
		l.conn.resumeInput()
	}
	if len(l.free) < 64 && !c.isWaiting && cap(c.Args) <= maxReusedArgBytes {
		l.free = append(l.free, c)
	}
}

// close ends all calls. Releasing their IDs prevents the execution of attempts that are delayed.
func (l *callList) close() {
	for l.waiting, l.toResume = nil, nil; l.head < len(l.active); {
		l.markReturned(l.active[l.head])
		l.end(l.active[l.head], nil, nil)
	}
	l.memory.Clear()
}

// count tells the order of the connection where a call is active.
func (l *callList) count(call *Call) {
	path := order.ChainedWrite
	switch {
	case call.isCrossTag:
		path = order.Unchained
	case !call.isWrite:
		path = order.Direct
	case call.isChainedRead:
		path = order.ChainedRead
	}
	l.conn.order.Count(&call.ticket, call.Hash, path)
}

func (l *callList) start(call *Call) {
	now := l.conn.host.Now()
	call.startNumber = l.outage.nextStartNumber(now)
	l.count(call)
	if size := len(call.Args); size > maxUnreservedArgBytes && !l.conn.closed && !l.conn.largeCommands.isStarting {
		if call.reservedBytes, call.exceedsBudget = size, !l.memory.Reserve(size); call.exceedsBudget {
			l.memory.Force(size)
		}
	}
	if !l.expiryTimerSet {
		l.expiryTimerSet = true
		l.conn.host.After(l.conn.server.Limits.Reply, l.expire)
	}
	if !l.conn.closed && (len(l.waiting) > 0 || !l.canSendNow(call, now)) {
		l.addWaiting(call)
	} else {
		l.send(call)
	}
}

// canSendNow reports whether a call may be sent now. While the server is short of memory, a
// connection has one large call in flight.
func (l *callList) canSendNow(call *Call, now int64) bool {
	oldest := now
	if first := l.active[l.head]; first.inFlight {
		oldest = first.windowEntry.sentAt
	}
	f := call.newWindowEntry()
	return l.window.hasCapacity(&f, oldest, now) && (!call.exceedsBudget || l.window.inFlight == 0) && l.hasRoom(call)
}

func (c *Call) newWindowEntry() windowEntry {
	return windowEntry{bytes: len(c.Args), bucket: uint8(c.Hash % order.Buckets), isWrite: c.isWrite}
}

// startExclusive starts a call that later commands must neither overtake nor influence.
func (l *callList) startExclusive(call *Call) {
	if !call.isExclusive {
		call.isExclusive = true
		l.conn.order.BeginExclusive()
	}
	l.start(call)
}

// send sends a call to a member of its partition, or schedules a retry.
func (l *callList) send(call *Call) {
	now := l.conn.host.Now()
	switch {
	case l.conn.closed:
		l.end(call, nil, nil)
		return
	case l.conn.replies.willDrop(call.replyNumber), !l.conn.mayAttempt(call, now):
		l.finish(call, call.notExecutedReply())
		return
	}
	if !call.wasAttempted {
		call.wasAttempted, call.firstAttemptAt = true, now
	}
	if call.isWrite && !l.conn.order.UsesWriteIDs {
		l.conn.order.UsesWriteIDs = l.conn.host.WriteIDs() != nil
	}
	view := call.table.View()
	call.routeMap = view.Map
	switch {
	case view.Gone != proto.ErrOK:
		l.finish(call, l.conn.server.missingTableReply(call.table.Name))
		return
	case view.Map == nil:
		l.retryOrFail(call, route.Unsent, proto.ErrOK)
		return
	case call.retry.isForOtherTable(view.Map.App) && !l.resetWriteID(call):
		return
	}
	layout := keystore.LayoutNamed(view.Map.RedisLayout)
	if call.layout != layout && call.fixedPartition < 0 && !l.adaptToLayout(call, layout) {
		return
	}
	if call.beforeAttempt != nil {
		if reply := call.beforeAttempt(view.Map); reply != nil {
			l.finish(call, reply)
			return
		}
	}
	partition := call.fixedPartition
	if partition < 0 {
		partition = view.Map.Partition(call.Hash)
	} else if int(partition) >= len(view.Map.Entries) {
		l.finish(call, errorText(proto.ErrObjectNotFound))
		return
	}
	if l.outage.isOverdue(call) {
		if refusal, failed := l.outage.recentFailure(call.partition(), now, l.maxTimeLimit()); failed {
			call.lastRefusal = refusal
			l.finish(call, call.notExecutedReply())
			return
		}
	}
	g := proto.GPID{App: view.Map.App, Part: partition}
	address := l.chooseMember(call, g)
	if address == "" {
		l.retryOrFail(call, route.Unsent, proto.ErrOK)
		return
	}
	call.ID = (proto.WriteID{})
	if call.isWrite && !l.assignWriteID(call, g, now) {
		return
	}
	if call.retry.Identified() {
		l.enableRouteChecks()
	}
	call.timeLeft = min(time.Duration(l.deadline(call)-now), l.conn.server.Limits.Reply+call.transferTime())
	call.inFlight, call.windowEntry = true, call.newWindowEntry()
	l.window.enter(&call.windowEntry, now)
	l.conn.host.Send(call, g, address)
}

// markOvertaken records that a write was, or may have been, executed before earlier writes to its
// key were answered. A write with an ID is never overtaken, because it is chained to its
// predecessor.
func (l *callList) markOvertaken(call *Call) {
	if l.conn.order.ChainLength(call.Hash) == 1 || call.isCrossTag {
		return
	}
	for _, earlier := range l.active[l.head:] {
		if earlier == call {
			return
		}
		if earlier == nil || earlier.table != call.table || earlier.retry.Identified() {
			continue
		}
		if (earlier.Hash == call.Hash || earlier.layout != call.layout) && (earlier.keyFingerprint == call.keyFingerprint || earlier.keyFingerprint == 0 || call.keyFingerprint == 0) {
			earlier.isOvertaken = true
		}
	}
}

// markReturned records that a call is no longer in flight.
func (l *callList) markReturned(call *Call) {
	if call.inFlight {
		call.inFlight = false
		call.retry.link.Returned()
		l.dropEarlyResult(call)
		l.window.leave(&call.windowEntry)
		if len(l.waiting) > 0 || l.earlyResultBytes > 0 {
			l.conn.host.Soon()
		}
	}
}

// markExecuted records that a member has executed the request of a call.
func (l *callList) markExecuted(call *Call) {
	now := l.conn.host.Now()
	call.lastRefusal = proto.ErrOK
	call.retry.releaseID()
	l.window.adaptLimit(&call.windowEntry, now)
	l.progress.recordExecution(call.firstSeq, l.active[l.head].firstSeq, now)
	if len(l.outage.failures) > 0 {
		delete(l.outage.failures, call.partition())
	}
}

// resume sends the calls that sendSoon has listed, and those for which the window has room again.
func (l *callList) resume() {
	l.resolveEarlyResults()
	list := l.toResume
	l.toResume = nil
	for _, firstSeq := range list {
		switch call := l.find(firstSeq); {
		case call == nil:
		case call.inFlight:
			l.sendToPrimary(call)
		default:
			l.send(call)
		}
	}
	l.sendWaiting()
}

// finish passes a reply to Call.convertReply, and ends the call unless that continues it. A write
// that is in doubt gets an unknown outcome instead, because an earlier attempt may have succeeded.
func (l *callList) finish(call *Call, text []byte) {
	if call.retry.InDoubt() {
		l.finishWithUnknownOutcome(call)
		return
	}
	call.retry.releaseID() // a further request is another write
	if redis.NeedsCrossTag(text) {
		if call.keepsToHashKey {
			text = []byte(tableReplacedReply)
		} else if l.resendAcrossTags(call) {
			return
		}
	}
	if call.convertReply != nil {
		var done bool
		if text, done = call.convertReply(call, text); !done {
			if !call.isSuspended {
				l.sendNext(call)
			}
			return
		}
	}
	l.end(call, nil, text)
}

// abandon ends a call with a timeout.
func (l *callList) abandon(call *Call) {
	l.conn.countAbandonedWait(call)
	l.markReturned(call)
	call.retry.releaseID()
	l.finish(call, errorText(proto.ErrTimeout))
}

// sendNext sends the next request of a call.
func (l *callList) sendNext(call *Call) {
	call.isFollowUp, l.writeIndex.routeMap = true, nil // it may have another partition now
	call.isOvertaken, call.hasFailoverLimit, call.wasRerouted, call.firstAttemptAt = false, false, false, l.conn.host.Now()
	l.sendSoon(call)
}

// sendSoon sends a call once the current reply has been delivered.
func (l *callList) sendSoon(call *Call) {
	l.toResume = append(l.toResume, call.firstSeq)
	l.conn.host.Soon()
}

// rehash moves a call to another partition hash.
func (l *callList) rehash(call *Call, hash uint64) {
	call.Hash, l.writeIndex.routeMap = hash, nil
	l.count(call)
}

// prepareCall returns a call for a request to the primary of a hash key. A read goes through the
// write path while a write to the same hash key is in flight, to keep their order.
func (c *Conn) prepareCall(in *scope, number uint64, part int, write bool, hash []byte, req *proto.RedisRequest) *Call {
	call := c.calls.new(in)
	call.Hash, call.replyNumber, call.replyPart = proto.KeyHash(hash), number, part
	call.isChainedRead = !write && !req.CrossTag && c.order.ChainLength(call.Hash) > 0
	call.Code, call.isWrite = proto.CodeRedisRead, write || call.isChainedRead
	if req.CrossTag {
		c.calls.markCrossTag(call)
	}
	if call.isWrite {
		call.Code, req.Connection = proto.CodeRedisWrite, c.id
	}
	call.Args = c.encodeRequest(in, call.Args, hash, req)
	return call
}

// encodeRequest completes a request for the scope of its command, and appends it to args.
func (c *Conn) encodeRequest(in *scope, args, hash []byte, req *proto.RedisRequest) []byte {
	req.HashKey, req.V3, req.Tracker = hash, c.v3, c.tracking.identity(in)
	if staged := c.largeCommands.staging.encode(req); staged != nil {
		return staged
	}
	return req.AppendArgs(args)
}

// Reply handles a reply frame for a call or a blocked command.
func (c *Conn) Reply(frame []byte) {
	var r proto.Reply
	if n, _, err := proto.ParseReply(frame, len(frame), &r); err != nil || n != len(frame) {
		return // servers never send such a frame
	}
	c.handleReply(&r)
}

// Result is Reply for a successful reply whose large result comes without its frame.
func (c *Conn) Result(seq int32, result []byte) {
	c.handleReply(&proto.Reply{Err: []byte(proto.ErrOK.String()), Seq: seq, Body: result})
}

func (c *Conn) handleReply(r *proto.Reply) {
	call := c.calls.findByAttempt(r.Seq)
	if call == nil {
		c.blocked.handleReply(r) // it ignores the late reply to an ended call
		return
	}
	code := r.Code()
	if code != proto.ErrOK && call.Local {
		c.calls.fallBack(call, code)
		return
	}
	if code == proto.ErrOK && len(r.Body) > 0 && c.calls.unfinishedPredecessor(call) != nil {
		c.calls.keepEarlyResult(call, r.Body)
		return
	}
	c.calls.markReturned(call)
	if code != proto.ErrOK {
		c.calls.retryOrFail(call, route.Replied, code)
		return
	}
	c.handleResult(call, r.Body)
}

// handleResult handles the result of a call whose attempt has returned.
func (c *Conn) handleResult(call *Call, result []byte) {
	if c.calls.mustDropResult(call, len(result)) {
		c.calls.retryOrFail(call, route.Replied, proto.ErrCapacityExceeded)
		return
	}
	c.calls.window.recordReplySize(len(result))
	c.calls.markExecuted(call)
	if call.onResult != nil {
		c.calls.end(call, result, nil)
		return
	}
	var m proto.ReadResponse
	switch err := m.DecodeResult(result); {
	case err != nil:
		c.calls.finish(call, errorText(proto.ErrInvalidData))
	case call.Code == proto.CodeGet && c.handleGetResult(call, &m):
	case m.Error == proto.StorageOK:
		if call.isWrite {
			c.calls.markOvertaken(call)
		}
		c.calls.finish(call, m.Value)
	case call.Local: // the primary's store may be intact
		c.calls.fallBack(call, proto.ErrOK)
	default:
		c.calls.finish(call, []byte("-ERR internal error "+strconv.Itoa(int(m.Error))+"\r\n"))
	}
}
