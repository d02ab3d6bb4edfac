package redisserver

import (
	"bytes"
	"hash/maphash"
	"slices"
	"strconv"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/routes"
)

// Call is a request to a partition.
type Call struct {
	Code proto.Code
	Seq  int32
	Hash uint64
	Args []byte

	table    *routes.Table
	seen     *route.Map // the routing table used for sending
	part     int32      // -1: determined by Hash
	answer   uint64
	piece    int // index among the parts of the answer
	write    bool
	sent     bool   // sent and not yet answered
	key      uint64 // hash of its single key; 0: it may touch any key of its hash key
	passed   bool   // a later write to its key was executed
	alone    bool   // the connection processes no other command until it ends
	attempts route.Attempts
	until    int64
	// turn converts a reply for the client; nil passes it on unchanged. If done is false, the call
	// continues with another request.
	turn func(c *Call, text []byte) (reply []byte, done bool)
	// then receives the encoded result or the error reply of a call that is a step of a task.
	then func(result, failure []byte)
}

var keySeed = maphash.MakeSeed()

// RequestTimeout is the timeout of a request, including retries.
const RequestTimeout = 5 * time.Second

// calls holds the calls in flight, by sequence number.
type calls struct {
	list []*Call
	next int // index of the oldest call in flight
	seq  int32
	free []*Call
}

// maxFreeArgs is the largest argument buffer that is reused.
const maxFreeArgs = 16 << 10

func (l *calls) new() *Call {
	if l.next == len(l.list) {
		l.list, l.next = l.list[:0], 0
	}
	if len(l.free) == 0 {
		l.free = append(l.free, new(Call))
	}
	c := l.free[len(l.free)-1]
	l.free = l.free[:len(l.free)-1]
	l.seq++
	*c = Call{Seq: l.seq, Args: c.Args[:0], part: -1}
	l.list = append(l.list, c)
	return c
}

// find returns the call with a sequence number, or nil if it has ended.
func (l *calls) find(seq int32) *Call {
	i := len(l.list) - 1 - int(l.seq-seq)
	if i < l.next || i >= len(l.list) {
		return nil
	}
	return l.list[i]
}

func (l *calls) end(c *Call) {
	l.list[len(l.list)-1-int(l.seq-c.Seq)] = nil
	for l.next < len(l.list) && l.list[l.next] == nil {
		l.next++
	}
	if l.next > 1024 && l.next > len(l.list)/2 {
		n := copy(l.list, l.list[l.next:])
		clear(l.list[n:])
		l.list, l.next = l.list[:n], 0
	}
	if len(l.free) < 64 && cap(c.Args) <= maxFreeArgs {
		l.free = append(l.free, c)
	}
}

func (c *Conn) busyWith(call *Call) *uint16 {
	kind := 0
	if call.write {
		kind = 1
	}
	return &c.busy[kind][call.Hash%buckets]
}

// data executes a data command.
func (c *Conn) data(cmd *redis.Command, words [][]byte, raw []byte) bool {
	c.latest = cmd.Name
	var hash, first []byte
	apart, waits, long, keys, write := false, false, false, 0, cmd.Writes(words)
	known := cmd.EachKey(words, func(i int) bool {
		h := c.layout.HashKey(words[i])
		if hash == nil {
			hash, first = h, words[i]
		}
		keys++
		apart = apart || !bytes.Equal(h, hash)
		long = long || len(words[i]) > engine.MaxHashKeyLen
		waits = waits || write && c.busy[0][proto.KeyHash(h)%buckets] > 0
		return true
	})
	switch {
	case !known:
		c.fail(redis.BadCount(words, cmd))
		return true
	case long:
		c.fail("ERR the key is longer than " + strconv.Itoa(engine.MaxHashKeyLen) + " bytes")
		return true
	case waits, write && c.watching > 0:
		return false // a read or WATCH in flight must not see this write
	}
	if apart {
		if cmd.Split == redis.Whole {
			c.fail(redis.CrossSlot)
		} else {
			c.split(cmd, words)
		}
		return true
	}
	if keys == 0 {
		hash = c.layout.HashKey(nil)
	} else if c.layout.BySlot {
		if elsewhere, told := c.redirect(first); elsewhere {
			return told
		}
	}
	if scans(cmd) {
		c.scanKey(words, hash)
		return true
	}
	push := write && announces(cmd)
	if push && c.storing(proto.KeyHash(hash)) {
		return false
	}
	number := c.queueReply(answer{left: 1})
	if cmd.Name == "get" {
		c.get(number, 0, words[1])
		return true
	}
	if raw[0] != '*' {
		raw = resp.AppendCommand(nil, words...)
	}
	call := c.prepare(number, 0, write, hash, &proto.RedisRequest{Commands: raw})
	if write && !push {
		c.stores.add(call.Hash, number)
	}
	if keys == 1 && cmd.Group != "places" && !cmd.MovableKeys() { // others may touch further keys
		call.key = maphash.Bytes(keySeed, first)
	}
	if cmd.Group == redis.ScriptGroup {
		c.followScript(call, keys)
	}
	c.start(call)
	return true
}

