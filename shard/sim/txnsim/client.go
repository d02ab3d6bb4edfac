package txnsim

import (
	"math"
	"time"

	"pegasus/consensus/txn"
)

// client has one operation or one pipeline under way at a time.
type client struct {
	*run
	id             uint64
	opsAfterFaults int // It begins this many more operations once the faults have ended.
}

func (c *client) scheduleNext() {
	if !c.faultsActive {
		if c.opsAfterFaults--; c.opsAfterFaults < 0 {
			c.activeClients--
			return
		}
	}
	c.After(c.upTo(c.o.MaxThinkTime), func() {
		if !c.o.ManyTransfers && c.oneIn(12) {
			c.sendPipeline()
			return
		}
		began := c.Now()
		c.performReserving(c.drawOp(), func() {
			if took := c.Now() - began; c.o.Faults == NoFaults && took > second {
				c.fail("live", "client %d starves for %d ms", c.id, took/millisecond)
			}
			c.scheduleNext()
		})
	})
}

// performReserving is perform, but may first reserve the keys with an operation that writes
// nothing. The client then goes on with the same keys, with others, or not at all.
func (c *client) performReserving(o op, done func()) {
	if !c.o.Reservations || len(o.reads) == 0 || len(o.changes) == 0 || !c.oneIn(3) {
		c.perform(o, done)
		return
	}
	o.reservation = txn.Reservation{ID: c.rng.Uint64() | 1, Hold: time.Duration(c.upTo(10 * c.o.Latency))}
	conflict := o
	conflict.minBalance = math.MaxInt32
	if c.oneIn(3) {
		reservation := o.reservation
		if o = c.drawOp(); !o.plainRead && !o.keysUnknown && c.oneIn(2) {
			o.reservation = reservation
		}
	}
	c.perform(conflict, func() { c.perform(o, done) })
}

// drawOp returns an operation of the workload.
func (c *client) drawOp() (o op) {
	var keys []int32
	for _, key := range c.rng.Perm(c.o.Keys) {
		keys = append(keys, int32(key))
	}
	o.seesExpiry = c.o.LateReads || c.o.ExpiryInterval != 0 && c.oneIn(2)
	n := c.rng.IntN(20)
	if c.o.ManyTransfers {
		n = 19
	}
	switch {
	case n < 4:
		o.reads, o.plainRead, o.keysUnknown = keys[:1], true, n == 0
	case n < 7:
		o.changes, o.keysUnknown = []change{{key: keys[0]}}, n == 4
	case n < 9 && c.o.Bank: // an audit
		o.reads = keys
	case c.o.Bank: // a transfer, which may depend on the balance of a third key
		o.reads, o.minBalance = keys[:2+c.rng.IntN(2)], 1+c.rng.Int32N(initialBalance)
		o.changes = []change{{keys[0], -o.minBalance}, {keys[1], o.minBalance}}
	default:
		for _, key := range keys[:1+c.rng.IntN(min(len(keys), 2<<c.rng.IntN(3)))] {
			use := c.rng.IntN(3)
			if use < 2 || n < 10 {
				o.reads = append(o.reads, key)
			}
			if use > 0 && n >= 10 {
				o.changes = append(o.changes, change{key: key})
			}
		}
	}
	return o
}

// perform sends an operation until it succeeds: with the same ID while its outcome is unknown, and
// as a new operation after a definite failure.
func (r *run) perform(template op, done func()) {
	o, isRetry := r.begin(template), false
	var send func()
	send = func() {
		r.sendOps([]*op{o}, isRetry, func(_ *op, a reply) {
			pause := r.upTo(40 * millisecond)
			switch {
			case a.outcome == succeeded:
				r.end(o, a)
				done()
			case a.outcome == failed, a.outcome == refused && !isRetry:
				r.end(o, a)
				r.After(pause, func() { r.perform(template, done) })
			default:
				isRetry = len(o.changes) > 0
				r.After(pause, send)
			}
		})
	}
	send()
}

// sendPipeline sends writes of one partition together. It never retries them, which would break
// their order.
func (c *client) sendPipeline() {
	var ops []*op
	var previous *op
	own := c.groups[c.rng.IntN(len(c.groups))].keyRange
	for range 4 * len(c.groups) {
		if key := c.rng.IntN(c.o.Keys); own.Contains(c.keyHashes[key]) {
			previous = c.begin(op{changes: []change{{key: int32(key)}}, client: c.id, predecessor: previous, keysUnknown: c.oneIn(8)})
			ops = append(ops, previous)
		}
	}
	unanswered := len(ops)
	if unanswered == 0 {
		c.scheduleNext()
		return
	}
	c.sendOps(ops, false, func(o *op, a reply) {
		if a.outcome != unknown {
			c.end(o, a)
		}
		if unanswered--; unanswered == 0 {
			c.scheduleNext()
		}
	})
}

// sendOps sends operations in one message, and calls done once for each.
func (r *run) sendOps(ops []*op, isRetry bool, done func(*op, reply)) {
	to, ended := r.findPrimary(r.locksFor(ops[0])[0].Hash, r.drawRouteAge()), make([]bool, len(ops))
	end := func(i int, a reply) {
		if !ended[i] {
			ended[i] = true
			done(ops[i], a)
		}
	}
	r.deliver(nil, to, func() {
		for i, o := range ops {
			to.serve(&request{o, isRetry, r.Now() + r.o.Timeout, func(a reply) { r.deliver(to, nil, func() { end(i, a) }) }, &ended[i], 0})
		}
	})
	r.After(r.o.Timeout/2+r.upTo(r.o.Timeout), func() {
		for i := range ops {
			end(i, reply{outcome: unknown})
		}
	})
}
