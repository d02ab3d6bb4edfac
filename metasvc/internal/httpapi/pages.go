package httpapi

import (
	"encoding/json"
	"net/url"
	"strconv"
	"time"

	"pegasus/metasvc/core/catalog"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
)

// pageCall is a request for a page.
type pageCall struct {
	by    *server.Caller
	path  string
	query url.Values
	req   *httpfront.Request
}

// handler is a page. A strict one refuses parameters that it does not know.
type handler struct {
	Need proto.Need
	// Table returns the name of the table that a request is about, if the need is on one.
	Table  func(c *pageCall) string
	help   string
	strict bool
	args   []string
	serve  func(s *API, c *pageCall, reply func(httpfront.Response))
}

// named is the table of a page that has its name in the query, inBody that of one that is sent it.
func named(c *pageCall) string { return c.query.Get("name") }

func InBody(c *pageCall) string {
	var body struct {
		AppName string `json:"app_name"`
	}
	_ = json.Unmarshal(c.req.Body, &body) // the page itself reports a malformed body
	return body.AppName
}

// Pages by path. Where Apache Pegasus has a page, its name, parameters and texts are kept.
var Pages map[string]handler

func init() {
	one := func(page func(s *API, c *pageCall) httpfront.Response) func(*API, *pageCall, func(httpfront.Response)) {
		return func(s *API, c *pageCall, reply func(httpfront.Response)) { reply(page(s, c)) }
	}
	Pages = map[string]handler{
		"":                     {Need: proto.NeedNothing, help: "List all supported calls.", serve: one(listPages)},
		"version":              {Need: proto.NeedNothing, help: "Query the server version.", serve: one((*API).pageVersion)},
		"ready":                {Need: proto.NeedNothing, help: "Whether this meta server knows the leader and votes: 200 if so, 503 if not.", serve: one((*API).pageReady)},
		"recentStartTime":      {Need: proto.NeedNothing, help: "Query the server start time.", serve: one((*API).pageStarted)},
		"envs/list":            {Need: proto.NeedNothing, help: "List all available table environments.", serve: one(pageEnvs)},
		"meta/app":             {proto.OnTable(proto.RightList), named, "name=<app_name>[&detail]. Query app info.", true, []string{"name", "detail"}, (*API).pageApp},
		"meta/apps":            {proto.NeedLogin, nil, "[detail]. List all apps in the cluster.", true, []string{"detail"}, (*API).pageApps},
		"meta/nodes":           {server.ToSee, nil, "[detail]. Query the replica servers info.", true, []string{"detail"}, one((*API).pageNodes)},
		"meta/cluster":         {Need: server.ToSee, help: "Query the cluster info.", serve: one((*API).pageCluster)},
		"meta/app_envs":        {Need: proto.OnDatabase(proto.RightSettings), Table: named, help: "name=<app_name>. Query app environments.", serve: one((*API).pageAppEnvs)},
		"meta/app/duplication": {Need: proto.OnDatabase(proto.RightSettings), Table: named, help: "name=<app_name>. Query the duplications of an app.", serve: (*API).pageDuplication},
		"meta/app/start_compaction": {Need: proto.OnDatabase(proto.RightControl), Table: InBody, help: "A JSON format of manual_compaction_info structure. Start compaction for an app.",
			serve: (*API).postCompaction},
		"meta/app/usage_scenario": {Need: proto.OnDatabase(proto.RightControl), Table: InBody, help: "A JSON format of usage_scenario_info structure. Update usage scenario of an app.",
			serve: (*API).postScenario},
		"meta/app/start_bulk_load": {Need: proto.OnDatabase(proto.RightControl), Table: InBody, help: "A JSON format of start_bulk_load_request structure. Start a bulk load of an app.",
			serve: (*API).postBulkLoad},
		"meta/app/query_bulk_load": {Need: proto.OnDatabase(proto.RightSettings), Table: named, help: "name=<app_name>. Query the bulk load of an app.", serve: (*API).pageBulkLoad},
		"meta/jobs":                {Need: server.ToSee, help: "List the jobs.", serve: (*API).pageJobs},
		"meta/job":                 {Need: server.ToSee, help: "id=<id>. Query a job.", serve: (*API).pageJobs},
		"meta/job/start":           {Need: server.ToChange, help: "A JSON format of {kind, node, table, version}. Start a job.", serve: post("job/start", `{"kind": ..., "node": ..., "table": ..., "version": ...}`)},
		"meta/job/control":         {Need: server.ToChange, help: "A JSON format of {id, action}. Pause, resume or cancel a job.", serve: post("job/control", `{"id": ..., "action": ...}`)},
		"meta/node/list":           {Need: server.ToSee, help: "List the replica servers with their modes and zones.", serve: (*API).pageNodeList},
		"meta/members":             {Need: server.ToSee, help: "List the members of the meta group.", serve: (*API).pageMembers},
		"config":                   {Need: server.ToSee, help: "name=<config_name>. Gets the details of a specified config.", serve: one(func(s *API, c *pageCall) httpfront.Response { return s.Config.One(c.query) })},
		"configs":                  {Need: server.ToSee, help: "List all configs.", serve: one(func(s *API, _ *pageCall) httpfront.Response { return s.Config.All() })},
		"updateConfig":             {Need: server.ToChange, help: "<key>=<value>. Update the config to the new value.", serve: one(func(s *API, c *pageCall) httpfront.Response { return s.Config.Update(c.query) })},
		"metrics": {Need: proto.NeedMetrics, help: "[with_metric_fields=field1,field2,...][&types=type1,type2,...][&ids=id1,id2,...][&attributes=attr1,value1,attr2,value2,...][&metrics=metric1,metric2,...][&detail=true|false]Query the node metrics. Without a query: in the format of Prometheus.",
			serve: (*API).pageMetrics},
		"meta/backup":        {Need: server.ToChange, help: "Download a backup of the cluster state.", serve: (*API).pageBackup},
		"meta/backup_policy": {Need: server.ToSee, help: "[name=<policy_name>]. Query the backup policies, or one of them.", serve: one((*API).pagePolicies)},
	}
}

