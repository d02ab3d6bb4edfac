package httpapi

import (
	"fmt"
	"slices"
	"strings"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/admincmd"
	"pegasus/metasvc/internal/records"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/jsonanswer"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// HandleHTTP answers the requests at the front of in.
func (s *API) HandleHTTP(ses *loop.Session, c *server.Conn, in []byte) (n, need int, err error) {
	req, n, need, err := c.HTTP.Next(in)
	if err != nil {
		if r, ok := httpfront.Refusal(err); ok {
			ses.SetOut(r.Append(ses.Out()))
		}
		return 0, 0, err
	}
	if req == nil {
		if c.HTTP.WantsContinue() {
			ses.SetOut(httpfront.AppendContinue(ses.Out()))
		}
		return 0, need, nil
	}
	ref, closing, answered := ses.Ref(), req.Close, false
	// Addresses of pages have one scheme in here, whichever the browser uses.
	secure, origin := ses.Secure(), req.Origin
	if host, ok := strings.CutPrefix(origin, "https://"); ok && secure {
		req.Origin = "http://" + host
	}
	s.CheckLoginValid(c)
	reply := func(r httpfront.Response) {
		ses := s.Loop.Session(ref)
		if ses == nil {
			return
		}
		r.Close = closing
		if secure {
			if to, ok := strings.CutPrefix(r.Location, "http://"); ok {
				r.Location = "https://" + to
			}
			if r.AllowOrigin != "" {
				r.AllowOrigin = origin
			}
		}
		ses.SetOut(r.Append(ses.Out()))
		if closing {
			ses.Close(nil)
		}
		if answered { // by now it had to wait
			s.Release(ses)
		}
		answered = true
	}
	s.Identify(c, req, reply, func(v *server.Caller) {
		switch {
		case s.Loop.Session(ref) == nil:
		case v.Who != nil:
			s.UntrackAnonymous(c)
		case asks(req):
			s.TrackAnonymous(c)
		}
		s.Page(v, req, reply)
	})
	if !answered {
		answered = true
		s.Hold(ses) // one request at a time
	}
	return n, 0, nil
}

// Page makes the answer to a request: on the loop what is short, by a survey what is about all
// partitions. What has to be stored first answers later.
func (s *API) Page(v *server.Caller, req *httpfront.Request, reply func(httpfront.Response)) {
	path, err := req.Path()
	if err != nil {
		reply(badRequest(err.Error()))
		return
	}
	switch req.Method {
	case "OPTIONS":
		reply(s.preflight(path, req))
		return
	case "POST":
		if why := s.forbids(path, req); why != "" {
			r := httpfront.Text(403, why+"\n")
			if s.fromMeta(req.Origin) {
				r.AllowOrigin = req.Origin
			}
			reply(r)
			return
		}
		if name, ok := cutFolder(path, "api/v1"); ok {
			s.change(v, name, req, reply)
			return
		}
	}
	if s.consolePage(v, path, req, reply) {
		return
	}
	h, ok := Pages[path]
	if !ok {
		reply(httpfront.Response{Status: 404, Body: fmt.Appendf(nil, "service not found for %q", path)})
		return
	}
	query, err := req.Query()
	if err != nil {
		reply(badRequest(err.Error()))
		return
	}
	if name := httpfront.Duplicate(query); name != "" {
		reply(badRequest("failed to parse request: ERR_INVALID_PARAMETERS: duplicate parameter: " + name))
		return
	}
	c := &pageCall{v, path, query, req}
	var tables []access.Table
	if h.Table != nil {
		tables = append(tables, s.Core.State().AccessTo(h.Table(c)))
	}
	if !s.May(v, h.Need, tables) {
		reply(s.denied(v, req, path, server.Targets(tables), h.Need))
		return
	}
	for name := range query {
		if h.strict && !slices.Contains(h.args, name) {
			reply(httpfront.Response{Status: 400})
			return
		}
	}
	if h.Need.Right == proto.RightControl {
		// A browser sends credentials along, and reaches this server, for a page of any origin.
		if req.FromOtherOrigin() && !s.fromMeta(req.Origin) {
			s.Audit(v, "/"+path, server.Targets(tables), audit.ForeignOrigin, audit.Refused)
			reply(httpfront.Text(403, "only pages served by the meta servers may send this request\n"))
			return
		}
		reply = s.auditedPage(c, server.Targets(tables), reply)
	}
	if !strings.HasPrefix(path, "meta/") {
		h.serve(s, c, reply)
		return
	}
	if !s.WhenConfirmed(func() {
		if s.Core.Role() != core.Leading {
			s.redirect(req, reply)
			return
		}
		h.serve(s, c, reply)
	}) {
		reply(httpfront.Response{Status: 503, Body: []byte("too many pending requests\n")})
	}
}

// auditedPage wraps the reply of a page that changes something, to record its outcome.
func (s *API) auditedPage(c *pageCall, target string, reply func(httpfront.Response)) func(httpfront.Response) {
	if c.path != "updateConfig" {
		return s.notedPage(c, target, reply)
	}
	return func(r httpfront.Response) {
		outcome := audit.OutcomeOf(string(r.Body))
		s.Audit(c.by, "/"+c.path, audit.ConfigChange(c.query, outcome), "", outcome)
		reply(r)
	}
}

// redirect sends a client to the leader.
func (s *API) redirect(req *httpfront.Request, reply func(httpfront.Response)) {
	if !s.Leader.Address.IsValid() || s.Leader.Role != core.Following {
		reply(httpfront.Response{Status: 503, Body: []byte("the meta group currently has no leader")})
		return
	}
	reply(httpfront.Response{Status: 307, Location: "http://" + s.LeaderAddress() + req.Target})
}

func badRequest(text string) httpfront.Response {
	return httpfront.Response{Status: 400, Body: []byte(text)}
}

func jsonPage(v any) httpfront.Response {
	body, err := jsonanswer.Marshal(v)
	if err != nil {
		return httpfront.Response{Status: 500, Body: []byte(err.Error())}
	}
	return httpfront.Response{Body: append(body, '\n')}
}

// asks tells whether a request is for something that needs a login.
func asks(req *httpfront.Request) bool {
	path, err := req.Path()
	if err != nil {
		return false
	}
	if name, ok := cutFolder(path, "api/v1"); ok {
		return Looks[name].Need.On != proto.ScopeNone && name != "login" && name != "logout"
	}
	p, ok := Pages[path]
	return ok && p.Need.On != proto.ScopeNone
}

// notedPage is like noted for an HTTP response.
func (s *API) notedPage(c *pageCall, target string, reply func(httpfront.Response)) func(httpfront.Response) {
	if s.Options.Audit == nil {
		return reply
	}
	return func(r httpfront.Response) {
		if r.Status == 0 || r.Status == 200 {
			s.AuditedReply(c.by, "/"+c.path, target, func(string) {})(string(r.Body))
		} else if r.Status != 307 { // a redirect means that nothing was tried here
			s.Audit(c.by, "/"+c.path, target, "", string(r.Body))
		}
		reply(r)
	}
}

// API serves the HTTP routes of one server. Many of them run a text command.
type API struct {
	*admincmd.Commands
	view metasView

	browser     records.Browser
	recordReads int // pages of records that are being read
}

// New returns the routes of the server that has these commands.
func New(commands *admincmd.Commands) *API { return &API{Commands: commands} }
