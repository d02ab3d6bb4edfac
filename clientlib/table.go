package clientlib

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// Table is an open table: the one that has its name. When another one gets the name, requests go
// there, at the latest after ten seconds of use. It is safe for concurrent use, and lives as long
// as its client.
type Table struct {
	client *Client
	name   string

	routing atomic.Pointer[routing] // nil until meta has answered once

	mu     sync.Mutex
	route  route.Table
	rnd    route.Rand
	asking bool          // a goroutine carries questions to meta
	news   chan struct{} // closed and replaced when a question has ended
	askErr error         // of the last question
	hedge  hedger

	looking atomic.Bool // a request has asked whose the name is, and the answer is not there yet
	unheard atomic.Bool // somebody has waited for an answer in vain, and there was none since
	warned  atomic.Bool // the logger has been warned of the table's Redis layout
}

// routing is where the partitions of a table are. It is immutable.
type routing struct {
	m       *route.Map
	gone    proto.ErrCode // what meta said in place of a configuration; requests end with that
	missing proto.ErrCode // what it said last, while requests go on to the table that had the name
	known   time.Duration // on the client's clock: all this was so then or later
	lookAt  time.Duration // from then on a request has meta asked whose the name is; 0: none does
	answers uint64        // of meta, so far
	nodes   []*node       // by partition: where its primary wants requests; nil when there is none
	readers []readers     // by partition; nil when all reads go to the primaries
	ids     writeIDs
}

// OpenTable finds the table that has a name now, and returns a handle, the same for the same name.
// A table that the client knows already is opened without an answer when no meta server gives one.
func (c *Client) OpenTable(ctx context.Context, name string) (*Table, error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	c.mu.Lock()
	t := c.tables[name]
	if t == nil {
		t = &Table{client: c, name: name, rnd: c.seed(), news: make(chan struct{})}
		t.route.Rand = c.seed()
		t.hedge.init(c)
		c.tables[name] = t
	}
	c.mu.Unlock()
	since := c.now()
	t.mu.Lock()
	exact := since - t.route.Open(since)
	t.mu.Unlock()
	failed := func(class, cause error) (*Table, error) {
		return nil, &OpError{Op: "OPEN", Table: name, Partition: -1, Class: class, Cause: cause}
	}
	for {
		r := t.routing.Load()
		switch {
		case r != nil && r.missing != proto.ErrOK && r.known >= since:
			c.forget(t)
			return failed(ErrRefused, joined{ErrNoTable, r.missing})
		case r == nil || r.missing != proto.ErrOK:
			if err := t.ask(ctx); err != nil {
				class := ErrRetriable
				if errors.Is(err, ErrRefused) { // such as by a server that is no meta server
					class = ErrRefused
				}
				return failed(class, causeOf(err))
			}
		case r.known >= exact:
			t.warnOfLayout()
			return t, nil
		default:
			heard, err := t.look(ctx, exact)
			if err != nil {
				return failed(ErrRetriable, causeOf(err))
			}
			if !heard {
				return t, nil
			}
		}
	}
}

// warnOfLayout reports a layout that stores Redis keys under other hash keys than their names. A
// program that uses those names would otherwise get records of its own, without any error.
func (t *Table) warnOfLayout() {
	layout := t.RedisLayout()
	if layout != "" && layout != proto.LayoutSpread && !t.warned.Swap(true) {
		t.client.opt.Logger.Warn("hash keys of this Pegasus table are not its Redis keys: address those with rediskey.StoredKey, or use the layout spread",
			"table", t.name, "layout", layout)
	}
}

// forget drops a table that never existed.
func (c *Client) forget(t *Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.routing.Load().m == nil && c.tables[t.name] == t {
		delete(c.tables, t.name)
	}
}

// bounded gives ctx the client's timeout when it has no deadline.
func (c *Client) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.opt.Timeout)
}

// Name returns the name of the table.
func (t *Table) Name() string { return t.name }

// ID returns the number of the table in its cluster. One that is dropped and created again has
// another.
func (t *Table) ID() int32 { return t.routing.Load().m.App }

// RedisSlots tells whether the table was created with redis.layout=slots.
func (t *Table) RedisSlots() bool { return t.routing.Load().m.RedisSlots }

// RedisLayout returns the redis.layout with which the table was created, or "".
func (t *Table) RedisLayout() string { return t.routing.Load().m.RedisLayout }

// Partitions returns how many partitions the table has, as far as the client knows.
func (t *Table) Partitions() int { return len(t.routing.Load().nodes) }

// Close is there for applications that come from the official client. A table lives as long as its client; it is always nil.
func (t *Table) Close() error { return nil }

// Do starts the call. It does not block: the call ends in OnDone, with ErrPipelineFull when there is no room, possibly
// before Do returns. Do allocates nothing unless it must retry or the buffers of the call grow.
func (t *Table) Do(call *Call) { t.do(call) }

// do is Do. It returns true when the call has ended with ErrPipelineFull.
func (t *Table) do(call *Call) (full bool) {
	now := call.prepare(t, t.client)
	call.table = t
	return t.try(call, now, true)
}

// roomPause is how long a call waits for room that has been on its way before.
const roomPause = 5 * time.Millisecond

