package redisserver

import (
	"hash/maphash"
	"strconv"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// Call is a request to a partition.
type Call struct {
	Code proto.Code
	Seq  int32 // identifies the reply to the current attempt
	Hash uint64
	Args []byte
	ID   proto.WriteID // of the current attempt

	scope
	place    int32      // its first sequence number, which orders the calls
	seen     *route.Map // the routing table used for sending
	part     int32      // -1: determined by Hash
	answer   uint64
	piece    int // index among the parts of the answer
	write    bool
	sent     bool   // sent and not yet answered
	key      uint64 // hash of its single key; 0: it may touch any key of its hash key
	passed   bool   // a later write to its key was executed
	alone    bool   // the connection processes no other command until it ends
	followUp bool   // the request depends on the reply to an earlier one
	deferred bool   // its turn continues it later; see dialogue.suspend
	// handedOver says that other calls continue its command, so its end does not answer that.
	handedOver bool
	attempts   retryState
	early      []byte    // a result that waits for the call's predecessors, see calls.keepEarly
	behind     *uint16   // its count in calls.behind, if it is a read in the write path
	crossing   *crossing // nil unless it has several hash keys

	flight    flight
	began     int64         // when its current request was first attempted
	left      time.Duration // of its time limit, when it was sent
	attempted bool          // began is set
	waits     bool          // listed in calls.waiting
	rerouted  bool          // an attempt has found no primary that serves
	patient   bool          // it has the time limit of a fail-over
	number    uint64        // see outage
	refusal   proto.ErrCode // of the latest attempt
	reserved  int           // bytes in calls.memory
	overdrawn bool          // the budget had no room for them

	// aim, unless nil, adapts the request to the routes of each attempt, or returns its reply.
	aim func(*route.Map) (reply []byte)
	// turn converts a reply for the client; nil passes it on unchanged. If done is false, the call
	// continues with another request.
	turn func(c *Call, text []byte) (reply []byte, done bool)
	// then receives the encoded result or the error reply of a call that is a step of a task.
	then func(result, failure []byte)
}

// TimeoutMS returns the timeout of the request.
func (c *Call) TimeoutMS() int32 {
	return int32(max(c.left/time.Millisecond, 1))
}

// partition returns the partition that the call was last routed to.
func (c *Call) partition() partitionOf {
	if c.part < 0 && c.seen != nil {
		return partitionOf{c.table, c.seen.Partition(c.Hash)}
	}
	return partitionOf{c.table, max(c.part, 0)}
}

var keySeed = maphash.MakeSeed()

// calls sends the requests of a connection to the primaries, retries them in command order, and
// ends them with a reply or a timeout.
type calls struct {
	conn *Conn
	rand route.Rand
	// layout is the layout for which the latest command was routed.
	layout keystore.Layout
	// relaid says that a call was rebuilt for another layout, and is not counted as later commands
	// expect.
	relaid bool

	list []*Call // the calls in flight, by sequence number
	next int     // index of the oldest call in flight
	seq  int32
	free []*Call
	// renumbered has the calls whose Seq is not their place, by Seq.
	renumbered map[int32]*Call

	busy       [2][buckets]uint16 // reads and writes in flight, by hash key bucket
	behind     [buckets]uint16    // the reads among those writes; see Conn.prepare
	crossings  crossings
	crossing   uint16  // stands for busy for the calls that cross hash keys
	waiting    []*Call // calls to retry or for which the window has no room, in order
	paused     bool    // again will send them
	resumed    []int32 // the places of the calls to continue
	awaitsRoom bool    // the timer of hasRoom is set
	timed      bool    // the expiry timer is set
	identifies bool    // it has had a write while the cluster has write IDs
	watched    bool    // listed in the loop's routeWatch

	earlyBytes int // in Call.early

	window   window
	outage   outage
	progress progress
	memory   membudget.Account
	readers  drainWatch
	index    writeIndex
}

// buckets is the number of hash key buckets used to detect commands that must not overtake each
// other.
const buckets = 64

// maxFreeArgs is the largest argument buffer that is reused.
const maxFreeArgs = 16 << 10

// smallArgs is the size up to which arguments are not reserved from the budget, so that ordinary
// commands touch no memory that the loops share.
const smallArgs = 512

// new returns a call of a command with a scope. The caller has to start it.
func (l *calls) new(in *scope) *Call {
	if l.next == len(l.list) {
		l.list, l.next = l.list[:0], 0
	}
	if len(l.free) == 0 {
		l.free = append(l.free, new(Call))
	}
	c := l.free[len(l.free)-1]
	l.free = l.free[:len(l.free)-1]
	l.seq++
	args := c.Args[:0]
	*c = Call{} // a literal with fields would be built aside and copied
	c.Seq, c.place, c.Args, c.part, c.scope = l.seq, l.seq, args, -1, *in
	l.list = append(l.list, c)
	return c
}

// unusedSeq returns a sequence number that is the place of no call.
func (l *calls) unusedSeq() int32 {
	unused := l.new(&scope{})
	l.remove(unused)
	return unused.Seq
}

func (l *calls) indexOf(place int32) int { return len(l.list) - 1 - int(l.seq-place) }

// find returns the call at a place, or nil if it has ended.
func (l *calls) find(place int32) *Call {
	i := l.indexOf(place)
	if i < l.next || i >= len(l.list) {
		return nil
	}
	return l.list[i]
}

// awaiting returns the call whose current attempt has a sequence number, or nil.
func (l *calls) awaiting(seq int32) *Call {
	if call := l.find(seq); call != nil && call.Seq == seq {
		return call
	}
	return l.renumbered[seq]
}

// renumber makes the connection ignore the reply to a call's current attempt.
func (l *calls) renumber(call *Call) {
	if l.renumbered == nil {
		l.renumbered = map[int32]*Call{}
	}
	delete(l.renumbered, call.Seq)
	call.Seq = l.unusedSeq()
	l.renumbered[call.Seq] = call
}

// end is the only way in which a call that has started ends. It reverts the counts of the call, and
// passes the result or reply to Call.then, or else answers the command. While the connection is
// open, a call without Call.then gets here only through finish, so Call.turn sees its last reply.
func (l *calls) end(call *Call, result, reply []byte) {
	c, number, piece := l.conn, call.answer, call.piece
	answers := call.then == nil && !call.handedOver && !c.closed
	if call.alone {
		c.exclusiveCommands--
	}
	*l.busyWith(call)--
	if call.then != nil && !c.closed {
		call.then(result, reply)
		call.then = nil
	}
	l.remove(call)
	if answers {
		c.fillReply(number, piece, reply)
	}
}

// remove takes a call from the list, and frees its resources.
func (l *calls) remove(c *Call) {
	l.list[l.indexOf(c.place)] = nil
	c.attempts.release()
	if c.Seq != c.place {
		delete(l.renumbered, c.Seq)
	}
	if len(l.waiting) > 0 { // one of them may have waited for it
		l.conn.host.Soon()
	}
	l.uncross(c)
	for l.next < len(l.list) && l.list[l.next] == nil {
		l.next++
	}
	if l.next > 1024 && l.next > len(l.list)/2 {
		n := copy(l.list, l.list[l.next:])
		clear(l.list[n:])
		l.list, l.next = l.list[:n], 0
	}
	if c.reserved > 0 {
		l.memory.Release(c.reserved)
	}
	if c.behind != nil {
		*c.behind--
		l.conn.resumeInput()
	}
	if len(l.free) < 64 && !c.waits && cap(c.Args) <= maxFreeArgs {
		l.free = append(l.free, c)
	}
}

// close ends all calls. Releasing their IDs prevents the execution of attempts that are delayed.
func (l *calls) close() {
	for l.waiting, l.resumed = nil, nil; l.next < len(l.list); {
		l.returned(l.list[l.next])
		l.end(l.list[l.next], nil, nil)
	}
	l.memory.Clear()
}

func (l *calls) busyWith(call *Call) *uint16 {
	kind := 0
	if call.crossing != nil {
		return &l.crossing
	} else if call.write {
		kind = 1
	}
	return &l.busy[kind][call.Hash%buckets]
}

// reading and writing report whether such a call may be in flight for a partition hash.
func (l *calls) reading(hash uint64) bool { return l.busy[0][hash%buckets] > 0 }
func (l *calls) writing(hash uint64) bool { return l.busy[1][hash%buckets] > 0 }

// readsPerWrite is how many reads may follow each write in flight through the write path.
const readsPerWrite = 4

// readWaits reports whether a read has to wait until it can be sent as a read. In the write path
// its reply would be replicated in a receipt, and it would draw the next reads there too.
func (l *calls) readWaits(hash uint64) bool {
	reads := int(l.behind[hash%buckets])
	return reads > 0 && l.identifies && reads >= readsPerWrite*(int(l.busy[1][hash%buckets])-reads)
}

func (l *calls) start(call *Call) {
	now := l.conn.host.Now()
	call.number = l.outage.number(now)
	*l.busyWith(call)++
	if size := len(call.Args); size > smallArgs && !l.conn.closed && !l.conn.largeCommands.starting {
		if call.reserved, call.overdrawn = size, !l.memory.Reserve(size); call.overdrawn {
			l.memory.Force(size)
		}
	}
	if !l.timed {
		l.timed = true
		l.conn.host.After(l.conn.server.Limits.Reply, l.expire)
	}
	if !l.conn.closed && (len(l.waiting) > 0 || !l.admits(call, now)) {
		l.wait(call)
	} else {
		l.send(call)
	}
}

// admits reports whether a call may be sent now. While the server is short of memory, a connection
// has one large call in flight.
func (l *calls) admits(call *Call, now int64) bool {
	oldest := now
	if first := l.list[l.next]; first.sent {
		oldest = first.flight.sentAt
	}
	f := call.describe()
	return l.window.admits(&f, oldest, now) && (!call.overdrawn || l.window.requests == 0) && l.hasRoom(call)
}

func (c *Call) describe() flight {
	return flight{bytes: len(c.Args), bucket: uint8(c.Hash % buckets), write: c.write}
}

// startAlone starts a call that later commands must neither overtake nor influence.
func (l *calls) startAlone(call *Call) {
	if !call.alone {
		call.alone = true
		l.conn.exclusiveCommands++
	}
	l.start(call)
}

// send sends a call to the primary of its partition, or schedules a retry.
func (l *calls) send(call *Call) {
	now := l.conn.host.Now()
	switch {
	case l.conn.closed:
		l.end(call, nil, nil)
		return
	case l.conn.replies.willDrop(call.answer), !l.conn.maySend(call, now):
		l.finish(call, call.unexecuted())
		return
	}
	if !call.attempted {
		call.attempted, call.began = true, now
	}
	l.identifies = l.identifies || call.write && l.conn.host.WriteIDs() != nil
	view := call.table.View()
	call.seen = view.Map
	switch {
	case view.Gone != proto.ErrOK:
		l.finish(call, l.conn.server.missingTableReply(call.table.Name))
		return
	case view.Map == nil:
		l.retryOrFail(call, route.Unsent, proto.ErrOK)
		return
	case call.attempts.otherTable(view.Map.App) && !l.startOver(call):
		return
	case call.part < 0 && !l.followLayout(call, keystore.LayoutNamed(view.Map.RedisLayout)):
		return
	}
	if call.aim != nil {
		if reply := call.aim(view.Map); reply != nil {
			l.finish(call, reply)
			return
		}
	}
	part := call.part
	if part < 0 {
		part = view.Map.Partition(call.Hash)
	} else if int(part) >= len(view.Map.Entries) {
		l.finish(call, errorText(proto.ErrObjectNotFound))
		return
	}
	if l.outage.overdue(call) {
		if refusal, failed := l.outage.failure(call.partition(), now, l.longestWait()); failed {
			call.refusal = refusal
			l.finish(call, call.unexecuted())
			return
		}
	}
	address := view.Map.Entries[part].Primary
	if address == "" {
		l.retryOrFail(call, route.Unsent, proto.ErrOK)
		return
	}
	g := proto.GPID{App: view.Map.App, Part: part}
	call.ID = (proto.WriteID{})
	if call.write && !l.chain(call, g, now) {
		return
	}
	if call.attempts.Identified() {
		l.watch()
	}
	call.left = min(time.Duration(l.deadline(call)-now), l.conn.server.Limits.Reply+call.transferTime())
	call.sent, call.flight = true, call.describe()
	l.window.enter(&call.flight, now)
	l.conn.host.Send(call, g, address)
}

// overtake records that a write was, or may have been, executed before earlier writes to its key
// were answered. A write with an ID is never overtaken; see chain.
func (l *calls) overtake(call *Call) {
	if *l.busyWith(call) == 1 || call.crossing != nil {
		return
	}
	for _, earlier := range l.list[l.next:] {
		if earlier == call {
			return
		}
		if earlier == nil || earlier.table != call.table || earlier.attempts.Identified() {
			continue
		}
		if (earlier.Hash == call.Hash || earlier.layout != call.layout) && (earlier.key == call.key || earlier.key == 0 || call.key == 0) {
			earlier.passed = true
		}
	}
}

// returned records that a call is no longer in flight.
func (l *calls) returned(call *Call) {
	if call.sent {
		call.sent = false
		call.attempts.link.Returned()
		l.dropEarly(call)
		l.window.leave(&call.flight)
		if len(l.waiting) > 0 || l.earlyBytes > 0 {
			l.conn.host.Soon()
		}
	}
}

// executed records that a primary has executed the request of a call.
func (l *calls) executed(call *Call) {
	now := l.conn.host.Now()
	call.refusal = proto.ErrOK
	call.attempts.release()
	l.window.executed(&call.flight, now)
	l.progress.executed(call.place, l.list[l.next].place, now)
	if len(l.outage.failed) > 0 {
		delete(l.outage.failed, call.partition())
	}
}

// resume sends the calls that sendSoon has listed, and those for which the window has room again.
func (l *calls) resume() {
	l.settleEarly()
	list := l.resumed
	l.resumed = nil
	for _, place := range list {
		if call := l.find(place); call != nil {
			l.send(call)
		}
	}
	l.sendWaiting()
}

// finish ends a call with its reply. No refusal is true of a write that is in doubt.
func (l *calls) finish(call *Call, text []byte) {
	if call.attempts.InDoubt() {
		l.giveUp(call)
		return
	}
	call.attempts.release() // a further request is another write
	if call.turn != nil {
		var done bool
		if text, done = call.turn(call, text); !done {
			if !call.deferred {
				l.sendNext(call)
			}
			return
		}
	}
	l.end(call, nil, text)
}

// abandon ends a call with a timeout.
func (l *calls) abandon(call *Call) {
	l.conn.forgo(call)
	l.returned(call)
	call.attempts.release()
	l.finish(call, errorText(proto.ErrTimeout))
}

// sendNext sends the next request of a call.
func (l *calls) sendNext(call *Call) {
	call.followUp, l.index.routes = true, nil // it may have another partition now
	call.passed, call.patient, call.rerouted, call.began = false, false, false, l.conn.host.Now()
	l.sendSoon(call)
}

// sendSoon sends a call once the current reply has been delivered.
func (l *calls) sendSoon(call *Call) {
	l.resumed = append(l.resumed, call.place)
	l.conn.host.Soon()
}

// rehash moves a call to another partition hash.
func (l *calls) rehash(call *Call, hash uint64) {
	*l.busyWith(call)--
	call.Hash, l.index.routes = hash, nil
	*l.busyWith(call)++
}

// prepare returns a call for commands of one hash key. A read goes through the write path while a
// write to the same hash key is in flight, to keep their order.
func (c *Conn) prepare(in *scope, number uint64, piece int, write bool, hash []byte, req *proto.RedisRequest) *Call {
	call := c.calls.new(in)
	call.Hash, call.answer, call.piece = proto.KeyHash(hash), number, piece
	call.write = write || c.calls.writing(call.Hash)
	call.Code = proto.CodeRedisRead
	if call.write && !write {
		call.behind = &c.calls.behind[call.Hash%buckets]
		*call.behind++
	}
	if call.write {
		call.Code, req.Connection = proto.CodeRedisWrite, c.id
	}
	call.Args = c.encode(in, call.Args, hash, req)
	return call
}

// encode completes a request for the scope of its command, and appends it to args.
func (c *Conn) encode(in *scope, args, hash []byte, req *proto.RedisRequest) []byte {
	req.HashKey, req.V3, req.Tracker = hash, c.v3, c.cache.identity(in)
	if staged := c.largeCommands.staging.encode(req); staged != nil {
		return staged
	}
	return req.AppendArgs(args)
}

// Reply takes the reply to a call.
func (c *Conn) Reply(frame []byte) {
	var r proto.Reply
	if n, _, err := proto.ParseReply(frame, len(frame), &r); err != nil || n != len(frame) {
		return // servers never send such a frame
	}
	c.take(&r)
}

// Result is Reply for a successful reply whose large result comes without its frame.
func (c *Conn) Result(seq int32, result []byte) {
	c.take(&proto.Reply{Err: []byte(proto.ErrOK.String()), Seq: seq, Body: result})
}

func (c *Conn) take(r *proto.Reply) {
	call := c.calls.awaiting(r.Seq)
	if call == nil {
		c.blocked.take(r) // or it came too late
		return
	}
	code := r.Code()
	if code == proto.ErrOK && len(r.Body) > 0 && c.calls.unfinishedBefore(call) != nil {
		c.calls.keepEarly(call, r.Body)
		return
	}
	c.calls.returned(call)
	if code != proto.ErrOK {
		c.calls.retryOrFail(call, route.Replied, code)
		return
	}
	c.accept(call, r.Body)
}

// accept takes the result of a call that has returned.
func (c *Conn) accept(call *Call, result []byte) {
	if c.calls.mustDrop(call, len(result)) {
		c.calls.retryOrFail(call, route.Replied, proto.ErrCapacityExceeded)
		return
	}
	c.calls.window.replied(len(result))
	c.calls.executed(call)
	if call.then != nil {
		c.calls.end(call, result, nil)
		return
	}
	var m proto.ReadResponse
	switch err := m.DecodeResult(result); {
	case err != nil:
		c.calls.finish(call, errorText(proto.ErrInvalidData))
	case call.Code == proto.CodeGet && c.gotString(call, &m):
	case m.Error == proto.StorageOK:
		if call.write {
			c.calls.overtake(call)
		}
		c.calls.finish(call, m.Value)
	default:
		c.calls.finish(call, []byte("-ERR internal error "+strconv.Itoa(int(m.Error))+"\r\n"))
	}
}
