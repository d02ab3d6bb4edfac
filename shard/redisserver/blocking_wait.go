package redisserver

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib/route"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/blocking"
)

// A blocked command alternates between attempts and waits at the primaries of its keys; package
// blocking describes the protocol. Unlike calls, its requests are retried for as long as it blocks.

const (
	// maxBlockingKeys limits the keys of a blocking command.
	maxBlockingKeys = 10_000
	// pollInterval is the time between attempts while a primary accepts no wait, because it is of
	// an earlier release or its queues are full.
	pollInterval = 100 * time.Millisecond
	// keyWaitBytes estimates the memory of a key besides its name. A command reserves the memory of
	// its keys if that exceeds maxUnreservedWaitBytes.
	keyWaitBytes           = 256
	maxUnreservedWaitBytes = 4 << 10
)

// blockedCommand is a running blocking command. It runs exclusively, so a connection has at most
// one. At most one attempt is in flight, and the command does not time out normally while that
// attempt may have taken an element. Its timestamps are Host.Now values, in nanoseconds.
type blockedCommand struct {
	blockingSpec
	conn      *Conn
	memory    membudget.Account
	sendReply func(text []byte)
	layout    keystore.Layout // The hash keys in keyWaits are valid for it.
	hasOneTag bool            // Those hash keys are all equal.
	// waiterID identifies the command in the queues of the primaries. It is random and never 0.
	waiterID  int64
	startedAt int64
	// allKeysWereEmpty is set once every key has been found empty. No REDIS_WAIT is sent before.
	allKeysWereEmpty bool
	// lastAttemptFailed is true from a failed attempt to the next result. A timeout meanwhile is an
	// error instead of a null reply, because a key may have changed.
	lastAttemptFailed bool
	unblockWithError  bool // CLIENT UNBLOCK has asked for an error.
	// keyWaits has an entry for each distinct key, in the order of the command.
	keyWaits []keyWait
	// attempt is the latest attempt, which follows plan. attemptSentAt is when it was last sent,
	// not counting the repeats while it is in doubt.
	attempt           blockingRequest
	plan              attemptPlan
	attemptSentAt     int64
	attemptIsCrossTag bool
	popLimit          int           // The number of leading keys that a probe has chosen for a pop, or 0.
	yieldPause        time.Duration // The latest pause for the waiters of an earlier key, or 0.
	// reply is nil until the command has its result. advance then sends it and ends the command.
	reply []byte

	// The remaining fields keep the work for a reply independent of the number of keys.
	// keyIndexBySeq maps the sequence number of each unanswered REDIS_WAIT to its key.
	keyIndexBySeq map[int32]int
	firstReady    int   // No key before this index needs an attempt.
	changedKeys   []int // The next advance must examine these keys.
	nextDueAt     int64 // No other key is due before this time.
}

// keyWait is the state of one key of a blocked command, with its REDIS_WAIT request.
type keyWait struct {
	blockingRequest
	key, hashKey []byte
	needsAttempt bool // The key is untried, or may have changed since its last attempt.
	isInAttempt  bool // It needed an attempt when the latest one was planned, which settles that.
	wasTried     bool // An attempt has found the key empty since the last REDIS_WAIT.
	mayBeQueued  bool // The primary may have the command in a queue, which close must leave.
	isPolling    bool // The primary accepts no wait, so the key is tried again at dueAt.
}

// blockingRequest is an attempt or a REDIS_WAIT of a blocked command. The zero value is due at
// once.
type blockingRequest struct {
	seq      int32
	inFlight bool
	// dueAt is the deadline of the reply while inFlight, and otherwise the earliest time to send.
	dueAt     int64
	retry     retryState
	routeMap  *route.Map
	partition int32
	keyIndex  int // keyIndex is the index in keyWaits of a REDIS_WAIT.
}

