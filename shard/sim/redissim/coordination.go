package redissim

import (
	"bytes"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/receipt"
	"pegasus/engine/rrdb"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/crosstag"
)

// This file and steps.go stand for package transactions, which needs a real write path.

// coordination is the transaction state of a primary in the spread layout, for one reign.
type coordination struct {
	p      *partition
	server *server
	rand   random
	state  *txn.Partition
	ended  bool
	held   []*step // by a split
}

// holdPause is how often work that a split holds back is tried again.
const holdPause = 3 * time.Millisecond

// open replaces the txn.Partition, whose waiting requests move to the new one.
func (c *coordination) open() {
	old, h := c.state, &host{coordination: c, own: c.ownRange()}
	h.state = txn.Open(h, &c.p.w.transactions.stats, h.own, c.rand.Uint64()|1)
	if c.state = h.state; old != nil {
		old.Close()
	}
}

func (c *coordination) ownRange() txn.Range {
	return txn.Range{Index: c.p.env.GPID.Part, Count: c.p.count}
}

// leads reports whether the reign lasts. A server that hangs learns of its end only later.
func (c *coordination) leads() bool { return !c.ended && c.p.coordination == c && !c.p.resigned }

// close ends the reign. c may be nil.
func (c *coordination) close() {
	if c != nil && !c.ended {
		c.ended = true
		c.state.Close()
	}
}

// after runs fn on the server. It also does so on a dead one, whose state is closed and whose
// messages are lost, so that every transaction ends.
func (c *coordination) after(d time.Duration, fn func()) {
	c.p.w.after(d, func() { c.server.whenAwake(fn) })
}

// takes reports whether a request has become a transaction, waits for one, or has been answered.
// c may be nil.
func (c *coordination) takes(r *request) bool {
	if c == nil || r.Code == proto.CodeRedisWait {
		return false
	}
	if r.ID.Repeat {
		if verdict, found := c.p.checkID(r); verdict == receipt.Repeated {
			r.answer(proto.ErrOK, result(found.Reply))
			return true
		}
	}
	if r.deadline == 0 {
		r.deadline = c.p.w.clock.Now() + int64(r.TimeoutMS)*int64(time.Millisecond)
	}
	if r.Code != proto.CodeGet && proto.IsCrossTag(r.Args) {
		c.begin(r)
		return true
	}
	if r.passing || c.state.Idle() {
		return false
	}
	a := accessOf(r)
	if c.state.Admits(a) {
		return false
	}
	c.p.w.Spread.LockWaits++
	c.state.Wait(a, r.deadline, func(v txn.Verdict) {
		if r.passing = v == txn.Proceed; v == txn.GiveUp {
			r.answer(proto.ErrBusy, nil)
		} else if !c.leads() {
			r.answer(proto.ErrInvalidState, nil)
		} else {
			c.p.serve(c.server, r)
		}
	})
	return true
}

func accessOf(r *request) *txn.Access {
	a := &txn.Access{Read: r.Code.IsRead()}
	if hash, known := rrdb.RequestHash(r.Code, r.Args); known { // not for the whole table
		a.Locks = []txn.Lock{{Hash: hash, Write: !a.Read}}
	}
	if r.Code == proto.CodeRedisWrite {
		a.Client, a.Follows = uint64(decodeRequest(r.Args).Connection), true
	}
	return a
}

func decodeRequest(args []byte) (req proto.RedisRequest) {
	invariant.Assertf(req.DecodeArgs(args) == nil, "invalid Redis request")
	return req
}

// transaction is a request across hash tags at its home.
type transaction struct {
	crosstag.Transaction
	c       *coordination
	request *request
}

func (c *coordination) begin(r *request) {
	x := &transaction{c: c, request: r}
	x.Host, x.Request, x.Write = x, decodeRequest(r.Args), r.Code == proto.CodeRedisWrite
	c.p.w.transactions.open++
	x.start(txn.AskAgain)
}

