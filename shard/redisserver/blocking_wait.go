package redisserver

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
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
	// keyWaitBytes estimates the memory of a key besides its name. A command reserves that of its
	// keys from smallWait on.
	keyWaitBytes = 256
	smallWait    = 4 << 10
)

// blocked is a command that blocks its connection.
type blocked struct {
	blockingCommand
	conn        *Conn
	memory      membudget.Account
	answer      func(text []byte)
	layout      keystore.Layout // of the hash keys in waits
	id          int64
	started     int64
	waited      bool // all keys were found empty once
	failed      bool // the latest attempt has had no result
	interrupted bool // CLIENT UNBLOCK has asked for an error
	waits       []keyWait
	trying      request
	tryingAt    int    // index of the key of trying
	triedAt     int64  // when trying was last sent without being in doubt
	crosses     bool   // trying has several hash keys
	reply       []byte // not nil once the command has its result

	// These keep the work for a reply independent of the number of keys.
	bySeq      map[int32]int // the key of each unanswered wait
	firstReady int           // no earlier key is ready
	changed    []int         // the keys that advance must look at
	nextDue    int64         // no other key is due earlier
}

// keyWait is the state of one key of a blocked command.
type keyWait struct {
	request
	key, hash []byte
	ready     bool // the key must be tried
	tried     bool // it was tried since the last wait
	queued    bool // its primary may have the command in a queue
	polls     bool // request.at is the time of the next attempt
}

// request is a request of a blocked command.
type request struct {
	seq      int32
	sent     bool
	at       int64 // the deadline for the reply if sent, otherwise the earliest time to send
	attempts retryState
	seen     *route.Map
	part     int32
	index    int // of a wait: the index of its key
}

// block runs a blocking command, whose arguments it keeps. The connection processes no other
// command meanwhile.
func (c *Conn) block(command blockingCommand) verdict {
	if len(command.keys) > maxBlockingKeys {
		return verdict("ERR a blocking command may have " + strconv.Itoa(maxBlockingKeys) + " keys")
	}
	b := &blocked{blockingCommand: command, conn: c, layout: c.db.layout, id: rand.Int64() | 1, started: c.host.Now()}
	b.bySeq = map[int32]int{}
	seen, size := map[string]bool{}, 0
	for _, key := range command.keys {
		hash := c.db.layout.HashKey(key)
		switch {
		case len(hash) == 0:
			return c.confirmRefusal("ERR the empty key holds a string only")
		case !seen[string(key)]:
			seen[string(key)] = true
			b.waits = append(b.waits, keyWait{key: key, hash: hash, ready: true})
			size += keyWaitBytes + len(key)
		}
	}
	b.memory = c.server.Memory.Account(membudget.Requests, c.owner)
	if size > smallWait && !c.largeCommands.starting && !b.memory.Reserve(size) {
		return redis.NoMemory
	}
	b.answer = c.replyLater()
	c.blocked = b
	b.advance()
	return proceed
}

// Blocked reports whether a blocking command has found its keys empty and waits for a change.
func (c *Conn) Blocked() bool {
	b := c.blocked
	return b != nil && b.waited && !b.trying.sent && !b.trying.attempts.InDoubt() && b.reply == nil
}