func listPages(*API, *pageCall) httpfront.Response {
	list := make(map[string]string, len(Pages))
	for path, h := range Pages {
		list["/"+path] = h.help
	}
	return jsonPage(list)
}

func (s *API) pageVersion(*pageCall) httpfront.Response {
	return jsonPage(struct{ Version, GitCommit string }{s.Options.Version, s.Options.Commit})
}

func (s *API) pageStarted(*pageCall) httpfront.Response {
	return jsonPage(map[string]string{"RecentStartTime": s.Started.Format(time.DateTime)})
}

func pageEnvs(*API, *pageCall) httpfront.Response {
	return httpfront.Response{Body: []byte(server.Pretty(catalog.EnvHelp()) + "\n")}
}

func itoa(n int32) string { return strconv.Itoa(int(n)) }

func date(seconds int64) string {
	return time.Unix(seconds, 0).Format("2006-01-02_15:04:05")
}

func (s *API) pageNodes(c *pageCall) httpfront.Response {
	_, detail := c.query["detail"]
	details := table{}
	alive, all := 0, 0
	for _, n := range s.Core.Inspect().ViewNodes() {
		all++
		row := table{"address": n.Address, "status": "UNALIVE"}
		if n.Alive {
			alive++
			row["status"] = "ALIVE"
		}
		if detail {
			row["replica_count"] = strconv.Itoa(n.Replicas)
			row["primary_count"] = strconv.Itoa(n.Primaries)
			row["secondary_count"] = strconv.Itoa(n.Replicas - n.Primaries)
		}
		details[n.Address] = row
	}
	return jsonPage(table{"details": details, "summary": table{
		"total_node_count": strconv.Itoa(all), "alive_node_count": strconv.Itoa(alive), "unalive_node_count": strconv.Itoa(all - alive),
	}})
}

func (s *API) pageCluster(*pageCall) httpfront.Response {
	info := s.Core.Inspect().ClusterInfo()
	out := table{}
	for i, k := range info.Keys {
		if k != "cluster_name" {
			out[k] = info.Values[i]
		}
	}
	return jsonPage(out)
}

func (s *API) pageAppEnvs(c *pageCall) httpfront.Response {
	name := c.query.Get("name")
	if name == "" {
		return badRequest("app name shouldn't be empty")
	}
	envs := map[string]string{}
	if a := s.Core.State().AppByName(name); a != nil {
		envs = a.Info.Envs
	}
	return jsonPage(envs)
}

func (s *API) pageMembers(_ *pageCall, reply func(httpfront.Response)) {
	s.CmdMembers(nil, func(text string) { reply(httpfront.Response{Body: []byte(text + "\n")}) })
}

func (s *API) pageBackup(_ *pageCall, reply func(httpfront.Response)) {
	s.MakePage(reply, func() httpfront.Response {
		return httpfront.Response{ContentType: "application/octet-stream", Body: s.Backup(s.Clock.Now())}
	})
}

// jsonBody reads the body of a POST into v.
func jsonBody(c *pageCall, v any) bool {
	return c.req.Method == "POST" && json.Unmarshal(c.req.Body, v) == nil
}

// pageMetrics answers /metrics.
func (s *API) pageMetrics(c *pageCall, reply func(httpfront.Response)) {
	apache := export.Wants(c.req)
	s.MakePage(reply, func() httpfront.Response { return s.Watch.Metrics(c.req, s.Watch.Figures(apache), apache) })
}
