package relay

import (
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/proto"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
)

// maxReplyWait is the documented limit.
const maxReplyWait = 30 * time.Second

// host is a loop with a manual clock. It accepts no connections.
type host struct {
	now    int64
	timers []hostTimer
}

type hostTimer struct {
	at int64
	fn func()
}

func (h *host) After(d time.Duration, fn func()) timer.ID {
	h.timers = append(h.timers, hostTimer{h.now + int64(d), fn})
	return timer.ID{}
}
func (h *host) Cancel(timer.ID) bool             { return false }
func (h *host) Now() int64                       { return h.now }
func (h *host) Adopt(conn net.Conn, _ any) error { return errors.Join(conn.Close(), net.ErrClosed) }
func (h *host) DoMust(func()) error              { return nil }

// step moves the clock and runs the timers that are due.
func (h *host) step(d time.Duration) {
	h.now += int64(d)
	timers := h.timers
	h.timers = nil
	for _, t := range timers {
		if t.at <= h.now {
			t.fn()
		} else {
			h.timers = append(h.timers, t)
		}
	}
}

// noSessions has no sessions, so every reply is dropped.
type noSessions struct{}

func (noSessions) Session(loop.Ref) *loop.Session { return nil }

// server is the other end of a link, and its connection.
type server struct {
	proto.PeerNode
	link *link

	accepts     bool // connections succeed
	answers     bool // it answers pings
	reaches     bool // it gets answers to the pings that it forwards
	retransmits int

	pings    []proto.Request // unanswered
	requests []proto.Request // all others
	drops    int
	dropped  error
}

func (*server) Start()                 {}
func (*server) Stop()                  {}
func (*server) Hurry()                 {}
func (s *server) Retransmissions() int { return s.retransmits }

func (s *server) Drop(cause error) {
	if s.link.up {
		s.dropped = cause
	}
}

func (s *server) Write(f frame) error {
	var req proto.Request
	switch {
	case !s.link.up || !session.Parse(f.appendTo(nil), false, &req):
		panic("an invalid request, or no connection")
	case req.Code == proto.CodeUnknown:
		s.pings = append(s.pings, req)
	default:
		s.requests = append(s.requests, req)
	}
	return nil
}

func replyFrame(req *proto.Request, code proto.ErrCode, body string) []byte {
	to := req.ReplyTo()
	frame, mark := proto.AppendReply(nil, &to, code, 0)
	return proto.FinishReply(append(frame, body...), mark)
}

func (s *server) reply(req *proto.Request, code proto.ErrCode) {
	if _, _, err := s.link.Data(nil, replyFrame(req, code, "")); err != nil {
		panic(err)
	}
}

// act plays the network and the server for one turn.
func (s *server) act() {
	switch {
	case s.link == nil:
	case s.dropped != nil:
		cause := s.dropped
		s.dropped, s.pings, s.retransmits = nil, nil, 0
		s.drops++
		s.link.Down(nil, cause)
	case !s.link.up && s.accepts:
		s.link.Up(nil)
	case s.link.up && s.answers && s.retransmits == 0:
		pings := s.pings
		s.pings = nil
		for i := range pings {
			if pings[i].Target == nil || s.reaches {
				s.reply(&pings[i], proto.ErrHandlerNotFound)
			} else {
				s.reply(&pings[i], proto.ErrInvalidState)
			}
		}
	}
}

// vanish makes the server unreachable without a reset.
func (s *server) vanish() { s.accepts, s.answers, s.retransmits = false, false, 100 }

var (
	part = proto.GPID{App: 1}
	next = proto.NodeID{2}
)