// merge combines the replies to the parts of a command.
func merge(a *answer, v3 bool) []byte {
	w := resp.Writer{V3: v3}
	sum := int64(0)
	for _, p := range a.parts {
		if p[0] == '-' {
			return mergeErrors(a)
		}
		if a.split == redis.Sum {
			n, _ := strconv.ParseInt(string(p[1:len(p)-2]), 10, 64)
			sum += n
		}
	}
	switch a.split {
	case redis.Sum:
		w.Int(sum)
	case redis.All:
		w.Status("OK")
	default:
		w.Array(len(a.parts))
		for _, p := range a.parts {
			w.B = append(w.B, p...)
		}
	}
	return w.B
}

// tryAgain promises that a command has had no effect, and clients repeat it.
const tryAgain = "-TRYAGAIN the server of the key has changed meanwhile\r\n"

// unknownOutcome is the reply to a write that was sent and may have been executed.
const unknownOutcome = "-ERR ERR_TIMEOUT the outcome is unknown: the write may or may not have been executed\r\n"

// mergeErrors picks the error of a command of which some part has failed. It must not hide that
// another part has had an effect, or may have had one.
func mergeErrors(a *answer) []byte {
	var failure []byte
	executed := false
	for _, p := range a.parts {
		switch {
		case p[0] != '-':
			executed = true
		case failure == nil, string(failure) == tryAgain, string(p) == unknownOutcome:
			failure = p
		}
	}
	if a.write && executed && (string(failure) == tryAgain || bytes.Equal(failure, errorText(proto.ErrTimeout))) {
		return []byte("-ERR the command was executed for some of its keys only: the server of another key has changed meanwhile\r\n")
	}
	return failure
}

// get reads a string with a plain GET. If a write to the same hash key is in flight, the read is
// ordered behind it instead.
func (c *Conn) get(number uint64, piece int, name []byte) {
	hash := c.layout.HashKey(name)
	h := proto.KeyHash(hash)
	if c.busy[1][h%buckets] > 0 {
		if c.answerOf(number).split == redis.Whole {
			c.run(number, piece, false, hash, &proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte("get"), name)})
			return
		}
		// MGET returns null for a key that is not a string.
		call := c.prepare(number, piece, false, hash, &proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte("mget"), name)})
		call.turn = onlyElement
		c.start(call)
		return
	}
	call := c.calls.new()
	call.Code, call.Hash, call.answer, call.piece = proto.CodeGet, h, number, piece
	call.Args = redis.AppendStringArg(call.Args, hash, name)
	c.start(call)
}

// run sends commands for one hash key. A read goes through the write path while a write to the same
// hash key is in flight, to keep their order.
func (c *Conn) run(number uint64, piece int, write bool, hash []byte, req *proto.RedisRequest) {
	c.start(c.prepare(number, piece, write, hash, req))
}

func (c *Conn) prepare(number uint64, piece int, write bool, hash []byte, req *proto.RedisRequest) *Call {
	call := c.calls.new()
	call.Hash, call.answer, call.piece = proto.KeyHash(hash), number, piece
	call.write = write || c.busy[1][call.Hash%buckets] > 0
	call.Code = proto.CodeRedisRead
	if call.write {
		call.Code = proto.CodeRedisWrite
	}
	req.HashKey, req.V3 = hash, c.v3
	call.Args = req.AppendArgs(call.Args)
	return call
}

func (c *Conn) start(call *Call) {
	if call.table == nil {
		call.table = c.table
	}
	call.until = c.host.Now() + int64(RequestTimeout)
	*c.busyWith(call)++
	if !c.timed {
		c.timed = true
		c.host.After(RequestTimeout, c.expire)
	}
	c.send(call)
}

// startAlone starts a call that later commands must neither overtake nor influence.
func (c *Conn) startAlone(call *Call) {
	call.alone = true
	c.alone++
	c.start(call)
}

