package txnsim

import (
	"math"
	"time"

	"pegasus/consensus/txn"
)

// client has one operation or one pipeline under way at a time.
type client struct {
	*run
	id   uint64
	last int // operations that it still begins after the faults
}

func (c *client) next() {
	if !c.faulty {
		if c.last--; c.last < 0 {
			c.working--
			return
		}
	}
	c.After(c.upTo(c.o.Think), func() {
		if !c.o.Crowd && c.oneIn(12) {
			c.pipeline()
			return
		}
		began := c.Now()
		c.performReserving(c.draw(), func() {
			if took := c.Now() - began; c.o.Weather == Calm && took > second {
				c.fail("live", "client %d starves for %d ms", c.id, took/millisecond)
			}
			c.next()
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
	conflict.need = math.MaxInt32
	if c.oneIn(3) {
		reservation := o.reservation
		if o = c.draw(); !o.plainRead && !o.hidden && c.oneIn(2) {
			o.reservation = reservation
		}
	}
	c.perform(conflict, func() { c.perform(o, done) })
}

// draw returns an operation of the workload.
func (c *client) draw() (o op) {
	var keys []int32
	for _, key := range c.rng.Perm(c.o.Keys) {
		keys = append(keys, int32(key))
	}
	o.timed = c.o.LateReads || c.o.Epoch != 0 && c.oneIn(2)
	n := c.rng.IntN(20)
	if c.o.Crowd {
		n = 19
	}
	switch {
	case n < 4:
		o.reads, o.plainRead, o.hidden = keys[:1], true, n == 0
	case n < 7:
		o.changes, o.hidden = []change{{key: keys[0]}}, n == 4
	case n < 9 && c.o.Bank: // an audit
		o.reads = keys
	case c.o.Bank: // a transfer, which may need a guarantor
		o.reads, o.need = keys[:2+c.rng.IntN(2)], 1+c.rng.Int32N(initialBalance)
		o.changes = []change{{keys[0], -o.need}, {keys[1], o.need}}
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
	o, repeat := r.begin(template), false
	var send func()
	send = func() {
		r.transmit([]*op{o}, repeat, func(_ *op, a reply) {
			pause := r.upTo(40 * millisecond)
			switch {
			case a.outcome == succeeded:
				r.end(o, a)
				done()
			case a.outcome == failed, a.outcome == refused && !repeat:
				r.end(o, a)
				r.After(pause, func() { r.perform(template, done) })
			default:
				repeat = len(o.changes) > 0
				r.After(pause, send)
			}
		})
	}
	send()
}

// pipeline sends writes of one partition together. A repetition would break their order.
func (c *client) pipeline() {
	var ops []*op
	var previous *op
	own := c.groups[c.rng.IntN(len(c.groups))].own
	for range 4 * len(c.groups) {
		if key := c.rng.IntN(c.o.Keys); own.Contains(c.hashes[key]) {
			previous = c.begin(op{changes: []change{{key: int32(key)}}, client: c.id, follows: previous, hidden: c.oneIn(8)})
			ops = append(ops, previous)
		}
	}
	open := len(ops)
	if open == 0 {
		c.next()
		return
	}
	c.transmit(ops, false, func(o *op, a reply) {
		if a.outcome != unknown {
			c.end(o, a)
		}
		if open--; open == 0 {
			c.next()
		}
	})
}

// transmit sends operations in one message, and calls done once for each.
func (r *run) transmit(ops []*op, repeat bool, done func(*op, reply)) {
	to, ended := r.lookUp(r.locks(ops[0])[0].Hash, r.drawMapAge()), make([]bool, len(ops))
	end := func(i int, a reply) {
		if !ended[i] {
			ended[i] = true
			done(ops[i], a)
		}
	}
	r.carry(nil, to, func() {
		for i, o := range ops {
			to.serve(&request{o, repeat, r.Now() + r.o.Patience, func(a reply) { r.carry(to, nil, func() { end(i, a) }) }, &ended[i], 0})
		}
	})
	r.After(r.o.Patience/2+r.upTo(r.o.Patience), func() {
		for i := range ops {
			end(i, reply{outcome: unknown})
		}
	})
}