// block runs a blocking command, whose arguments it keeps. The connection processes no other
// command meanwhile.
func (c *Conn) block(spec blockingSpec) verdict {
	if len(spec.keys) > maxBlockingKeys {
		return verdict("ERR a blocking command may have " + strconv.Itoa(maxBlockingKeys) + " keys")
	}
	b := &blockedCommand{blockingSpec: spec, conn: c, waiterID: rand.Int64() | 1, startedAt: c.host.Now()}
	b.keyIndexBySeq = map[int32]int{}
	seen, size := map[string]bool{}, 0
	for _, key := range spec.keys {
		switch {
		case len(c.db.layout.HashKey(key)) == 0:
			return c.confirmRefusal("ERR the empty key holds a string only")
		case !seen[string(key)]:
			seen[string(key)] = true
			b.keyWaits = append(b.keyWaits, keyWait{key: key, needsAttempt: true})
			size += keyWaitBytes + len(key)
		}
	}
	b.setLayout(c.db.layout)
	b.memory = c.server.Memory.Account(membudget.Requests, c.owner)
	if size > maxUnreservedWaitBytes && !c.largeCommands.isStarting && !b.memory.Reserve(size) {
		return redis.NoMemory
	}
	b.sendReply = c.replyLater()
	c.blocked = b
	b.advance()
	return proceed
}

// setLayout derives the hash keys from a layout.
func (b *blockedCommand) setLayout(layout keystore.Layout) {
	b.layout, b.hasOneTag = layout, true
	for i := range b.keyWaits {
		b.keyWaits[i].hashKey = layout.HashKey(b.keyWaits[i].key)
		b.hasOneTag = b.hasOneTag && bytes.Equal(b.keyWaits[i].hashKey, b.keyWaits[0].hashKey)
	}
}

// Blocked reports whether a blocking command has found its keys empty and waits for a change.
func (c *Conn) Blocked() bool {
	b := c.blocked
	return b != nil && b.allKeysWereEmpty && !b.attempt.inFlight && !b.attempt.retry.InDoubt() && b.reply == nil
}

// advance sends the requests that are due, or ends the command. It does nothing if b is nil.
func (b *blockedCommand) advance() {
	if b == nil {
		return
	}
	c := b.conn
	now := c.host.Now()
	if b.attempt.inFlight && now >= b.attempt.dueAt {
		b.handleAttemptFailure(route.Late, proto.ErrOK)
	}
	next := int64(math.MaxInt64)
	for _, i := range b.dueKeys(now) {
		if w := &b.keyWaits[i]; w.isPolling && now >= w.dueAt {
			w.isPolling, w.needsAttempt, b.firstReady = false, true, min(b.firstReady, i)
		}
	}
	switch {
	case b.reply != nil || b.attempt.inFlight:
	case c.host.Departed(), b.isAbandoned(now): // a popped element would be lost
	case b.attempt.retry.InDoubt():
		next = b.resolveDoubt(now)
	default:
		next = b.attemptOrTimeOut(now)
	}
	if b.reply == nil && !b.attempt.inFlight && b.isAbandoned(now) {
		b.reply = []byte(unknownOutcomeReply) // closes the connection in place of a reply
	}
	if b.reply != nil {
		if b.attempt.retry.InDoubt() {
			b.reply = []byte(unknownOutcomeReply)
		}
		b.close()
		b.sendReply(b.reply)
		return
	}
	if b.attempt.inFlight {
		next = b.attempt.dueAt
	}
	due := b.dueKeys(now)
	for _, i := range due {
		if w := &b.keyWaits[i]; !w.needsAttempt {
			b.sendWait(i, now)
			b.nextDueAt = min(b.nextDueAt, w.dueAt)
		}
	}
	b.changedKeys = slices.Delete(b.changedKeys, 0, len(due)) // a local primary may have replied meanwhile
	if b.allKeysWereEmpty {
		next = min(next, b.nextDueAt)
	}
	b.scheduleAdvance(next)
}

// dueKeys returns the keys that have changed, or all if a key's time may have come. Nothing is due
// before all keys were found empty.
func (b *blockedCommand) dueKeys(now int64) []int {
	if !b.allKeysWereEmpty {
		return nil
	}
	if now >= b.nextDueAt {
		b.changedKeys, b.nextDueAt = b.changedKeys[:0], math.MaxInt64
		for i := range b.keyWaits {
			b.changedKeys = append(b.changedKeys, i)
		}
	}
	return b.changedKeys
}

