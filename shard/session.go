package shard

import (
	"errors"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/tlsconn"
	"pegasus/shard/internal/request/session"
)

var (
	errUnknownProtocol = errors.New("first bytes match no protocol of this port")
	// The client may have timed out, and sent newer writes to another server.
	errAbandonedInput = errors.New("the client has ended its input while this server stood still")
)

// Opened makes the state of a new session.
func (sh *Shard) Opened(s *loop.Session) error {
	st := session.New()
	st.HTTP.Preflight = sh.node.logins()
	s.State = st
	if sh.node.redis.Owns(s) {
		r := &redisClient{sh: sh}
		r.Open(sh.node.redis, sh.pubsub, &sh.replies, s, r)
		st.Front = r
	}
	if !sh.node.complete.Load() {
		s.Hold() // until startShard
	}
	return nil
}

// Data cuts what has arrived into frames and serves each. It is called with everything that is buffered and says how much
// it took and how many bytes it needs before it can take more. An error closes this session and nothing else.
func (sh *Shard) Data(s *loop.Session, in []byte) (consumed, need int, err error) {
	st := s.State.(*session.State)
	if r, ok := st.Front.(*redisClient); ok {
		if sh.ticks.wasFrozen(sh.recent()) && s.HungUp() {
			return 0, 0, errAbandonedInput
		}
		return r.Data(in)
	}
	if st.Dialect == proto.DialectUnknown {
		switch d := proto.Sniff(in); d {
		case proto.DialectNeedMore:
			return 0, len(in) + 1, nil
		case proto.DialectUnknown:
			return 0, 0, errUnknownProtocol
		case proto.DialectPeer:
			if !sh.opts.TLS.Member(s.Certified()) {
				return 0, 0, tlsconn.ErrNoMember
			}
			st.Dialect = d
		default:
			st.Dialect = d
		}
		if st.Dialect == proto.DialectPeer || st.Dialect == proto.DialectHTTP {
			s.Essential()
		}
		if sh.node.logins() {
			if err := sh.auth.Identify(s, st); err != nil {
				return 0, 0, err
			}
		}
	}
	switch st.Dialect {
	case proto.DialectHTTP:
		return sh.node.admin.HTTPData(&sh.auth, s, st, in)
	case proto.DialectPeer:
		return sh.servePeer(st, in)
	}
	if sh.closing {
		return len(in), 0, nil
	}
	native, maxFrame := st.Dialect == proto.DialectRDSN, sh.auth.MaxFrame(st, sh.opts.Limits.MaxFrame)
	var req proto.Request
	warmed := len(in)
	if sh.cold() {
		warmed = 0
	}
	for consumed < len(in) && !s.Congested() && !st.Proving && st.Dialect != proto.DialectUnknown {
		if sh.replies.Waits(s, st) {
			break
		}
		var n int
		if consumed >= warmed {
			warmed = consumed + sh.warmFrames(in[consumed:], native)
		}
		frame := in[consumed:]
		if native {
			n, need, err = proto.ParseRDSN(frame, maxFrame, &req)
		} else {
			n, need, err = proto.ParseTHFT(frame, maxFrame, &req)
		}
		if err != nil {
			return consumed, 0, err
		}
		if n == 0 {
			return consumed, need, nil
		}
		consumed += n
		sh.dispatch(s, st, &req, frame[:n:n], native)
	}
	return consumed, 0, nil
}

// dispatch sends a request to the shard that owns its partition, or serves it here when it is for no partition.
func (sh *Shard) dispatch(s *loop.Session, st *session.State, req *proto.Request, frame []byte, native bool) {
	if req.Ignore {
		return
	}
	if req.Relayed && !st.Relays && sh.auth.MayBeMember(s, st) {
		st.Relays = true
		s.Essential()
	}
	d := session.Dest{Ref: s.Ref(), Shard: sh.id, Known: st.Received(req), At: sh.turnStart()}
	d.SetUnread(sh.lag.TakeWait())
	st.Classify(&d, req)
	if sh.node.logins() {
		d.Who = sh.auth.PrincipalOf(s, st, req)
	}
	switch {
	case req.Reject != proto.ErrOK:
		s.SetOut(proto.AppendErrorReply(s.Out(), req, req.Reject, sh.replies.Address))
		st.InFlight--
	case req.Target != nil:
		sh.forwardDetour(st, d, req)
	case req.Code == proto.CodeUnknown:
		s.SetOut(proto.AppendErrorReply(s.Out(), req, proto.ErrHandlerNotFound, sh.replies.Address))
		st.InFlight--
	case req.GPID.App <= 0, req.Code == proto.CodeNegotiation:
		sh.serveByName(d, req)
	case st.LoadOfClass(&d) > sh.opts.Limits.MaxInFlight:
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
	default:
		if owner := proto.Placement(req.GPID, len(sh.node.shards)); owner != sh.id {
			sh.stats.Forwarded++
			sh.forwards.Add(owner, &d, native, frame)
		} else {
			sh.serve(d, req)
		}
	}
}

// Closed is told when a session ended. Its requests go on, but for large reads; their replies find
// no session.
func (sh *Shard) Closed(s *loop.Session, _ error) {
	if st, ok := s.State.(*session.State); ok && st.Front != nil {
		st.Front.(*redisClient).Conn.Closed()
	}
	sh.replies.Closed(s)
	if st, ok := s.State.(*session.State); ok && st.InFlight > 0 && sh.node.cluster.Version() >= clusterversion.RelayCancellation {
		sh.relays.Cancel()
	}
	sh.auth.Closed(s)
}

// isBlocked reports whether a session waits in a blocking Redis command.
func isBlocked(s *loop.Session) bool {
	st, ok := s.State.(*session.State)
	return ok && st.Front != nil && st.Front.(*redisClient).Conn.Blocked()
}
