package redissim

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/invariant"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/redisserver"
)

// conn is a client's connection at its port. It implements redisserver.Host, and treats its input
// as package loop does.
type conn struct {
	*server
	id     int64
	redis  *redisserver.Conn
	client *socket

	in, out     []byte
	fresh       bool // Data has not seen all of in, or has to be called again
	held, soon  bool
	ended       bool // the client has ended its input
	consumed    bool
	unreachable bool // the client has reset the connection
	closing     bool
}

// endTurn does the work that an event has left to the ports.
func (w *world) endTurn() {
	for busy := true; busy; {
		busy = false
		for _, s := range w.servers[:portCount] {
			busy = s.deliverReplies() || busy
		}
		for _, c := range w.conns {
			busy = c.work() || busy
		}
	}
	w.conns = slices.DeleteFunc(w.conns, (*conn).flush)
}

// work does one step, and reports whether there was any.
func (c *conn) work() bool {
	switch {
	case c.soon:
		c.soon = false
		c.redis.Resume()
	case c.closing:
		return false
	case c.fresh && !c.held && len(c.in) > 0:
		c.fresh = false
		n, _, err := c.redis.Data(c.in)
		invariant.Assertf(err == nil, "Data: %v", err)
		c.in = c.in[n:]
	case c.ended && !c.consumed && len(c.in) == 0:
		c.consumed = true
		c.redis.InputConsumed()
	default:
		return false
	}
	return true
}

// flush sends the output, and reports whether the connection has closed.
func (c *conn) flush() (closed bool) {
	if out := c.out; len(out) > 0 {
		c.out = nil
		c.client.back.send(func() { c.client.receive(out) })
	}
	if c.closing {
		c.redis.Closed()
		c.client.back.send(c.client.serverClosed)
	}
	return c.closing
}

func (c *conn) Send(call *redisserver.Call, g proto.GPID, address string) {
	req := proto.Request{
		Framing: proto.FramingTHFT0, Code: call.Code, GPID: g, Hash: call.Hash, Seq: uint64(uint32(call.Seq)),
		TimeoutMS: call.TimeoutMS(), ID: call.ID, Args: bytes.Clone(call.Args),
	}
	if l := c.w.ledger; l != nil {
		l.sent(c.client, &req)
	} else {
		c.w.history.sent(c.client, &call.ID)
	}
	if address == c.port.Address {
		c.serve(&req, c.redis.Reply)
		return
	}
	c.relays.Ask(address, session.Dest{Ref: loop.Ref{Slot: uint32(c.id)}, Shard: portLoop}, &req)
}

func (c *conn) Out() []byte                      { return c.out }
func (c *conn) SetOut(b []byte)                  { c.out = b }
func (c *conn) WriteIDs() *redisserver.WriteIDs  { return &c.ids }
func (c *conn) Soon()                            { c.soon = true }
func (c *conn) After(d time.Duration, fn func()) { c.w.after(d, fn) }
func (c *conn) Now() int64                       { return c.w.clock.Now() }
func (c *conn) Recent() int64                    { return c.Now() }
func (c *conn) Time() time.Time                  { return c.w.wallTime() }
func (c *conn) Hold()                            { c.held = true }
func (c *conn) Release()                         { c.held, c.fresh = false, true }
func (c *conn) Cancel(int32)                     {}
func (c *conn) Departed() bool                   { return c.closing || c.unreachable }
func (c *conn) Inspection() *inspect.Loop        { return c.inspection }

func (c *conn) Close(why error) {
	if !c.closing {
		c.w.note("connection %d closes: %v", c.id, why)
	}
	c.closing = true
}

// The simulation has no memory limits, users or inquiries.

func (c *conn) Full() bool                                                 { return false }
func (c *conn) Crowded() bool                                              { return false }
func (c *conn) Queued(int)                                                 {}
func (c *conn) MayKeep(int, bool) bool                                     { return true }
func (c *conn) Login(_, _ string, done func(error))                        { done(errors.ErrUnsupported) }
func (c *conn) User() string                                               { return "" }
func (c *conn) NeedsLogin() bool                                           { return false }
func (c *conn) Address() string                                            { return "" }
func (c *conn) LocalAddress() string                                       { return "" }
func (c *conn) MayMonitor() bool                                           { return false }
func (c *conn) Rights(access.Table) proto.Right                            { return access.AllRights }
func (c *conn) AuditKill(_, _, _ string)                                   {}
func (c *conn) Inquire(_ *inspect.Query, _ bool, f func([]inspect.Report)) { f(nil) }