// advance sends the requests that are due, or ends the command. It does nothing if b is nil.
func (b *blocked) advance() {
	if b == nil {
		return
	}
	c := b.conn
	now := c.host.Now()
	if b.trying.sent && now >= b.trying.at {
		b.attemptFailed(route.Late, proto.ErrOK)
	}
	next := int64(math.MaxInt64)
	for _, i := range b.due(now) {
		if w := &b.waits[i]; w.polls && now >= w.at {
			w.polls, w.ready, b.firstReady = false, true, min(b.firstReady, i)
		}
	}
	switch {
	case b.reply != nil || b.trying.sent:
	case c.host.Departed(), b.abandoned(now): // a popped element would be lost
	case b.trying.attempts.InDoubt():
		next = b.resolveDoubt(now)
	default:
		next = b.attemptOrTimeOut(now)
	}
	if b.reply == nil && !b.trying.sent && b.abandoned(now) {
		b.reply = []byte(unknownOutcomeReply) // closes the connection in place of a reply
	}
	if b.reply != nil {
		if b.trying.attempts.InDoubt() {
			b.reply = []byte(unknownOutcomeReply)
		}
		b.leave()
		b.answer(b.reply)
		return
	}
	if b.trying.sent {
		next = b.trying.at
	}
	due := b.due(now)
	for _, i := range due {
		if w := &b.waits[i]; !w.ready {
			b.wait(i, now)
			b.nextDue = min(b.nextDue, w.at)
		}
	}
	b.changed = slices.Delete(b.changed, 0, len(due)) // a local primary may have replied meanwhile
	if b.waited {
		next = min(next, b.nextDue)
	}
	b.wakeAt(next)
}

// due returns the keys that have changed, or all if a key's time may have come. Nothing is due
// before all keys were found empty.
func (b *blocked) due(now int64) []int {
	if !b.waited {
		return nil
	}
	if now >= b.nextDue {
		b.changed, b.nextDue = b.changed[:0], math.MaxInt64
		for i := range b.waits {
			b.changed = append(b.changed, i)
		}
	}
	return b.changed
}

// resolveDoubt repeats an attempt that may have taken an element, for as long as the command may
// block and at least for Limits.Failover. It returns when it must be called again.
func (b *blocked) resolveDoubt(now int64) (next int64) {
	if b.timeout > 0 && now-b.started >= int64(b.timeout) && now-b.triedAt >= int64(b.conn.server.Limits.Failover) {
		b.reply = []byte(unknownOutcomeReply)
	} else if now >= b.trying.at {
		b.try(b.tryingAt)
	}
	return b.trying.at
}

// attemptOrTimeOut is called while no attempt is in flight or in doubt, so a timeout cannot lose an
// element. It returns when it must be called again.
func (b *blocked) attemptOrTimeOut(now int64) (next int64) {
	for b.firstReady < len(b.waits) && !b.waits[b.firstReady].ready {
		b.firstReady++
	}
	i := b.firstReady
	b.waited = b.waited || i == len(b.waits)
	// Only a read can show that a key is empty, and a key that could not be tried may have changed.
	empty := b.waited && !b.failed
	next = math.MaxInt64
	if b.timeout > 0 && empty {
		next = b.started + int64(b.timeout)
	} else if b.timeout > 0 {
		next = b.started + int64(max(b.timeout, b.conn.calls.maxTimeLimit()))
	}
	if now >= next {
		b.reply = b.timeoutReply(empty || plantedbug.Is(EmptyWithoutRead))
		return next
	}
	if i == len(b.waits) {
		return next
	}
	if now >= b.trying.at {
		if a := &b.trying.attempts; i != b.tryingAt || now-a.issuedAt > int64(b.conn.server.Limits.Failover) {
			a.releaseID() // the ID is that of another key, or so old that it could expire
		}
		b.triedAt = now
		b.try(i)
	}
	return min(next, b.trying.at)
}

