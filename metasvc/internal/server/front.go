package server

import (
	"errors"
	"fmt"

	"pegasus/metasvc/core"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/login"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/tlsconn"
)

var (
	errDialect = errors.New("metasvc: unknown protocol")
	errBusy    = errors.New("metasvc: too many pending updates")
	errEarly   = errors.New("metasvc: still starting")
)

// Conn is the state of a session.
type Conn struct {
	Caller
	dialect  proto.Dialect
	HTTP     httpfront.Parser
	dialog   login.Dialog
	stranger bool                      // see unnamed
	visit    login.UnauthenticatedPeer // of who speaks as another server of the cluster
	held     bool                      // no request is read until an answer is there
	behind   *[]byte                   // replies that wait for the end of a long one, see sendInPieces; nil: there is none
}

// Opened implements loop.Sink. The loop runs before Start has got hold of it; that moment is not for visitors.
func (s *Server) Opened(ses *loop.Session) error {
	select {
	case <-s.opened:
	default:
		return errEarly
	}
	ses.State = &Conn{HTTP: httpfront.Parser{Preflight: true}}
	return nil
}

// Closed implements loop.Sink.
func (s *Server) Closed(ses *loop.Session, _ error) {
	c := ses.State.(*Conn)
	s.heard++
	s.UntrackAnonymous(c)
	c.visit.End()
	if c.dialect == proto.DialectPeer {
		s.Step(core.LinkClosed{Link: link(ses.Ref())})
	}
}

// Message implements loop.Handler.
func (s *Server) Message(fn *func()) { (*fn)() }

// Turn implements loop.Handler. Every event is carried out at once.
func (s *Server) Turn() {}

// Data implements loop.Sink: the first bytes choose the protocol of the connection, then frame by frame.
func (s *Server) Data(ses *loop.Session, in []byte) (consumed, need int, err error) {
	c := ses.State.(*Conn)
	s.heard++
	if c.From == "" {
		s.identifyConn(ses, c)
	}
	for consumed < len(in) && !ses.Closing() && !ses.Congested() && !c.held && c.behind == nil {
		if c.dialect == proto.DialectUnknown {
			if known, err := s.begin(ses, c, in[consumed:]); !known || err != nil {
				return consumed, 0, err
			}
		}
		n, need, err := s.frame(ses, c, in[consumed:])
		if n == 0 || err != nil {
			return consumed, need, err
		}
		consumed += n
	}
	return consumed, 0, nil
}

// begin finds out which protocol a connection goes on with; known is false while that takes more
// bytes.
func (s *Server) begin(ses *loop.Session, c *Conn, in []byte) (known bool, err error) {
	d := proto.Sniff(in)
	switch d {
	case proto.DialectNeedMore:
		return false, nil
	case proto.DialectUnknown:
		return false, errDialect
	case proto.DialectPeer:
		if !(c.Who != nil && c.Who.Member) && !s.Options.TLS.Member(ses.Certified()) {
			return false, tlsconn.ErrNoMember
		}
		if c.visit, err = s.Options.Door.Admit(c.From, c.Who); err != nil {
			s.Refusal(&c.Caller, "speak as a replica server", "", proto.NeedMember)
			return false, err
		}
	}
	c.dialect = d
	return true, nil
}

// frame works off one frame from the front of in, with the results of the frame parsers.
func (s *Server) frame(ses *loop.Session, c *Conn, in []byte) (n, need int, err error) {
	switch c.dialect {
	case proto.DialectTHFT:
		var req proto.Request
		if n, need, err = proto.ParseTHFT(in, s.maxFrame(c), &req); n > 0 {
			s.serve(ses, c, &req)
		}
	case proto.DialectRDSN:
		var req proto.Request
		if n, need, err = proto.ParseRDSN(in, s.maxFrame(c), &req); n > 0 && !req.Ignore {
			s.serve(ses, c, &req)
		}
	case proto.DialectPeer:
		var f proto.PeerFrame
		if n, need, err = proto.ParsePeer(in, MaxFrame, &f); n > 0 {
			err = s.servePeer(ses, &f)
		}
	case proto.DialectHTTP:
		return s.frontend.HandleHTTP(ses, c, in)
	}
	return n, need, err
}

