package admin

import (
	"bytes"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/httpfront"
	"pegasus/netcore/jsonanswer"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/observability/slowlog"
)

// page is one of them. make is called in the lane of pages.
type page struct {
	need proto.Need
	help string // what / says of it. The texts of those that Apache Pegasus has are its own
	make func(s *Server, req *httpfront.Request, args url.Values) httpfront.Response
}

// pages are all of them, by their paths. It is a function because / leads back to the list.
func pages() map[string]page {
	return map[string]page{
		"/": {settings, "List all supported calls.", func(*Server, *httpfront.Request, url.Values) httpfront.Response {
			return jsonPage(pageHelp())
		}},
		// It shows nothing but that the server lives, also to who cannot log in, as probes.
		"/version": {proto.NeedNothing, "Query the server version.", func(s *Server, _ *httpfront.Request, _ url.Values) httpfront.Response {
			return jsonPage(struct{ Version, GitCommit string }{s.Version, s.Commit})
		}},
		"/ready": {proto.NeedNothing, "Whether this replica server should get clients: 200 if so, 503 with the reason if not.", (*Server).readyPage},
		"/recentStartTime": {settings, "Get the server start time.", func(s *Server, _ *httpfront.Request, _ url.Values) httpfront.Response {
			return jsonPage(struct{ RecentStartTime string }{s.Started.Format("2006-01-02 15:04:05")})
		}},
		"/config": {settings, "name=<config_name>. Gets the details of a specified config.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return s.config.One(args)
		}},
		"/configs": {settings, "List all configs.", func(s *Server, _ *httpfront.Request, _ url.Values) httpfront.Response {
			return s.config.All()
		}},
		"/updateConfig": {control, "<key>=<value>. Update the config to the new value.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return s.config.Update(args)
		}},
		"/metrics": {proto.NeedMetrics, "[with_metric_fields=field1,field2,...][&types=type1,type2,...][&ids=id1,id2,...][&attributes=attr1,value1,attr2,value2,...]" +
			"[&metrics=metric1,metric2,...][&detail=true|false]Query the node metrics. Without a query: in the format of Prometheus.", (*Server).metricsPage},
		"/metrics/partitions": {proto.NeedMetrics, "The metrics in the format of Prometheus, with those of every replica.", func(s *Server, _ *httpfront.Request, _ url.Values) httpfront.Response {
			return s.prometheus(true)
		}},
		"/clients": {settings, "Who is connected, by host and user, whether with TLS and a login, and with how much memory.", func(s *Server, _ *httpfront.Request, _ url.Values) httpfront.Response {
			return s.clientsPage()
		}},
		"/redis": {settings, "The Redis port and its clients.", func(s *Server, _ *httpfront.Request, _ url.Values) httpfront.Response {
			return jsonPage(s.Redis())
		}},
		"/slow": {settings, "[count=<n>][&seen=<total>]. The requests that were slow, and where their time went.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return newestPage(args.Get("count"), args.Get("seen"), slowlog.Kept, s.slowRequests)
		}},
		"/stalls": {settings, "[count=<n>][&seen=<total>]. The stalls of the event loops, and their causes.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return s.stallsPage(args.Get("count"), args.Get("seen"))
		}},
		"/hotkey": {control, "app_id=<app_id>&partition=<n>&type=read|write. How a hot-key detection stands; a POST with action=start|stop begins and ends it.", (*Server).hotkeyPage},
		"/replica/manual_compaction": {settings, "app_id=<app_id>. Query the progress of manual compactions of an app.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return s.compactionPage(args.Get("app_id"))
		}},
		"/replica/duplication": {settings, "appid=<appid>. Query the duplication of an app.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return s.duplicationPage(args.Get("appid"))
		}},
		"/replica/data_version": {settings, "app_id=<app_id>. Query the data version of an app.", func(s *Server, _ *httpfront.Request, args url.Values) httpfront.Response {
			return s.dataVersionPage(args.Get("app_id"))
		}},
	}
}

func pageHelp() map[string]string {
	help := map[string]string{}
	for path, p := range pages() {
		help[path] = p.help
	}
	return help
}

// PageNeeds are the pages and what somebody must be allowed to do who reads them.
func PageNeeds() map[string]proto.Need {
	needs := map[string]proto.Need{}
	for path, p := range pages() {
		needs[path] = p.need
	}
	return needs
}

// NeedOfPage is that of the page that a request is for. Whoever is known is told that there is
// none.
func NeedOfPage(req *httpfront.Request) proto.Need {
	if path, err := req.Path(); err == nil {
		if p, ok := pages()["/"+path]; ok {
			return p.need
		}
	}
	return proto.NeedLogin
}

// ConsoleOrigin lets the consoles of the metas, and nobody else's scripts, read pages.
func (s *Server) ConsoleOrigin(origin string) string {
	scheme, address, _ := strings.Cut(origin, "://")
	if (scheme == "http" || scheme == "https") && slices.Contains(s.Metas.All(), address) {
		return origin
	}
	return ""
}

// newConfig shows the configuration of the server. Pages are made one at a time, which is what it
// asks for.
func (s *Server) newConfig() *httpfront.Config {
	c := httpfront.NewConfig(s.Text, map[string]func(string) error{
		"requests.slow_threshold": func(value string) error {
			d, err := time.ParseDuration(value)
			if err != nil || d < 0 || d > time.Hour {
				return fmt.Errorf("%q: want a duration of 0s to 1h", value)
			}
			s.SlowAfter(d)
			return nil
		},
	})
	c.AddFlags(s.retentionFlags()...)
	return c
}

