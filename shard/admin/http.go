package admin

import (
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/lane"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/internal/request/session"
)

// HTTP on the server's port. A page is rendered in a lane, off the loops, because it may have any
// size. Its session reads no further request meanwhile, so pipelined requests are answered in
// order.

// NewPageLane returns the lane for Config.Pages.
func NewPageLane() *lane.Lane {
	const workers, queue = 1, 64
	return lane.New("pages", workers, queue)
}

// HTTPData parses and serves one request of a session that belongs to the loop of a. The next one
// is read after the reply.
func (s *Server) HTTPData(a *auth.Shard, conn *loop.Session, st *session.State, in []byte) (consumed, need int, err error) {
	req, n, more, err := st.HTTP.Next(in)
	if err != nil {
		if refusal, ok := httpfront.Refusal(err); ok {
			conn.SetOut(refusal.Append(conn.Out()))
		}
		return n, 0, err
	}
	if req == nil {
		if st.HTTP.WantsContinue() {
			conn.SetOut(httpfront.AppendContinue(conn.Out()))
		}
		return n, more, nil
	}
	conn.Hold()
	c := &pageCall{server: s, auth: a, ref: conn.Ref(), state: st, req: req}
	switch {
	case a.Guard == nil:
		c.serve(conn, nil)
	case req.Method == "OPTIONS": // a browser's CORS preflight for sending the token
		c.answer(httpfront.Response{Status: 204, AllowHeaders: "authorization"})
	default:
		a.AuthenticateHTTP(conn, req.Authorization, c.authorize, c.answer)
	}
	return n, 0, nil
}

// pageCall is an HTTP request that waits for its response.
type pageCall struct {
	server *Server
	auth   *auth.Shard
	ref    loop.Ref
	state  *session.State
	req    *httpfront.Request
}

// authorize serves the page if the user has the permission for it.
func (c *pageCall) authorize(conn *loop.Session, who *access.Principal) {
	need := NeedOfPage(c.req)
	c.state.Asked = who
	if who != nil {
		c.auth.UntrackAnonymous(conn, c.state)
	} else if need != proto.NeedNothing {
		c.auth.TrackAnonymous(conn, c.state)
	}
	if c.auth.Guard.May(who, need, access.Table{}) {
		c.serve(conn, who)
		return
	}
	path, _ := c.req.Path() // an unparsable path needs only a login
	c.auth.AuditDenial(&session.Dest{Ref: c.ref, Shard: c.auth.ID, Who: who}, "HTTP "+c.req.Method, "/"+path)
	if who == nil {
		c.answer(auth.Unauthorized("log in with a user name and a password"))
	} else {
		c.answer(httpfront.Text(403, who.Name+" may not do that\n"))
	}
}

// serve answers a request that who, which may be nil, is authorized to make.
func (c *pageCall) serve(conn *loop.Session, who *access.Principal) {
	s, req := c.server, c.req
	if response, ok := s.Probe(req); ok {
		c.answer(response)
		return
	}
	record := c.auth.Auditor(who, conn.RemoteAddr)
	foreign := req.FromOtherOrigin() && s.ConsoleOrigin(req.Origin) == ""
	if foreign && NeedOfPage(req).Right == proto.RightControl {
		// A browser sends credentials along, and reaches this server, for a page of any origin.
		path, _ := req.Path() // NeedOfPage has parsed it
		record(audit.Record{Action: "/" + path, Outcome: audit.Refused, Detail: audit.ForeignOrigin})
		c.answer(httpfront.Text(403, "only pages of the metas may do that\n"))
		return
	}
	err := s.Pages.Submit(func() {
		response := s.Page(req)
		AuditPage(record, req, &response)
		response.AllowOrigin = s.ConsoleOrigin(req.Origin)
		c.auth.Loop.Post(func() { c.send(response) })
	})
	if err != nil {
		c.send(httpfront.Response{Status: 503, Body: []byte("too many pages are being made\n")})
	}
}

// answer sends a response that needs no rendering.
func (c *pageCall) answer(r httpfront.Response) {
	if r.AllowOrigin == "" {
		r.AllowOrigin = c.server.ConsoleOrigin(c.req.Origin)
	}
	c.send(r)
}

// send passes the response to the session, if that is still open, and lets it read on.
func (c *pageCall) send(r httpfront.Response) {
	conn := c.auth.Loop.Session(c.ref)
	if conn == nil {
		return
	}
	r.Close = c.req.Close
	conn.SetOut(r.Append(conn.Out()))
	if r.Close {
		conn.Close(nil)
	} else {
		conn.Release()
	}
}