// resolveDoubt repeats an attempt that may have taken an element, for as long as the command may
// block and at least for Limits.Failover. It returns when it must be called again.
func (b *blockedCommand) resolveDoubt(now int64) (next int64) {
	if b.timeout > 0 && now-b.startedAt >= int64(b.timeout) && now-b.attemptSentAt >= int64(b.conn.server.Limits.Failover) {
		b.reply = []byte(unknownOutcomeReply)
	} else if now >= b.attempt.dueAt {
		b.sendAttempt()
	}
	return b.attempt.dueAt
}

// attemptOrTimeOut is called while no attempt is in flight or in doubt, so a timeout cannot lose an
// element. It returns when it must be called again.
func (b *blockedCommand) attemptOrTimeOut(now int64) (next int64) {
	for b.firstReady < len(b.keyWaits) && !b.keyWaits[b.firstReady].needsAttempt {
		b.firstReady++
	}
	i := b.firstReady
	b.allKeysWereEmpty = b.allKeysWereEmpty || i == len(b.keyWaits)
	// Only a read can show that a key is empty, and a key that could not be tried may have changed.
	empty := b.allKeysWereEmpty && !b.lastAttemptFailed
	next = math.MaxInt64
	if b.timeout > 0 && empty {
		next = b.startedAt + int64(b.timeout)
	} else if b.timeout > 0 {
		next = b.startedAt + int64(max(b.timeout, b.conn.calls.maxTimeLimit()))
	}
	if now >= next {
		b.reply = b.replyForTimeout(empty || plantedbug.Is(EmptyWithoutRead))
		return next
	}
	if i == len(b.keyWaits) {
		b.popLimit, b.yieldPause = 0, 0
		return next
	}
	if now >= b.attempt.dueAt {
		plan := b.planAttempt(i)
		if a := &b.attempt.retry; plan != b.plan || now-a.issuedAt > int64(b.conn.server.Limits.Failover) {
			a.releaseID() // the ID is that of other keys, or so old that it could expire
		}
		for k := plan.from; k < plan.to; k++ {
			b.keyWaits[k].isInAttempt = b.keyWaits[k].needsAttempt
		}
		b.plan, b.attemptSentAt = plan, now
		b.sendAttempt()
	}
	return min(next, b.attempt.dueAt)
}

func (b *blockedCommand) replyForTimeout(empty bool) []byte {
	if b.unblockWithError {
		return []byte(unblockedReply)
	}
	if !empty {
		b.conn.stopIfInputEnded()
		return []byte(timedOutReply)
	}
	w := resp.Writer{V3: b.conn.v3}
	w.NullArray()
	return w.B
}

// sendAttempt sends the planned attempt. Its home is its last key, the most likely to be written.
func (b *blockedCommand) sendAttempt() {
	keys, in := b.keyWaits[b.plan.from:b.plan.to], b.conn.db.scope
	hash, req := keys[len(keys)-1].hashKey, proto.RedisRequest{Waiter: b.waiterID}
	if b.plan.isProbe {
		req.Together, in.tracksReads = true, false
		for i := range keys {
			req.Commands = resp.AppendCommand(req.Commands, []byte("type"), keys[i].key)
		}
	} else {
		req.Commands = resp.AppendCommand(nil, b.attemptFor(keys)...)
	}
	if b.layout.Spread {
		at, _, _ := placeAll(b.layout, req.Commands)
		req.CrossTag = at.Spread
	}
	b.attemptIsCrossTag = req.CrossTag
	code := proto.CodeRedisRead
	if b.queueName != "" { // a probe too must follow the uncommitted write that has woken it
		code = proto.CodeRedisWrite
	}
	if !b.send(&b.attempt, code, hash, b.conn.encodeRequest(&in, nil, hash, &req)) {
		b.handleAttemptFailure(route.Unsent, proto.ErrOK)
	}
}

// resetWriteID makes the next attempt a new write, for another table or with other arguments. It
// returns false if it has ended the command instead, because an attempt may have taken an element.
func (b *blockedCommand) resetWriteID() bool {
	a := &b.attempt.retry
	if a.InDoubt() && b.reply == nil {
		b.reply = []byte(unknownOutcomeReply)
		b.conn.host.Soon()
	}
	a.releaseID()
	return b.reply == nil
}

