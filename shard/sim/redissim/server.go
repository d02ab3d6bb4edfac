package redissim

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/invariant"
	"pegasus/netcore/loop"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/network/relay"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/redisserver"
)

const serverCount, portCount = 4, 2

// server is a replica server with one event loop.
type server struct {
	w       *world
	address proto.HostPort
	down    bool
	hung    bool
	backlog []func() // the events that wait while it hangs
	resets  int      // of its links

	// Only a server with a Redis port has the rest.
	port       *redisserver.Server
	ids        redisserver.WriteIDs
	inspection *inspect.Loop
	relays     *relay.Relays
	replies    session.Replies
	metas      *channel
	paths      [serverCount]path
	wires      []*wire
}

// path is the network between a port and another server.
type path struct{ out, back *channel }

// The relays take the connections for those of another loop, so that their replies can be read.
const portLoop proto.ShardID = 1

func newServer(w *world, index int) *server {
	s := &server{w: w, address: proto.NewHostPort("server", uint16(1+index))}
	if index >= portCount {
		return s
	}
	s.metas = w.newChannel()
	for i := range s.paths {
		s.paths[i] = path{w.newChannel(), w.newChannel()}
	}
	limits := timelimit.Default()
	s.port = &redisserver.Server{
		Routes: routes.NewDriven(routeDriver{s}), Tables: []string{dataTable}, Address: s.address.String(),
		Flush: true, Most: 1000, MaxBytes: 1 << 20, Limits: limits,
	}
	s.inspection = new(inspect.Server).NewLoop(nil, new(keystore.Tally))
	s.replies = session.NewReplies(session.Config{Shards: 2, MaxOutbound: 1 << 26, Clock: w.clock.Now})
	s.replies.Sessions = relayHost{w}
	s.relays = relay.New(relay.Config{
		Replies: &s.replies, MaxWait: limits.Relay, NewWire: s.newWire, SlowAfter: new(atomic.Int64),
		Identify:       func(string) (proto.NodeID, bool) { return proto.NodeID{}, false },
		Intermediaries: func() []proto.PeerNode { return nil },
		Suspect:        func(address string) { s.port.Routes.SuspectServer(address, time.Second) },
	})
	s.relays.Start(relayHost{w})
	return s
}

// run runs an event on the server, as soon as it can.
func (s *server) run(fn func()) {
	if !s.down {
		s.whenAwake(fn)
	}
}

// whenAwake is run for an event that also happens on a dead server.
func (s *server) whenAwake(fn func()) {
	if s.hung {
		s.backlog = append(s.backlog, fn)
	} else {
		fn()
	}
}

// routeDriver implements routes.Driver.
type routeDriver struct{ *server }

func (d routeDriver) Now() time.Duration                  { return d.w.now() }
func (d routeDriver) After(wait time.Duration, fn func()) { d.w.after(wait, fn) }

func (d routeDriver) Query(name string, done func(*proto.QueryCfgResponse, error)) {
	d.metas.send(func() {
		answer := d.w.describe(name)
		d.metas.send(func() { done(answer, nil) })
	})
}

// relayHost implements peer.Host and session.Sessions.
type relayHost struct{ w *world }

func (h relayHost) After(d time.Duration, fn func()) timer.ID {
	h.w.after(d, fn)
	return timer.ID{}
}
func (h relayHost) Now() int64                   { return h.w.clock.Now() }
func (relayHost) Cancel(timer.ID) bool           { return false }
func (relayHost) Adopt(net.Conn, any) error      { return net.ErrClosed }
func (relayHost) DoMust(func()) error            { return net.ErrClosed }
func (relayHost) Session(loop.Ref) *loop.Session { return nil }