// try makes an attempt. It returns true when there was no room for the first one, with which the call has ended.
func (t *Table) try(call *Call, now time.Duration, first bool) (full bool) {
	r := t.routing.Load()
	call.localUntil = 0
	if r.gone != proto.ErrOK {
		t.waitForTable(call, r)
		return false
	}
	if r.lookAt != 0 && now >= r.lookAt && t.looking.CompareAndSwap(false, true) {
		t.wantLook()
	}
	if call.TableID != 0 && call.TableID != r.m.App {
		call.end(call.failure(ErrRefused, ErrTableReplaced))
		return false
	}
	part := r.m.Partition(call.Hash)
	if call.Code.TakesID() || r.ids.copies && proto.IsCopyLoad(call.Code, call.Args) {
		if err := r.ids.assign(call, part, now); err != nil {
			call.end(call.failure(ErrUnknownOutcome, err))
			return false
		}
	}
	if first && r.readers != nil && t.tryLocal(call, r, part, now) {
		return false
	}
	n := r.nodes[part]
	call.part, call.version, call.node = part, r.m.Version, n
	if n == nil {
		t.judge(call, now, route.Unsent, proto.ErrOK, errNoPrimary)
		return false
	}
	cn := n.conn.Load()
	if cn == nil && n.whole != nil && n.troubled.Load() {
		n.warm()
		n = n.whole
		call.node, cn = n, n.conn.Load()
	}
	if cn == nil {
		switch parked, why := n.parkUntilDialled(call); {
		case parked:
			if n.slowToDial(now) {
				t.suspect(part, r.m.Version)
			}
		case t.client.loginRejected(call, now, why):
			t.finish(call, call.failure(ErrRefused, why))
		default:
			t.judge(call, now, route.Unsent, proto.ErrOK, why)
		}
		return false
	}
	if cn.stuck() {
		t.judge(call, now, route.Unsent, proto.ErrOK, errSilent)
		return false
	}
	switch cn.start(call, proto.GPID{App: r.m.App, Part: part}, now, false) {
	case startOK:
	case startEnded:
		t.judge(call, now, route.Unsent, proto.ErrOK, ErrSessionReset)
	case startNoRoom:
		if first {
			call.end(call.failure(ErrRetriable, ErrPipelineFull))
			return true
		}
		t.client.clerk.park(call, now+roomPause, nil)
	case startCanceled:
		call.stop(call.stopped())
	case startHeld:
		call.write.stream.hold(call, cn)
	}
	return false
}

// waitForTable ends the call if meta has said, since the call began, that there is no such table; else it waits for that.
func (t *Table) waitForTable(call *Call, r *routing) {
	if call.heard != 0 && call.heard <= r.answers {
		call.end(call.failure(ErrRefused, joined{ErrNoTable, r.gone}))
		return
	}
	if call.heard == 0 {
		call.heard = r.answers + 1
	}
	t.mu.Lock()
	t.route.Doubt()
	t.mu.Unlock()
	t.client.clerk.park(call, call.deadline, t)
	t.kick()
	if now := t.routing.Load(); now.answers >= call.heard { // the answer came before the call was parked
		t.client.clerk.releaseAll(t)
	}
}

// ended decides what becomes of a call after an attempt.
func (t *Table) ended(call *Call, how route.Outcome, code proto.ErrCode, cause error) {
	if call.local() {
		t.endedLocal(call, how, code)
		return
	}
	if how == route.Replied {
		if code == proto.ErrOK {
			t.finish(call, nil)
			return
		}
		cause = t.client.refusal(code)
	}
	t.judge(call, t.client.now(), how, code, cause)
}

// judge carries out the verdict on an attempt.
func (t *Table) judge(call *Call, now time.Duration, how route.Outcome, code proto.ErrCode, cause error) {
	call.unhold()
	t.mu.Lock()
	v := call.attempts.Judge(call.harmful(), how, code, call.deadline-now, &t.rnd)
	v.Suspect = v.Suspect && call.canceled.Load() == nil // who gives up says nothing about the server
	newer := v.Suspect && t.route.Suspect(call.part, call.version)
	t.mu.Unlock()
	if v.Suspect && !newer {
		t.kick()
	}
	if call.write.linked {
		call.write.stream.attemptFailed(call, now, cause)
		if code == proto.ErrExpired && t.looking.CompareAndSwap(false, true) {
			t.wantLook() // the estimate of the cluster time may be wrong
		}
	}
	if v.Late && how != route.Late {
		cause = joined{ErrTimeout, cause}
	}
	switch v.Step {
	case route.Again:
		call.cause = cause
		due := now + v.Pause
		var key any
		if newer {
			due = now
		}
		if v.Suspect {
			key = t
		}
		t.client.observe(Event{Kind: EventRetry, Table: t.name, Op: call.Code, Err: cause})
		t.client.clerk.park(call, due, key)
	case route.Refused:
		t.finish(call, call.failure(ErrRefused, cause))
	case route.Doubtful:
		class := ErrUnknownOutcome
		if !call.Code.IsWrite() {
			class = ErrRetriable
		}
		t.finish(call, call.failure(class, cause))
	default:
		t.finish(call, call.failure(ErrRetriable, cause))
	}
}

// finish ends the call and tells the observer.
func (t *Table) finish(call *Call, err error) {
	call.unhold()
	if call.write.linked {
		err = call.write.outcome(err)
		call.write.stream.release(call)
	}
	if t.client.opt.Observer != nil {
		t.client.observe(Event{Kind: EventEnded, Table: t.name, Op: call.Code, Err: err, Took: t.client.now() - call.begun, Context: call.ctx})
	}
	if call.hedging(err) {
		t.hedge.took(t.client.now() - call.begun)
	}
	call.done(err)
}