// sendWait sends the REDIS_WAIT for a key if it is due.
func (b *blockedCommand) sendWait(i int, now int64) {
	switch w := &b.keyWaits[i]; {
	case now < w.dueAt:
	case w.inFlight:
		delete(b.keyIndexBySeq, w.seq)
		b.handleWaitFailure(w, route.Late, proto.ErrOK)
	default:
		req := blocking.Request{Waiter: b.waiterID, Key: w.key, Queue: b.queueName, Age: time.Duration(now - b.startedAt), Tried: w.wasTried}
		w.keyIndex, w.wasTried, w.mayBeQueued = i, false, true // a repeat must not report the attempt again
		if !b.send(&w.blockingRequest, proto.CodeRedisWait, w.hashKey, proto.AppendArgs(nil, &req, 1)) {
			b.handleWaitFailure(w, route.Unsent, proto.ErrOK)
		}
	}
}

// close ends the command and removes it from the queues. It does nothing if b is nil.
func (b *blockedCommand) close() {
	if b == nil {
		return
	}
	b.conn.blocked = nil
	b.memory.Clear()
	b.attempt.retry.releaseID()
	for i := range b.keyWaits {
		if w := &b.keyWaits[i]; w.mayBeQueued {
			req := blocking.Request{Waiter: b.waiterID, Key: w.key, Queue: b.queueName, Leave: true}
			b.send(&w.blockingRequest, proto.CodeRedisWait, w.hashKey, proto.AppendArgs(nil, &req, 1))
		}
	}
	if b.conn.closed {
		b.conn.host.Soon() // requests for other loops leave with the next turn
	}
}

// send sends a request to the primary of a hash key. It returns false if none is known.
func (b *blockedCommand) send(r *blockingRequest, code proto.Code, hash, args []byte) bool {
	c := b.conn
	view := c.db.table.View()
	if view.Gone != proto.ErrOK && b.reply == nil {
		b.reply = c.server.missingTableReply(c.db.table.Name)
		c.host.Soon()
	}
	r.routeMap = view.Map
	if view.Map == nil || view.Gone != proto.ErrOK {
		return false
	}
	layout := keystore.LayoutNamed(view.Map.RedisLayout)
	if t := &b.attempt; layout != b.layout || t.retry.isForOtherTable(view.Map.App) {
		if t.inFlight && t.retry.Identified() || !b.resetWriteID() { // the reply to an attempt comes first
			return false
		}
	}
	if layout != b.layout {
		b.setLayout(layout)
		return false // the request was built for the former layout
	}
	r.partition = view.Map.Partition(proto.KeyHash(hash))
	address := view.Map.Entries[r.partition].Primary
	if address == "" {
		return false
	}
	// The sequence number is that of an ended call, so Conn.Reply passes the reply to b.
	call := Call{Code: code, Seq: c.calls.unusedSeq(), Hash: proto.KeyHash(hash), Args: args, timeLeft: c.server.Limits.Reply}
	g := proto.GPID{App: view.Map.App, Part: r.partition}
	if code.TakesID() {
		r.retry.issueID(c.host, g, c.host.Now())
	}
	call.ID, _ = r.retry.link.Send(nil, route.Destination{}, route.OrderAll)
	if r.retry.Identified() {
		c.calls.enableRouteChecks()
	}
	r.seq, r.inFlight, r.dueAt = call.Seq, true, c.host.Now()+int64(c.server.Limits.Reply)
	if r != &b.attempt {
		b.keyIndexBySeq[r.seq] = r.keyIndex
	}
	c.host.Send(&call, g, address)
	return true
}

// handleReply takes a reply that belongs to no call. It does nothing if b is nil.
func (b *blockedCommand) handleReply(r *proto.Reply) {
	if b == nil {
		return
	}
	b.conn.host.Soon()
	if b.attempt.inFlight && b.attempt.seq == r.Seq {
		b.handleAttemptReply(r)
		return
	}
	i, awaited := b.keyIndexBySeq[r.Seq]
	if !awaited {
		return
	}
	delete(b.keyIndexBySeq, r.Seq)
	b.changedKeys, b.firstReady = append(b.changedKeys, i), min(b.firstReady, i)
	var m blocking.Response
	w := &b.keyWaits[i]
	switch {
	case r.Code() != proto.ErrOK:
		b.handleWaitFailure(w, route.Replied, r.Code())
	case proto.UnmarshalArgs(r.Body, &m) != nil:
		b.handleWaitFailure(w, route.Replied, proto.ErrInvalidData)
	default:
		w.blockingRequest, w.needsAttempt = blockingRequest{}, m.Ready
	}
}