// serve answers a request, or passes it to core, which will.
func (s *Server) serve(ses *loop.Session, c *Conn, req *proto.Request) {
	fail := func(err proto.ErrCode) { ses.SetOut(proto.AppendErrorReply(ses.Out(), req, err, s.self)) }
	args := NewArgs(req.Code)
	switch {
	case req.Reject != proto.ErrOK:
		fail(req.Reject)
		return
	case req.GPID.App > 0 || args == nil:
		fail(proto.ErrHandlerNotFound)
		return
	}
	s.CheckLoginValid(c)
	to, id := req.ReplyTo(), s.cutRequestID(&c.Caller, req)
	if err := proto.UnmarshalArgs(req.Args, args); err != nil {
		fail(proto.ErrInvalidParameters)
		return
	}
	if q, ok := args.(*proto.NegotiationRequest); ok {
		s.negotiate(ses, c, to, q)
		return
	}
	s.TrackAnonymous(c)
	if a, ok := args.(*proto.Command); ok {
		ref := ses.Ref()
		s.frontend.HandleCommand(&c.Caller, id, a, func(text string) {
			if ses := s.Loop.Session(ref); ses != nil {
				s.write(ses, &to, proto.ErrOK, &text)
			}
		})
		return
	}
	if res := s.authorize(&c.Caller, req.Code, args); res.Err != proto.ErrOK {
		s.write(ses, &to, proto.ErrOK, s.Core.Refusal(args, res.Err, res.Hint))
		return
	}
	if q, ok := args.(*proto.QueryCfgRequest); ok && q.WantShards == nil {
		served := true
		q.Served = &served
	}
	_, redirect := req.Origin()
	s.Request(args, Call{
		by: c.Caller, session: ses.Ref(), to: to, args: args, since: s.Loop.Now(), until: s.clientDeadline(req, args), redirect: redirect,
		follows: followsLeader(req, args), fromMeta: req.GPID == FromMeta, ID: id,
	})
}

// NewArgs returns an argument struct for the RPCs that a meta serves, nil for others.
func NewArgs(code proto.Code) any {
	switch code {
	case proto.CodeNegotiation:
		return new(proto.NegotiationRequest)
	case proto.CodeCLICall:
		return new(proto.Command)
	}
	return core.NewRequest(code)
}

// reply answers a call that core has decided.
func (s *Server) reply(r *core.Reply) {
	c, ok := s.calls[r.Token]
	if !ok {
		return
	}
	delete(s.calls, r.Token)
	if c.Render != nil {
		c.Render(r)
		return
	}
	if table, ok := r.Body.(*proto.QueryCfgResponse); ok && (table.Err == proto.ErrOK || table.Err == proto.ErrObjectNotFound) {
		table.Cluster, table.Metas = s.clusterStateFor(c.args.(*proto.QueryCfgRequest))
	}
	switch {
	case s.Loop.Session(c.session) == nil:
		return
	case r.Soon && s.Forwards.forward(&c, r.Body):
		return
	case r.Large:
		s.answerLarge(&c, r.Body)
		return
	case !r.Forward:
	case c.fromMeta:
		s.answer(&c, proto.ErrForwardToOthers, nil)
		return
	case s.answerLeaderless(&c):
		return
	case c.redirect && r.Leader.IsValid():
		s.answer(&c, proto.ErrForwardToOthers, &r.Leader)
		return
	case !c.follows && s.Forwards.forward(&c, r.Body):
		return
	}
	s.answer(&c, r.Err, r.Body)
}

// answer writes the reply to a client, if it is still there.
func (s *Server) answer(c *Call, err proto.ErrCode, body any) {
	s.auditRPC(c, err, body)
	ses := s.Loop.Session(c.session)
	if ses == nil {
		return
	}
	s.trimFor(c, body)
	s.write(ses, &c.to, err, body)
}

// trimFor takes out of an answer what the client may not see.
func (s *Server) trimFor(c *Call, body any) {
	if !s.Options.Door.Unrestricted(c.by.Who) {
		core.Trim(s.Core.State(), c.args, body, s.VisibleTables(&c.by))
	}
}