// deliverReplies passes the relayed replies to their connections, and reports whether there were
// any.
func (s *server) deliverReplies() bool {
	batch := s.replies.Take(int(portLoop))
	if batch == nil {
		return false
	}
	type reply struct {
		conn  int64
		seq   int32
		frame []byte
	}
	var list []reply
	for ref, frame, _, ok := batch.Next(); ok; ref, frame, _, ok = batch.Next() {
		if r := new(proto.Reply); len(frame) > 0 {
			_, _, err := proto.ParseReply(frame, len(frame), r)
			invariant.Assertf(err == nil, "relayed reply: %v", err)
			list = append(list, reply{int64(ref.Slot), r.Seq, frame})
		}
	}
	slices.SortFunc(list, func(a, b reply) int { return cmp.Or(cmp.Compare(a.conn, b.conn), cmp.Compare(a.seq, b.seq)) })
	for _, r := range list {
		if i := slices.IndexFunc(s.w.conns, func(c *conn) bool { return c.id == r.conn }); i >= 0 {
			s.w.conns[i].redis.Reply(r.frame)
		}
	}
	batch.Release()
	return true
}

// wire is the connection of a relay to another server. It implements relay.Wire.
type wire struct {
	path
	to      *server
	events  peer.Events
	up      bool
	stopped bool
	epoch   int // of the TCP connection; frames of an earlier one are lost
}

func (s *server) newWire(address string, events peer.Events) relay.Wire {
	i := slices.IndexFunc(s.w.servers, func(to *server) bool { return to.address.String() == address })
	wire := &wire{path: s.paths[i], to: s.w.servers[i], events: events}
	s.wires = append(s.wires, wire)
	return wire
}

// receive runs an event at the relay, unless the connection has ended.
func (c *wire) receive(epoch int, fn func()) {
	c.back.send(func() {
		if c.epoch == epoch && !c.stopped {
			fn()
		}
	})
}

// Start dials. The kernel of a server that hangs accepts the connection.
func (c *wire) Start() {
	c.receive(c.epoch, func() {
		if c.to.down {
			c.fail(syscall.ECONNREFUSED)
			return
		}
		c.up = true
		c.events.Up(nil)
	})
}

func (c *wire) fail(cause error) {
	c.up = false
	c.epoch++
	c.events.Down(nil, cause)
	c.to.w.after(c.back.rand.between(20*time.Millisecond, 200*time.Millisecond), c.Start)
}

func (c *wire) Drop(cause error) {
	if c.up {
		c.receive(c.epoch, func() { c.fail(cause) })
	}
}

func (c *wire) Stop()                { c.stopped, c.up = true, false }
func (c *wire) Hurry()               {}
func (c *wire) Retransmissions() int { return 0 }

func (c *wire) Send(frame []byte) error {
	epoch := c.epoch
	c.out.send(func() {
		var req proto.Request
		invariant.Assertf(session.Parse(frame, false, &req), "a relay has sent an invalid frame")
		if c.epoch != epoch {
			return
		}
		c.to.run(func() {
			c.to.serve(&req, func(reply []byte) {
				c.receive(epoch, func() {
					_, _, err := c.events.Data(nil, reply)
					invariant.Assertf(err == nil, "a relay rejects a reply: %v", err)
				})
			})
		})
	})
	return nil
}

// request is a request at its primary.
type request struct {
	proto.Request
	arrival int
	send    func(frame []byte)

	deadline int64 // of its waits for transactions
	passing  bool  // its wait has ended
}

func (r *request) answer(code proto.ErrCode, result []byte) {
	to := r.ReplyTo()
	frame, mark := proto.AppendReply(nil, &to, code, 0)
	r.send(proto.FinishReply(append(frame, result...), mark))
}

func (s *server) serve(req *proto.Request, send func(frame []byte)) {
	r := &request{Request: *req, send: send}
	i := slices.IndexFunc(s.w.tables, func(t *table) bool { return t.app == req.GPID.App })
	switch {
	case req.Code == proto.CodeUnknown: // a ping
		r.answer(proto.ErrHandlerNotFound, nil)
	case i < 0:
		r.answer(proto.ErrObjectNotFound, nil)
	default:
		s.w.tables[i].partitions[req.GPID.Part].serve(s, r)
	}
}

func (s *server) String() string { return fmt.Sprint("server ", s.address.Port) }
