package httpapi

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"pegasus/metasvc/console"
	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/history"
	"pegasus/metasvc/internal/monitor"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/jsonanswer"
	"pegasus/netcore/proto"
)

// The console and its data: /console/..., served by every meta, and /api/v1/..., answered by the leader. Scripts of the console
// may read the answers of all metas, whichever of them they come from, so that a console survives its meta.

// look is a question of the console.
type look struct {
	Need  proto.Need
	Table bool // the need is on the table that the parameter name says
}

// Looks by name. Who may not see everything is shown an overview and a map of less.
var Looks = map[string]look{
	"me": {Need: proto.NeedNothing}, "metas": {Need: proto.NeedLogin}, "overview": {Need: proto.NeedLogin}, "map": {Need: proto.NeedLogin},
	"table": {proto.OnTable(proto.RightRead), true}, "node": {Need: server.ToSee}, "events": {Need: server.ToSee}, "backups": {Need: server.ToSee},
	"records": {proto.OnTable(proto.RightRead), true}, "duplications": {Need: server.ToSee}, "access": {Need: server.ToSee},
	"history": {Need: server.ToSee}, "table/history": {proto.OnTable(proto.RightRead), true},
}

// consolePage answers requests below those two paths; it returns false for all others.
func (s *API) consolePage(v *server.Caller, path string, req *httpfront.Request, reply func(httpfront.Response)) bool {
	if path == "" && req.ByBrowser() && !strings.Contains(req.Target, "?") {
		reply(httpfront.Response{Status: 307, Location: "/console/", NoStore: true}) // "/?" is the list of pages for people, too
		return true
	}
	if path == "console" && !strings.HasSuffix(strings.SplitN(req.Target, "?", 2)[0], "/") {
		reply(httpfront.Response{Status: 307, Location: "/console/"}) // names in the page are relative
		return true
	}
	if name, below := cutFolder(path, "console"); below {
		r, ok := console.Page(name)
		if !ok {
			r = httpfront.Text(404, fmt.Sprintf("the console has no file %q", name))
		}
		reply(r)
		return true
	}
	name, below := cutFolder(path, "api/v1")
	if !below {
		return false
	}
	answer := func(r httpfront.Response) {
		r.NoStore = true
		if s.fromMeta(req.Origin) {
			r.AllowOrigin = req.Origin
		}
		reply(r)
	}
	l, known := Looks[name]
	if !known {
		answer(httpfront.Text(404, fmt.Sprintf("service not found for %q", path)))
		return true
	}
	args, err := req.ExactQuery()
	if err != nil {
		answer(httpfront.Text(400, err.Error()))
		return true
	}
	var tables []access.Table
	if l.Table {
		tables = append(tables, s.Core.State().AccessTo(args.Get("name")))
	}
	switch {
	case !s.May(v, l.Need, tables) && !(l.Table && name != "records" && s.SeesAll(v)):
		answer(s.denied(v, req, path, server.Targets(tables), l.Need))
	case name == "me":
		answer(s.mePage(v, req))
	case name == "metas":
		s.metasPage(answer)
	case name == "records":
		s.recordsPage(v, req, args, answer)
	default:
		s.api(v, name, req, args, answer)
	}
	return true
}

func cutFolder(path, folder string) (name string, ok bool) {
	if path == folder {
		return "", true
	}
	return strings.CutPrefix(path, folder+"/")
}

func (s *API) api(v *server.Caller, name string, req *httpfront.Request, args url.Values, reply func(httpfront.Response)) {
	if s.Core.Role() != core.Leading {
		reply(s.toLeader(req))
		return
	}
	w, more := s.Watch, (*console.News)(nil)
	if name == "overview" || name == "events" {
		after, err := int64(0), error(nil)
		if text := args.Get("after"); text != "" {
			if after, err = strconv.ParseInt(text, 10, 64); err != nil {
				reply(httpfront.Text(400, "invalid after="+text))
				return
			}
		}
		more = w.News(after)
	}
	if name == "events" {
		reply(apiAnswer(more))
		return
	}
	all, key := s.SeesAll(v), args.Get(map[string]string{"table": "name", "table/history": "name", "node": "address"}[name])
	of := name + " " + key
	if !all && !Looks[name].Table {
		of += " for " + v.Who.Name
		if more != nil {
			more.Events = []console.Event{}
		}
	}
	if a := w.Fresh(of); a != nil {
		reply(a.Page(args.Get("etag"), s.Loop.WallMicros()/1000, more))
		return
	}
	look, elsewhere := s.lookFor(name, key, all, s.VisibleTables(v)), false
	s.MakePage(func(r httpfront.Response) {
		if elsewhere {
			r = s.toLeader(req)
		}
		reply(r)
	}, func() httpfront.Response {
		a, lost, err := w.Make(of, look)
		switch elsewhere = lost; {
		case err != nil:
			return httpfront.Text(500, err.Error())
		case lost:
			return httpfront.Response{}
		case a == nil:
			return httpfront.Text(404, fmt.Sprintf("%s not found: %q", name, key))
		default:
			return a.Page(args.Get("etag"), s.Clock.Now().UnixMilli(), more)
		}
	})
}

// lookFor answers a question of the console, for somebody who sees all or some of the tables.
func (s *API) lookFor(name, key string, all bool, sees func(access.Table) bool) func(*server.Survey) (any, bool) {
	w := s.Watch
	return func(by *server.Survey) (v any, ok bool) {
		switch name {
		case "overview":
			o, ok := w.Look(by)
			return o, ok && by.Turn(func() { monitor.TrimOverview(o, all, sees) })
		case "map":
			return v, by.Turn(func() { v = monitor.TrimMap(w.ClusterMap(), s.Core.State().AccessTo, sees) })
		case "backups":
			return v, by.Turn(func() { v = w.Backups() })
		case "access":
			return v, by.Turn(func() { v = w.Access() })
		case "history":
			return v, by.Turn(func() { v = w.History(history.Cluster) })
		case "table/history":
			by.Turn(func() {
				if a := s.Core.State().AppByName(key); a != nil {
					v = w.History(a.Info.AppID)
				}
			})
			return v, v != nil
		case "duplications":
			return w.Duplications(by)
		case "table":
			p, _ := w.Partitions(by, key)
			return p, p != nil
		case "node":
			n, _ := w.Replicas(by, key)
			return n, n != nil
		}
		return nil, false
	}
}

// toLeader sends the client to the meta that knows. A browser does not follow a redirect from one foreign origin to another and
// come out with its own, or with a token; its script is told in words.
func (s *API) toLeader(req *httpfront.Request) httpfront.Response {
	script := s.fromMeta(req.Origin) || isBearer(req)
	a := s.LeaderAddress()
	if a == s.Options.Advertise {
		a = "" // elected, and not ready yet
	}
	if script {
		return apiAnswer(map[string]string{"elsewhere": a})
	}
	if a != "" {
		return httpfront.Response{Status: 307, Location: "http://" + a + req.Target}
	}
	return httpfront.Text(503, "the meta group currently has no leader\n")
}

func apiAnswer(v any) httpfront.Response {
	body, err := jsonanswer.Marshal(v)
	if err != nil {
		return httpfront.Text(500, err.Error())
	}
	return httpfront.Response{ContentType: "application/json", Body: body}
}