// write appends a reply. body is a pointer to the result, nil for none.
func (s *Server) write(ses *loop.Session, to *proto.ReplyTo, err proto.ErrCode, body any) {
	behind := ses.State.(*Conn).behind
	out := ses.Out()
	if behind != nil {
		out = *behind
	}
	out, mark := proto.AppendReply(out, to, err, s.self)
	if body != nil {
		out = proto.AppendResult(out, body)
	}
	if out = proto.FinishReply(out, mark); behind != nil {
		*behind = out
		return
	}
	ses.SetOut(out)
}

// servePeer works off a frame of a node. What cannot be understood ends the session: a node of ours never sends it.
func (s *Server) servePeer(ses *loop.Session, f *proto.PeerFrame) error {
	l := link(ses.Ref())
	var ev core.Event
	var msg any
	switch f.Kind {
	case proto.PeerHello:
		m := new(proto.NodeHello)
		msg, ev = m, core.Hello{Link: l, Seq: f.Seq, Msg: m}
	case proto.PeerBeacon:
		m := new(proto.NodeBeacon)
		msg, ev = m, core.Beacon{Link: l, Seq: f.Seq, Msg: m}
	case proto.PeerReport:
		m := new(proto.NodeReport)
		msg, ev = m, core.Report{Link: l, Msg: m}
	case proto.PeerStatus:
		m := new(proto.NodeStatusReport)
		msg, ev = m, core.Status{Link: l, Msg: m}
	case proto.PeerUpdateConfig:
		m := new(proto.UpdateConfig)
		msg, ev = m, core.Update{Link: l, Seq: f.Seq, Msg: m}
	case proto.PeerBackupState:
		m := new(proto.BackupState)
		msg, ev = m, core.BackupNews{Link: l, Msg: m}
	case proto.PeerBarrierState:
		m := new(proto.BarrierState)
		msg, ev = m, core.BarrierNews{Link: l, Msg: m}
	case proto.PeerDuplicationState:
		m := new(proto.DuplicationReport)
		msg, ev = m, core.DuplicationNews{Link: l, Msg: m}
	case proto.PeerIntegrityReport:
		m := new(proto.IntegrityReport)
		msg, ev = m, core.IntegrityNews{Link: l, Msg: m}
	case proto.PeerLoadState:
		m := new(proto.LoadState)
		msg, ev = m, core.LoadNews{Link: l, Msg: m}
	case proto.PeerDiskStall:
		m := new(proto.DiskStall)
		msg, ev = m, core.DiskStalled{Msg: m}
	case proto.PeerRestoreState:
		m := new(proto.RestoreState)
		msg, ev = m, core.RestoreNews{Link: l, Msg: m}
	default:
		return fmt.Errorf("metasvc: peer frame of kind %d", f.Kind)
	}
	var err error
	if m, ok := msg.(*proto.NodeHello); ok {
		err = s.Core.ReadHello(f.Body, m)
	} else {
		err = proto.Unmarshal(f.Body, msg)
	}
	if err != nil {
		return fmt.Errorf("metasvc: peer frame of kind %d: %w", f.Kind, err)
	}
	if m, ok := msg.(*proto.NodeStatusReport); ok {
		s.monitor.StatusReported(l, m)
	}
	if m, ok := msg.(*proto.NodeBeacon); ok {
		s.timekeeping.beacon(m)
	}
	s.reach.note(s, ev)
	if f.Kind != proto.PeerUpdateConfig {
		s.Step(ev)
	} else if !s.WhenConfirmed(func() { s.Step(ev) }) {
		return errBusy // it asks again on its next connection
	}
	return nil
}

// send appends a frame for a node.
func (s *Server) send(f *core.Send) {
	ses := s.Loop.Session(refOf(f.Link))
	if ses == nil {
		return
	}
	if ack, ok := f.Msg.(*proto.NodeBeaconAck); ok {
		s.timekeeping.answer(ack)
	}
	out, mark := proto.AppendPeerFrame(ses.Out(), f.Kind, 0, f.Seq)
	ses.SetOut(proto.FinishPeerFrame(proto.Marshal(out, f.Msg), mark))
}