// fixture has relays whose clients belong to another loop, so that their replies can be read.
type fixture struct {
	*Relays
	t             *testing.T
	host          *host
	target, third *server
	detours       bool // the cluster version allows them
	clients       uint32
	suspected     int
	slow          []Slow
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, host: &host{now: 1}}
	replies := session.NewReplies(session.Config{Shards: 2, MaxOutbound: 1 << 20, Clock: f.host.Now})
	replies.Sessions = noSessions{}
	newServer := func(id proto.NodeID, name string) *server {
		return &server{PeerNode: proto.PeerNode{Node: id, Address: proto.NewHostPort(name, 1)}, accepts: true, answers: true}
	}
	f.target, f.third = newServer(next, "target"), newServer(proto.NodeID{3}, "third")
	servers := []*server{f.target, f.third}
	at := func(address string) *server {
		return servers[slices.IndexFunc(servers, func(s *server) bool { return s.Address.String() == address })]
	}
	f.Relays = New(Config{
		Replies:  &replies,
		Ledger:   fairshare.NewLedger(new(fairshare.Activity)),
		MaxWait:  timelimit.Default().Relay,
		Find:     func(id proto.NodeID) (proto.PeerNode, bool) { return f.target.PeerNode, id == next },
		Identify: func(address string) (proto.NodeID, bool) { return at(address).Node, true },
		Intermediaries: func() []proto.PeerNode {
			if !f.detours {
				return nil
			}
			return []proto.PeerNode{f.target.PeerNode, f.third.PeerNode}
		},
		Suspect:   func(string) { f.suspected++ },
		Explain:   func(s Slow) { f.slow = append(f.slow, s) },
		SlowAfter: new(atomic.Int64),
	})
	f.newConnection = func(l *link) connection {
		s := at(l.address)
		s.link = l
		return s
	}
	f.Start(f.host)
	return f
}

// connected returns a fixture whose link to the target has carried a request.
func connected(t *testing.T) *fixture {
	f := newFixture(t)
	c := f.ask(proto.CodeGet)
	f.run(turn)
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.expect("the first request", outcomes{c: proto.ErrOK})
	f.target.requests = nil
	return f
}

const turn = 10 * time.Millisecond

func (f *fixture) run(d time.Duration) {
	for ; d > 0; d -= turn {
		f.target.act()
		f.third.act()
		f.host.step(turn)
	}
}

// request returns the request of a new client, whose number is also its sequence number and hash.
func (f *fixture) request(code proto.Code) (session.Dest, *proto.Request) {
	f.clients++
	return session.Dest{Ref: loop.Ref{Slot: f.clients}, Shard: 1},
		&proto.Request{Framing: proto.FramingTHFT0, Code: code, GPID: part, Seq: uint64(f.clients), Hash: uint64(f.clients)}
}

// ask relays a request of a new client to the target.
func (f *fixture) ask(code proto.Code) (client uint32) {
	d, req := f.request(code)
	f.Ask(f.target.Address.String(), d, req)
	return f.clients
}

type answer struct {
	code proto.ErrCode
	body string
}

// unanswered is the code of a request that has ended without a reply.
const unanswered = proto.ErrCode(255)

// answers returns the replies to the clients since the last call.
func (f *fixture) answers() map[uint32]answer {
	f.t.Helper()
	told := map[uint32]answer{}
	for batch := f.Replies.Take(1); batch != nil; {
		ref, bytes, _, ok := batch.Next()
		if !ok {
			break
		}
		if _, twice := told[ref.Slot]; twice {
			f.t.Errorf("client %d is answered twice", ref.Slot)
		}
		if len(bytes) == 0 {
			told[ref.Slot] = answer{code: unanswered}
			continue
		}
		var r proto.Reply
		if n, _, err := proto.ParseReply(bytes, len(bytes), &r); err != nil || n != len(bytes) || r.Seq != int32(ref.Slot) {
			f.t.Fatalf("client %d: sequence number %d, %d of %d bytes, %v", ref.Slot, r.Seq, n, len(bytes), err)
		}
		told[ref.Slot] = answer{r.Code(), string(r.Body)}
	}
	return told
}

type outcomes map[uint32]proto.ErrCode

// expect checks all replies to the clients since the last call.
func (f *fixture) expect(when string, want outcomes) {
	f.t.Helper()
	got := f.answers()
	same := len(got) == len(want)
	for client, code := range want {
		a, ok := got[client]
		same = same && ok && a.code == code
	}
	if !same {
		f.t.Fatalf("%s: the clients got %v, want %v", when, got, want)
	}
}

// received checks whose requests a server has got, in their order.
func (f *fixture) received(when string, s *server, clients ...uint32) {
	f.t.Helper()
	var got []uint32
	for i := range s.requests {
		got = append(got, uint32(s.requests[i].Hash))
	}
	if !slices.Equal(got, clients) {
		f.t.Fatalf("%s: %v has the requests of clients %v, want %v", when, s.Address, got, clients)
	}
}