func (x *transaction) start(v txn.Verdict) {
	c, r := x.c, x.request
	switch {
	case !c.leads():
		x.Fail(proto.ErrInvalidState)
	case v == txn.GiveUp, x.Now() >= r.deadline:
		x.Fail(proto.ErrBusy)
	case !c.state.Range().Contains(proto.KeyHash(x.Request.HashKey)):
		x.Fail(proto.ErrParentPartitionMisused)
	case c.p.splitting:
		c.after(holdPause, func() { x.start(txn.AskAgain) })
	case !c.state.Serving():
		c.state.Wait(&txn.Access{Read: true}, r.deadline, x.start)
	default:
		c.state.Begin(x, txn.Options{Extended: true, Deadline: r.deadline - int64(r.TimeoutMS)*int64(time.Millisecond)/5})
	}
}

// Fail implements txn.Transaction.
func (x *transaction) Fail(code proto.ErrCode) {
	x.Cancel()
	x.request.answer(code, nil)
	x.c.p.w.transactions.open--
}

// Lifetime implements txn.Transaction.
func (x *transaction) Lifetime() (time.Duration, bool) {
	return time.Duration(x.Result.LiveUntil-x.FreshEnv().Now()) * time.Millisecond, x.Result.LiveUntil != 0
}

// Abandoned implements txn.Transaction. Package txnsim has the cancellation of requests.
func (x *transaction) Abandoned() bool { return false }

// FreshEnv and the following methods implement crosstag.Host.
func (x *transaction) FreshEnv() *rrdb.Env { return x.c.p.freshEnv() }
func (x *transaction) Now() int64          { return x.c.p.w.clock.Now() }

func (x *transaction) After(d time.Duration, fn func()) { x.c.after(d, fn) }

func (x *transaction) Reserve(int) bool {
	w := x.c.p.w
	if !w.scarce || !w.storming() || x.c.rand.IntN(20) > 0 {
		return true
	}
	w.Spread.NoMemory++
	return false
}

// Run takes no time for a script, because the real clock decides whether that leaves the loop.
func (x *transaction) Run(work, done func()) {
	if bytes.Contains(x.Request.Commands, []byte("eval")) {
		work()
		done()
		return
	}
	c := x.c
	c.p.w.Spread.OffLoop++
	c.after(c.rand.between(0, time.Millisecond), func() {
		work()
		c.after(c.rand.between(0, time.Millisecond), done)
	})
}

// host implements txn.Host for one txn.Partition.
type host struct {
	*coordination
	own   txn.Range
	state *txn.Partition // nil while it is being opened
}

// outdated reports whether the reign has ended, or the partition was split.
func (h *host) outdated() bool { return !h.leads() || h.own != h.ownRange() }

func (h *host) Now() int64                       { return h.p.w.clock.Now() }
func (h *host) After(d time.Duration, fn func()) { h.after(d, fn) }
func (h *host) Leased() bool                     { return !h.outdated() && !h.p.splitting }

// No table is archived, so timestamps need no order.

func (h *host) Timestamp() int64  { return 0 }
func (h *host) Observe(int64)     {}
func (h *host) Skewed(int64) bool { return false }

func (h *host) Reserve(bytes int) bool {
	h.p.w.transactions.reserved += bytes
	return true
}

// Send goes by current routes, and loses a message only with a link or a server. Package txnsim
// has the other faults of messages.
func (h *host) Send(r *txn.Request, done func(*txn.Response)) {
	partitions, wire := h.p.table.partitions, r.Append(nil)
	owner := partitions[slices.IndexFunc(partitions, func(p *partition) bool {
		return p != nil && p.coordination.ownRange().Contains(r.Hash)
	})]
	to, resets := owner.coordination, owner.primary.resets+h.server.resets
	lost := func() bool {
		return h.server.down || to.server.down || to.server.resets+h.server.resets != resets
	}
	respond := func(response *txn.Response) {
		h.after(h.latency(), func() {
			if lost() {
				response = nil
			}
			done(response)
		})
	}
	to.after(h.latency(), func() {
		if lost() || !to.leads() {
			respond(nil)
			return
		}
		request := new(txn.Request)
		invariant.Assertf(request.Decode(wire) == nil, "invalid step of a transaction")
		to.state.Handle(request, respond)
	})
}

// latency is sometimes longer than a replication, so that clients meet intents.
func (c *coordination) latency() time.Duration {
	if c.rand.IntN(20) == 0 {
		return c.rand.between(0, 20*time.Millisecond)
	}
	return c.rand.between(50*time.Microsecond, 400*time.Microsecond)
}
