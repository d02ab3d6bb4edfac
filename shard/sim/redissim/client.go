package redissim

import (
	"fmt"
	"slices"
	"time"
)

const maxClients, maxTags = 5, 4

// client works on the data table. Each hash tag has a counter "s", a hash "h" and a list "l".
type client struct {
	w       *world
	index   int
	rand    random
	timeout time.Duration // 0: none
	socket  *socket
	acked   int // the latest acknowledged version of the client's own key
}

func startClient(w *world, index int) {
	c := &client{w: w, index: index, rand: w.newRand()}
	c.timeout = pick(c.rand, 0, 0, 100*time.Millisecond, 500*time.Millisecond, 2*time.Second)
	w.history.clients = append(w.history.clients, c)
	w.working++
	c.next()
}

// next does something after a pause.
func (c *client) next() {
	c.w.after(c.rand.between(0, 60*time.Millisecond), func() {
		if !c.w.storming() {
			if c.w.working--; c.socket.usable() {
				c.socket.close()
			}
			return
		}
		pick(c.rand, c.pipeline, c.pipeline, c.pipeline, c.transaction, c.transaction, c.blockingPop, c.overwrite, c.halfClose)()
	})
}

// send sends operations, each with its commands, and calls then if all have succeeded.
func (c *client) send(patience time.Duration, ops []*operation, then func()) {
	if !c.socket.usable() {
		c.socket = c.w.dial(c.rand.IntN(portCount))
	}
	var commands []string
	for _, op := range ops {
		commands = append(commands, op.commands...)
	}
	if c.timeout == 0 {
		patience = 0
	} else {
		patience += c.timeout
	}
	s := c.socket
	s.send(patience, commands, func(e *exchange) {
		if c.w.history.add(c, s, ops, e); e.complete() {
			then()
			return
		}
		s.close() // the connection may have a watch or an open transaction
		c.next()
	})
}

func (c *client) tag() int { return c.rand.IntN(c.w.history.tags) }

func (c *client) pipeline() {
	var ops []*operation
	for range 1 + c.rand.IntN(6) {
		kind := pick(c.rand, get, set, incr, incr, del, hget, hset, hset, hdel, hdel, push, push, pop, llen)
		ops = append(ops, c.w.history.newOperation(kind, c.tag()))
	}
	c.send(0, ops, c.next)
}

// transaction claims the field of a hash.
func (c *client) transaction() {
	h, tag := &c.w.history, c.tag()
	think := func(then func()) func() {
		return func() { c.w.after(c.rand.between(0, 40*time.Millisecond), then) }
	}
	c.send(0, []*operation{h.newOperation(watchKey, tag), h.newOperation(hget, tag)}, think(func() {
		if !c.socket.usable() {
			c.next()
			return
		}
		c.send(0, []*operation{h.newOperation(exec, tag)}, c.next)
	}))
}

func (c *client) blockingPop() {
	c.send(blockTime, []*operation{c.w.history.newOperation(blockingPop, c.tag())}, c.next)
}

// overwrite sets the client's own key to a new version, again and again while it times out.
func (c *client) overwrite() {
	if !c.socket.usable() {
		c.socket = c.w.dial(c.rand.IntN(portCount))
	}
	version := c.w.history.unique()
	c.socket.send(c.timeout, []string{fmt.Sprint("set ", ownKey(c.index), " ", version)}, func(e *exchange) {
		switch {
		case e.complete():
			c.acked = version
			c.next()
		case c.w.storming():
			c.overwrite()
		default:
			c.next()
		}
	})
}

func ownKey(client int) string { return fmt.Sprint("own", client) }

// halfClose sends a pipeline, which may exceed the port's window, and ends the input at once.
func (c *client) halfClose() {
	w, key := c.w, fmt.Sprint("bulk", c.w.history.unique())
	commands := slices.Repeat([]string{"incr " + key}, pick(c.rand, 1, 2, 3, 5, 50))
	if c.rand.IntN(4) == 0 { // later writes wait for a read
		commands = slices.Insert(commands, 0, "strlen "+key)
	}
	s, outages := w.dial(c.rand.IntN(portCount)), w.outages
	s.send(0, commands, func(e *exchange) {
		count := int64(0)
		for i, r := range e.replies {
			if r.IsError() || commands[i] != commands[len(commands)-1] {
				continue
			}
			if count++; r.Int() != count {
				w.fail("linear", "increment %d of %s returns %d", count, key, r.Int())
			}
		}
		if w.servedSince(e.sentAt, outages) {
			if w.Counts.HalfCloses++; !e.complete() {
				w.fail("half-close", "connection %d has %d results for %d increments", s.conn.id, count, len(commands))
			}
		}
		c.next()
	})
	s.endInput()
}