func (b *blocked) timeoutReply(empty bool) []byte {
	if b.interrupted {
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

// try sends the attempt for a key.
func (b *blocked) try(i int) {
	words := b.opening
	if words == nil {
		words = b.attempt(b.waits[i].key)
	}
	hash, req := b.waits[i].hash, proto.RedisRequest{Commands: resp.AppendCommand(nil, words...), Waiter: b.id}
	if b.layout.Spread {
		at, _ := redis.Find(words[0]).Place(b.layout, words)
		req.CrossTag = at.Spread
	}
	b.crosses = req.CrossTag
	code := proto.CodeRedisRead
	b.tryingAt = i
	if b.queue != "" {
		code = proto.CodeRedisWrite
	}
	if !b.send(&b.trying, code, hash, b.conn.encodeRequest(&b.conn.db.scope, nil, hash, &req)) {
		b.attemptFailed(route.Unsent, proto.ErrOK)
	}
}

// resetWriteID makes the next attempt a new write, for another table or with other arguments. It
// returns false if it has ended the command instead, because an attempt may have taken an element.
func (b *blocked) startOver() bool {
	a := &b.trying.attempts
	if a.InDoubt() && b.reply == nil {
		b.reply = []byte(unknownOutcomeReply)
		b.conn.host.Soon()
	}
	a.releaseID()
	return b.reply == nil
}

// wait sends the REDIS_WAIT for a key if it is due.
func (b *blocked) wait(i int, now int64) {
	switch w := &b.waits[i]; {
	case now < w.at:
	case w.sent:
		delete(b.bySeq, w.seq)
		b.waitFailed(w, route.Late, proto.ErrOK)
	default:
		req := blocking.Request{Waiter: b.id, Key: w.key, Queue: b.queue, Age: time.Duration(now - b.started), Tried: w.tried}
		w.index, w.tried, w.queued = i, false, true // a repeated request must not end a later turn
		if !b.send(&w.request, proto.CodeRedisWait, w.hash, proto.AppendArgs(nil, &req, 1)) {
			b.waitFailed(w, route.Unsent, proto.ErrOK)
		}
	}
}

// leave ends the command and removes it from the queues. It does nothing if b is nil.
func (b *blocked) leave() {
	if b == nil {
		return
	}
	b.conn.blocked = nil
	b.memory.Clear()
	b.trying.attempts.releaseID()
	for i := range b.waits {
		if w := &b.waits[i]; w.queued {
			req := blocking.Request{Waiter: b.id, Key: w.key, Queue: b.queue, Leave: true}
			b.send(&w.request, proto.CodeRedisWait, w.hash, proto.AppendArgs(nil, &req, 1))
		}
	}
	if b.conn.closed {
		b.conn.host.Soon() // requests for other loops leave with the next turn
	}
}

// send sends a request to the primary of a hash key. It returns false if none is known.
func (b *blocked) send(r *request, code proto.Code, hash, args []byte) bool {
	c := b.conn
	view := c.db.table.View()
	if view.Gone != proto.ErrOK && b.reply == nil {
		b.reply = c.server.missingTableReply(c.db.table.Name)
		c.host.Soon()
	}
	r.seen = view.Map
	if view.Map == nil || view.Gone != proto.ErrOK {
		return false
	}
	layout := keystore.LayoutNamed(view.Map.RedisLayout)
	if t := &b.trying; layout != b.layout || t.attempts.isForOtherTable(view.Map.App) {
		if t.sent && t.attempts.Identified() || !b.startOver() { // the reply to an attempt comes first
			return false
		}
	}
	if layout != b.layout {
		b.followLayout(layout)
		return false // the request was built for the former layout
	}
	r.part = view.Map.Partition(proto.KeyHash(hash))
	address := view.Map.Entries[r.part].Primary
	if address == "" {
		return false
	}
	// The sequence number is that of an ended call, so Conn.Reply passes the reply to take.
	call := Call{Code: code, Seq: c.calls.unusedSeq(), Hash: proto.KeyHash(hash), Args: args, timeLeft: c.server.Limits.Reply}
	g := proto.GPID{App: view.Map.App, Part: r.part}
	if code.TakesID() {
		r.attempts.issueID(c.host, g, c.host.Now())
	}
	call.ID, _ = r.attempts.link.Send(nil, route.Destination{}, route.OrderAll)
	if r.attempts.Identified() {
		c.calls.enableRouteChecks()
	}
	r.seq, r.sent, r.at = call.Seq, true, c.host.Now()+int64(c.server.Limits.Reply)
	if r != &b.trying {
		b.bySeq[r.seq] = r.index
	}
	c.host.Send(&call, g, address)
	return true
}

// take takes a reply that belongs to no call. It does nothing if b is nil.
func (b *blocked) take(r *proto.Reply) {
	if b == nil {
		return
	}
	b.conn.host.Soon()
	if b.trying.sent && b.trying.seq == r.Seq {
		b.attempted(r)
		return
	}
	i, awaited := b.bySeq[r.Seq]
	if !awaited {
		return
	}
	delete(b.bySeq, r.Seq)
	b.changed, b.firstReady = append(b.changed, i), min(b.firstReady, i)
	var m blocking.Response
	w := &b.waits[i]
	switch {
	case r.Code() != proto.ErrOK:
		b.waitFailed(w, route.Replied, r.Code())
	case proto.UnmarshalArgs(r.Body, &m) != nil:
		b.waitFailed(w, route.Replied, proto.ErrInvalidData)
	default:
		w.request, w.ready = request{}, m.Ready
	}
}

func (b *blocked) attempted(r *proto.Reply) {
	if r.Code() != proto.ErrOK {
		b.attemptFailed(route.Replied, r.Code())
		return
	}
	b.trying.attempts.releaseID()
	b.trying, b.failed = request{}, false
	var m proto.ReadResponse
	if m.DecodeResult(r.Body) != nil || m.Error != proto.StorageOK {
		b.reply = errorText(proto.ErrLocalAppFailure)
		return
	}
	tried, all := &b.waits[b.tryingAt], b.joint || b.opening != nil
	key := tried.key
	if b.opening != nil {
		key, b.opening = nil, nil
	}
	reply, again := b.result(key, m.Value, b.waited)
	switch {
	case reply != nil:
		b.reply = bytes.Clone(reply)
		if !all && b.queue != "" && reply[0] != '-' {
			tried.queued = false // the write has removed it
		}
	case again:
	case all && !b.waited:
		for i := range b.waits {
			b.waits[i].ready = false
		}
	default: // a key that became ready meanwhile needs a later attempt
		tried.ready, tried.tried = false, true
		b.changed = append(b.changed, b.tryingAt)
	}
}

func (b *blocked) attemptFailed(outcome route.Outcome, code proto.ErrCode) {
	b.failed = true
	switch step := b.judge(&b.trying, b.queue != "", outcome, code); {
	case step == route.Again, b.reply != nil:
	case step == route.Doubtful:
		b.reply = []byte(unknownOutcomeReply)
	case code == proto.ErrBusy:
		b.reply = []byte(overloadedReply)
	default:
		b.reply = errorText(code)
	}
}

func (b *blocked) waitFailed(w *keyWait, outcome route.Outcome, code proto.ErrCode) {
	if b.judge(&w.request, false, outcome, code) != route.Again {
		// The attempt reports the error, if it concerns more than waiting.
		w.request, w.polls = request{at: b.conn.host.Now() + int64(pollInterval)}, true
	}
}

// judge handles a failed request, and schedules its repetition if that is safe.
func (b *blocked) judge(r *request, write bool, outcome route.Outcome, code proto.ErrCode) route.Step {
	c := b.conn
	if outcome == route.Late {
		outcome = route.Lost // a read is repeated, and so is a write with an ID
	}
	v := r.attempts.classifyFailure(&c.calls, write, outcome, code, math.MaxInt64)
	if v.Suspect {
		c.db.table.Suspect(r.part, r.seen)
		v.Pause = min(v.Pause, maxReroutePause)
	}
	r.sent, r.at = false, c.host.Now()+int64(v.Pause)
	return v.Step
}

// wakeAt makes sure that the command advances at a time. Timers cannot be canceled,
// so none is set further ahead than Limits.Reply.
func (b *blocked) wakeAt(at int64) {
	c := b.conn
	now := c.host.Now()
	if at = min(at, now+int64(c.server.Limits.Reply)); c.wakeAt != 0 && c.wakeAt <= at {
		return
	}
	at = max(at, now+1)
	c.wakeAt = at
	c.host.After(time.Duration(at-now), func() {
		if c.wakeAt == at {
			c.wakeAt = 0
			c.blocked.advance()
		}
	})
}