// Page makes the answer to a request. It may be called from any goroutine but that of a loop, and
// from one at a time.
func (s *Server) Page(req *httpfront.Request) httpfront.Response {
	path, err := req.Path()
	if err != nil {
		return httpfront.Text(400, err.Error())
	}
	args, err := req.Query()
	if err != nil {
		return httpfront.Text(400, err.Error())
	}
	if name := httpfront.Duplicate(args); name != "" {
		return httpfront.Text(400, "failed to parse request: ERR_INVALID_PARAMETERS: duplicate parameter: "+name)
	}
	p, ok := pages()["/"+path]
	if !ok {
		return httpfront.Text(404, fmt.Sprintf("service not found for %q", path))
	}
	return p.make(s, req, args)
}

func (s *Server) metricsPage(req *httpfront.Request, _ url.Values) httpfront.Response {
	if export.Wants(req) {
		return export.Query(req, s.Process, s.Collector.Entities)
	}
	return s.prometheus(false)
}

func jsonPage(v any) httpfront.Response {
	body, err := jsonanswer.Marshal(v)
	if err != nil {
		return httpfront.Text(500, err.Error())
	}
	return httpfront.Response{Body: append(body, '\n')}
}

func (s *Server) prometheus(perReplica bool) httpfront.Response {
	text, err := s.Collector.Export.Text(func(f *export.Families) { s.Collector.Families(f, perReplica) })
	if err != nil {
		return httpfront.Text(500, err.Error())
	}
	return httpfront.Response{ContentType: export.ContentType, Body: text}
}

// slowEntry is a slowRequest in JSON. Times are in microseconds.
type slowEntry struct {
	Seq     uint64           `json:"seq"`
	At      string           `json:"at"`
	GPID    string           `json:"gpid"`
	Table   string           `json:"table"`
	Op      string           `json:"op"`
	HashKey string           `json:"hash_key"` // as a Go string literal without the quotes
	SortKey string           `json:"sort_key"`
	Total   int64            `json:"total_us"`
	Stages  map[string]int64 `json:"stages_us"`
	Bytes   int              `json:"bytes"`
	Members int              `json:"members"`
	Result  string           `json:"result"`
	Traced  bool             `json:"traced"`

	WaitedFor string `json:"waited_for,omitempty"`
}

// newestPage answers with the newest entries of a list, or with 204 if the caller has seen them
// all.
func newestPage(count, seen string, want int, newest func(want int) (page any, total uint64)) httpfront.Response {
	if count != "" {
		v, err := strconv.Atoi(count)
		if err != nil || v < 1 {
			return httpfront.Text(400, "invalid count="+count)
		}
		want = v
	}
	page, total := newest(want)
	if seen == strconv.FormatUint(total, 10) {
		return httpfront.Response{Status: 204}
	}
	return jsonPage(page)
}

func (s *Server) slowRequests(want int) (any, uint64) {
	entries, total := s.Slow.Newest(want)
	out := struct {
		Total    uint64      `json:"total"`
		Requests []slowEntry `json:"requests"`
	}{total, make([]slowEntry, 0, len(entries))}
	for i := range entries {
		r := &entries[i]
		e := slowEntry{
			Seq: r.Seq, At: r.At.Format(pageTime), GPID: r.GPID.String(), Table: r.Table, Op: meter.Kind(r.Kind).String(),
			HashKey: literal(r.HashKey), SortKey: literal(r.SortKey), Total: r.Total / 1000, Stages: map[string]int64{},
			Bytes: r.Bytes, Members: r.Members, Result: r.Result, Traced: r.Traced, WaitedFor: r.WaitedFor,
		}
		for _, stage := range r.Stages.Named() {
			e.Stages[stage.Name] = stage.Nanos / 1000
		}
		out.Requests = append(out.Requests, e)
	}
	return &out, total
}

func literal(key []byte) string {
	q := strconv.Quote(string(key))
	return q[1 : len(q)-1]
}

// appID reads the parameter of the pages below /replica.
func appID(name, text string) (id int32, refusal *httpfront.Response) {
	if text == "" {
		r := httpfront.Text(400, name+" should not be empty")
		return 0, &r
	}
	v, err := strconv.ParseInt(text, 10, 32)
	if err != nil || v < 0 {
		r := httpfront.Text(400, "invalid "+name+"="+text)
		return 0, &r
	}
	return int32(v), nil
}

// replicasOf lists the replicas of a table here.
func (s *Server) replicasOf(app int32) []proto.GPID {
	var list []proto.GPID
	s.Collector.Look(func(r *monitor.Replica) {
		if r.GPID.App == app {
			list = append(list, r.GPID)
		}
	})
	slices.SortFunc(list, proto.GPID.Compare)
	return list
}

// compactionPage counts the replicas of a table by the state of their manual compaction.
func (s *Server) compactionPage(app string) httpfront.Response {
	id, refusal := appID("app_id", app)
	if refusal != nil {
		return *refusal
	}
	counts := map[string]int{"idle": 0, "queuing": 0, "running": 0, "finished": 0}
	s.Collector.Look(func(r *monitor.Replica) {
		if r.GPID.App == id {
			counts[strings.ToLower(r.Compaction.String())]++
		}
	})
	r := jsonPage(map[string]map[string]int{"status": counts})
	r.Body = bytes.TrimSuffix(r.Body, []byte("\n")) // recorded
	return r
}

func (s *Server) dataVersionPage(app string) httpfront.Response {
	id, refusal := appID("app_id", app)
	if refusal != nil {
		return *refusal
	}
	list := s.replicasOf(id)
	if len(list) == 0 {
		return httpfront.Text(404, fmt.Sprintf("app_id=%d not found", id))
	}
	out := map[string]map[string]string{}
	for _, g := range list {
		out[strconv.Itoa(int(g.Part))] = map[string]string{"data_version": "1"} // the only one that is written here
	}
	return jsonPage(out)
}