// send sends a call to the primary of its partition, or schedules a retry.
func (c *Conn) send(call *Call) {
	view := call.table.View()
	call.seen = view.Map
	switch {
	case view.Gone != proto.ErrOK:
		c.finish(call, errorText(proto.ErrAppNotExist))
		return
	case view.Map == nil:
		c.retryOrFail(call, route.Unsent, proto.ErrOK)
		return
	}
	part := call.part
	if part < 0 {
		part = view.Map.Partition(call.Hash)
	} else if int(part) >= len(view.Map.Entries) {
		c.finish(call, errorText(proto.ErrObjectNotFound))
		return
	}
	address := view.Map.Entries[part].Primary
	if address == "" {
		c.retryOrFail(call, route.Unsent, proto.ErrOK)
		return
	}
	call.sent = true
	c.sent++
	c.host.Send(call, proto.GPID{App: view.Map.App, Part: part}, address)
}

// Reply takes the reply to a call.
func (c *Conn) Reply(frame []byte) {
	var r proto.Reply
	if n, _, err := proto.ParseReply(frame, len(frame), &r); err != nil || n != len(frame) {
		return // servers never send such a frame
	}
	call := c.calls.find(r.Seq)
	if call == nil {
		c.blocked.take(&r) // or it came too late
		return
	}
	c.returned(call)
	if code := r.Code(); code != proto.ErrOK {
		c.retryOrFail(call, route.Replied, code)
		return
	}
	if call.then != nil {
		c.conclude(call, r.Body, nil)
		return
	}
	var m proto.ReadResponse
	switch err := m.DecodeResult(r.Body); {
	case err != nil:
		c.finish(call, errorText(proto.ErrInvalidData))
	case m.Error == proto.StorageOK && call.Code == proto.CodeGet:
		c.finishGet(call, m.Value)
	case m.Error == proto.StorageOK:
		if call.write {
			c.overtake(call)
		}
		c.finish(call, m.Value)
	case m.Error == proto.StorageNotFound && call.Code == proto.CodeGet:
		c.missed(call)
	case m.Error == proto.StorageTryAgain && call.Code == proto.CodeGet: // see redis.Uncertain
		c.confirm(call)
	default:
		c.finish(call, []byte("-ERR internal error "+strconv.Itoa(int(m.Error))+"\r\n"))
	}
}

// overtake records that a write was, or may have been, executed before earlier writes to its key
// were answered.
func (c *Conn) overtake(call *Call) {
	if *c.busyWith(call) == 1 {
		return
	}
	for _, earlier := range c.calls.list[c.calls.next:] {
		if earlier == call {
			return
		}
		if earlier != nil && earlier.Hash == call.Hash && earlier.table == call.table && (earlier.key == call.key || earlier.key == 0 || call.key == 0) {
			earlier.passed = true
		}
	}
}

// returned records that a call is no longer in flight.
func (c *Conn) returned(call *Call) {
	if call.sent {
		call.sent = false
		c.sent--
	}
}

// finishGet is like finish for a string, which is written straight to the client if its reply is
// next.
func (c *Conn) finishGet(call *Call, value []byte) {
	w := resp.Writer{V3: c.v3}
	if call.answer == c.first && c.answerOf(call.answer).split == redis.Whole {
		w.B = c.host.Out()
		w.Bulk(value)
		c.host.SetOut(w.B)
		w.B = nil
	} else {
		w.B = c.bulk[:0]
		if w.Bulk(value); cap(w.B) <= earlyBytes {
			c.bulk = w.B
		}
	}
	c.finish(call, w.B)
}

// missed checks whether a key without a string has another type.
func (c *Conn) missed(call *Call) {
	if c.answerOf(call.answer).split != redis.Whole {
		w := resp.Writer{V3: c.v3}
		w.Null()
		c.finish(call, w.B)
		return
	}
	c.confirm(call)
}

// onlyElement unwraps the reply to an MGET of one key.
func onlyElement(_ *Call, text []byte) ([]byte, bool) {
	return bytes.TrimPrefix(text, []byte("*1\r\n")), true
}

// confirm repeats a plain GET as a Redis command.
func (c *Conn) confirm(call *Call) {
	command := "get"
	if c.answerOf(call.answer).split != redis.Whole {
		command, call.turn = "mget", onlyElement
	}
	hash, name := redis.StringArg(call.Args)
	req := proto.RedisRequest{HashKey: hash, V3: c.v3, Commands: resp.AppendCommand(nil, []byte(command), name)}
	call.Code, call.Args = proto.CodeRedisRead, req.AppendArgs(nil)
	c.resumed = append(c.resumed, call)
	c.host.Soon()
}

// Resume continues the calls that need another request.
func (c *Conn) Resume() {
	list := c.resumed
	c.resumed = nil
	for _, call := range list {
		if !c.closed && c.calls.find(call.Seq) == call {
			c.send(call)
		}
	}
	c.resumeTasks()
	c.blocked.advance()
}

