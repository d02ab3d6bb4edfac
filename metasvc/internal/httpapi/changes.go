package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/admincmd"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
)

// What the console changes: POST /api/v1/..., carried out by the leader. The port knows no users, so what must be kept out is a page
// of somebody else in the browser of somebody who can reach the metas. Three things do: the switch console.changes, which is off
// unless the configuration says otherwise; the origin of the page, which browsers do not let it lie about, must be a meta's (which
// also defeats a name that is made to point here); and a header and a content type that a page cannot send elsewhere unasked. The
// console itself is not shown inside other pages, so that nobody is made to press its buttons unawares.

const ConsoleHeader = "pegasus-console" // as X-Requested-With

// Changes by name: what they need, and what decodes the body and carries it out.
var Changes = map[string]struct {
	Need proto.Need
	do   func(s *API, body []byte, reply func(string)) error
}{
	"job/start": {server.ToChange, func(s *API, body []byte, reply func(string)) error {
		var b struct {
			Kind, Node, Table, Version string
			Repair                     bool
		}
		if err := json.Unmarshal(body, &b); err != nil {
			return err
		}
		s.Ask(&core.StartRequest{Kind: b.Kind, Node: b.Node, Table: b.Table, Version: b.Version, Repair: b.Repair}, reply, admincmd.OneJob)
		return nil
	}},
	"job/control": {server.ToChange, func(s *API, body []byte, reply func(string)) error {
		var b struct {
			ID     int64
			Action string
		}
		if err := json.Unmarshal(body, &b); err != nil {
			return err
		}
		s.Ask(&core.JobRequest{ID: b.ID, Action: b.Action}, reply, admincmd.OneJob)
		return nil
	}},
	"node/return": {server.ToChange, func(s *API, body []byte, reply func(string)) error {
		var b struct{ Node string }
		if err := json.Unmarshal(body, &b); err != nil {
			return err
		}
		s.Ask(&core.ReturnRequest{Node: b.Node}, reply, admincmd.JustDone)
		return nil
	}},
	"level": {server.ToChange, func(s *API, body []byte, reply func(string)) error {
		var b struct{ Level string }
		if err := json.Unmarshal(body, &b); err != nil {
			return err
		}
		level, ok := server.Levels[b.Level]
		if !ok {
			return fmt.Errorf("level %q: want one of %s", b.Level, strings.Join(slices.Sorted(maps.Keys(server.Levels)), ", "))
		}
		s.setLevel(level, reply)
		return nil
	}},
}

func (s *API) setLevel(level proto.MetaFunctionLevel, reply func(string)) {
	s.Request(&proto.MetaControlRequest{Level: level}, server.Call{Render: func(r *core.Reply) {
		err := r.Err
		if b, ok := r.Body.(*proto.MetaControlResponse); ok {
			err = b.Err
		}
		if err != proto.ErrOK {
			reply(server.Failure("%v", err))
			return
		}
		reply(server.Pretty(map[string]string{"error": "ok"}))
	}})
}

// fromMeta tells whether a script belongs to a page of a meta.
func (s *API) fromMeta(origin string) bool {
	return slices.ContainsFunc(s.Members, func(m journal.Member) bool { return origin == "http://"+m.ID })
}

// forbids says why a POST is refused, "" when it is not. Scripts that are no browser's send no origin; to them the pages below
// meta/ are as open as the RPCs that do the same.
func (s *API) forbids(path string, req *httpfront.Request) string {
	_, console := cutFolder(path, "api/v1")
	entry := path == "api/v1/login" || path == "api/v1/logout"
	switch {
	case !console && req.Origin == "":
		return ""
	case !s.Options.Changes && !entry:
		return `the console is read-only: console.changes is "no" in the configuration of this meta server`
	case req.Origin != "" && !s.fromMeta(req.Origin):
		return fmt.Sprintf("changes are accepted only from the meta servers' own pages, not from those of %s: open http://%s/console/", req.Origin, s.Options.Advertise)
	case !strings.HasPrefix(req.ContentType, "application/json"):
		return "want Content-Type: application/json"
	case console && req.RequestedWith != ConsoleHeader:
		return "want X-Requested-With: " + ConsoleHeader
	}
	return ""
}

// preflight answers the question of a browser whether a page of another meta may do what the console does.
func (s *API) preflight(path string, req *httpfront.Request) httpfront.Response {
	if _, console := cutFolder(path, "api/v1"); !console || !s.fromMeta(req.Origin) {
		return httpfront.Text(403, "only pages served by the meta servers may send this request\n")
	}
	return httpfront.Response{Status: 204, AllowOrigin: req.Origin, AllowHeaders: "authorization, content-type, x-requested-with"}
}

// change carries out a POST below api/v1 that nothing forbids. A meta that does not lead sends on, as it does with questions.
func (s *API) change(v *server.Caller, name string, req *httpfront.Request, reply func(httpfront.Response)) {
	answer := func(r httpfront.Response) {
		r.NoStore = true
		if s.fromMeta(req.Origin) {
			r.AllowOrigin = req.Origin
		}
		reply(r)
	}
	switch name {
	case "login":
		s.enter(v, req, answer)
		return
	case "logout":
		s.logout(v, req, answer)
		return
	}
	change, known := Changes[name]
	switch {
	case !known:
		answer(httpfront.Text(404, fmt.Sprintf("unknown change %q", name)))
		return
	case !s.May(v, change.Need, nil):
		answer(s.denied(v, req, "api/v1/"+name, "", change.Need))
		return
	case s.Core.Role() != core.Leading:
		answer(s.toLeader(req))
		return
	}
	s.Log.Info("change requested in the console", zap.String("what", name), zap.ByteString("body", req.Body[:min(len(req.Body), 1024)]), zap.String("origin", req.Origin))
	err := change.do(s, req.Body, s.AuditedReply(v, "/api/v1/"+name, string(req.Body), func(text string) {
		answer(httpfront.Response{ContentType: "application/json", Body: []byte(text + "\n")})
	}))
	if err != nil {
		answer(httpfront.Text(400, err.Error()))
	}
}