func (b *blockedCommand) handleAttemptReply(r *proto.Reply) {
	if r.Code() != proto.ErrOK {
		b.handleAttemptFailure(route.Replied, r.Code())
		return
	}
	b.attempt.retry.releaseID()
	b.attempt, b.lastAttemptFailed = blockingRequest{}, false
	var m proto.ReadResponse
	if m.DecodeResult(r.Body) != nil || m.Error != proto.StorageOK {
		b.reply = errorText(proto.ErrLocalAppFailure)
		return
	}
	if b.plan.isProbe && bytes.HasPrefix(m.Value, []byte("*")) {
		b.handleProbeResult(strings.Fields(string(m.Value))[1:])
		return
	}
	// As in Redis, a key of another type is an error once a later key has an element.
	reply, again := b.convertResult(m.Value, b.allKeysWereEmpty && b.popLimit <= 1)
	b.popLimit = 0
	if reply != nil {
		b.reply = bytes.Clone(reply)
		_, rest, _ := resp.Cut(reply)
		key, _, _ := resp.Cut(rest) // a pop names its key, and a move has only one
		if home := &b.keyWaits[b.plan.to-1]; reply[0] == '$' || key.IsString() && bytes.Equal(key.Text, home.key) {
			home.mayBeQueued = false // the write has removed it
		}
		return
	}
	for i := b.plan.from; i < b.plan.to && !again; i++ {
		b.markTried(i)
	}
}

func (b *blockedCommand) handleAttemptFailure(outcome route.Outcome, code proto.ErrCode) {
	if code == proto.ErrBusy && b.attemptIsCrossTag {
		code = proto.ErrNotEnoughMember // a home reports the failover of a participant as overload
	}
	b.lastAttemptFailed = true
	switch step := b.classifyFailure(&b.attempt, b.queueName != "", outcome, code); {
	case step == route.Again, b.reply != nil:
	case step == route.Doubtful:
		b.reply = []byte(unknownOutcomeReply)
	case code == proto.ErrBusy:
		b.reply = []byte(overloadedReply)
	default:
		b.reply = errorText(code)
	}
}

func (b *blockedCommand) handleWaitFailure(w *keyWait, outcome route.Outcome, code proto.ErrCode) {
	if b.classifyFailure(&w.blockingRequest, false, outcome, code) != route.Again {
		// The attempt reports the error, if it concerns more than waiting.
		w.blockingRequest, w.isPolling = blockingRequest{dueAt: b.conn.host.Now() + int64(pollInterval)}, true
	}
}

// classifyFailure handles a failed request, and schedules its repetition if that is safe.
func (b *blockedCommand) classifyFailure(r *blockingRequest, write bool, outcome route.Outcome, code proto.ErrCode) route.Step {
	c := b.conn
	if outcome == route.Late {
		outcome = route.Lost // a read is repeated, and so is a write with an ID
	}
	v := r.retry.classifyFailure(&c.calls, write, outcome, code, math.MaxInt64)
	if v.Suspect {
		c.db.table.Suspect(r.partition, r.routeMap)
		v.Pause = min(v.Pause, maxReroutePause)
	}
	r.inFlight, r.dueAt = false, c.host.Now()+int64(v.Pause)
	return v.Step
}

// scheduleAdvance makes sure that the command advances at a time. Timers cannot be canceled,
// so none is set further ahead than Limits.Reply.
func (b *blockedCommand) scheduleAdvance(at int64) {
	c := b.conn
	now := c.host.Now()
	if at = min(at, now+int64(c.server.Limits.Reply)); c.blockedTimerAt != 0 && c.blockedTimerAt <= at {
		return
	}
	at = max(at, now+1)
	c.blockedTimerAt = at
	c.host.After(time.Duration(at-now), func() {
		if c.blockedTimerAt == at {
			c.blockedTimerAt = 0
			c.blocked.advance()
		}
	})
}