// finish ends a call with its reply.
func (c *Conn) finish(call *Call, text []byte) {
	if call.then != nil {
		c.conclude(call, nil, text)
		return
	}
	if call.turn != nil {
		var done bool
		if text, done = call.turn(call, text); !done {
			c.sendNext(call)
			return
		}
	}
	if call.alone {
		c.alone--
	}
	*c.busyWith(call)--
	number, piece := call.answer, call.piece
	c.calls.end(call)
	c.answered(number, piece, text)
}

// sendNext sends the next request of a call.
func (c *Conn) sendNext(call *Call) {
	call.passed, call.until = false, c.host.Now()+int64(RequestTimeout)
	c.resumed = append(c.resumed, call)
	c.host.Soon()
}

// rehash moves a call to another hash key.
func (c *Conn) rehash(call *Call, hash []byte) {
	*c.busyWith(call)--
	call.Hash = proto.KeyHash(hash)
	*c.busyWith(call)++
}

// maxReroutePause bounds the pause of a request that waits for a new route, because a refresh of
// the routes does not wake it.
const maxReroutePause = 100 * time.Millisecond

// retryOrFail decides whether a failed call is retried.
func (c *Conn) retryOrFail(call *Call, outcome route.Outcome, code proto.ErrCode) {
	left := time.Duration(call.until - c.host.Now())
	v := call.attempts.Judge(call.write, outcome, code, left, &c.rand)
	if v.Suspect {
		part := max(call.part, 0)
		if call.part < 0 && call.seen != nil {
			part = call.seen.Partition(call.Hash)
		}
		call.table.Suspect(part, call.seen)
	}
	if v.Step == route.Again {
		if v.Suspect {
			v.Pause = min(v.Pause, maxReroutePause)
		}
		c.later(call, v.Pause)
		return
	}
	if v.Step == route.Doubtful {
		c.giveUp(call)
		return
	}
	if v.Late || code == proto.ErrOK {
		code = proto.ErrTimeout
	}
	c.finish(call, errorText(code))
}

// giveUp ends a write that may have been executed.
func (c *Conn) giveUp(call *Call) {
	c.overtake(call)
	c.finish(call, []byte(unknownOutcome))
}

// later schedules a retry. No further commands are accepted until then, and all later calls must
// have returned first, so that calls are sent in command order again.
func (c *Conn) later(call *Call, pause time.Duration) {
	at := len(c.waiting)
	for at > 0 && c.waiting[at-1].Seq-call.Seq > 0 {
		at--
	}
	c.waiting = slices.Insert(c.waiting, at, call)
	if len(c.waiting) == 1 {
		c.host.After(pause, c.again)
	}
}

// again resends the waiting calls. A call that was overtaken by a later write to the same key
// fails, because it would undo that write.
func (c *Conn) again() {
	if c.closed || len(c.waiting) == 0 {
		return
	}
	if c.sent > 0 {
		c.host.After(againPause, c.again)
		return
	}
	list := c.waiting
	c.waiting = nil
	for _, call := range list {
		switch {
		case c.calls.find(call.Seq) != call: // it has expired
		case call.write && call.passed:
			c.finish(call, []byte(tryAgain))
		default:
			c.send(call)
		}
	}
	if len(c.waiting) == 0 && c.stalled {
		c.stalled = false
		c.host.Release()
	}
}

// againPause is how often waiting calls check whether the others have returned.
const againPause = 4 * time.Millisecond

// expire ends the calls that have timed out.
func (c *Conn) expire() {
	c.timed = false
	if c.closed {
		return
	}
	now := c.host.Now()
	var late []*Call
	for _, call := range c.calls.list[c.calls.next:] {
		if call != nil && call.until <= now {
			late = append(late, call)
		}
	}
	for _, call := range late {
		sent := call.sent
		c.returned(call)
		if sent && call.write {
			c.giveUp(call)
		} else {
			c.finish(call, errorText(proto.ErrTimeout))
		}
	}
	if c.calls.next < len(c.calls.list) {
		c.timed = true
		c.host.After(RequestTimeout/4, c.expire)
	}
}

// errorText returns the reply for an RPC error: its name, as the Apache Pegasus Redis proxy sends
// it, or the Redis error code if there is one.
func errorText(code proto.ErrCode) []byte {
	w := resp.Writer{}
	switch code {
	case proto.ErrACLDeny:
		w.Error("NOPERM this user has no permissions to run the command on this table")
	case proto.ErrUnauthenticated:
		w.Error("NOAUTH Authentication required.")
	case proto.ErrInvalidData:
		w.Error("ERR ERR_INVALID_DATA the command is larger than the server takes, see limits.max_write")
	case proto.ErrHandlerNotFound:
		w.Error("ERR ERR_HANDLER_NOT_FOUND the server with this key is of an earlier release")
	default:
		w.Error("ERR " + code.String())
	}
	return w.B
}
