package clustercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// insecureClient identifies a client whose connections would be rejected if the servers required TLS and
// logins.
type insecureClient struct{ host, user string }

// insecureClients counts the insecure connections of a cluster by client.
type insecureClients map[insecureClient]*insecureCounts

func (s insecureClients) add(who insecureClient, l insecureCounts) {
	if l == (insecureCounts{}) {
		return
	}
	if s[who] == nil {
		s[who] = &insecureCounts{}
	}
	s[who].tls += l.tls
	s[who].login += l.login
}

// showInsecureClients adds a table of the clients that connect without TLS or a login, and the cluster's
// security warnings. without lists the replica servers that have such connections.
func showInsecureClients(c *cli.Call, ctx context.Context, a admin.Admin, d *report.Doc, without map[string]insecureCounts, list []proto.Problem) {
	all, warning := insecureClients{}, ""
	for _, part := range each(slices.Sorted(maps.Keys(without)), func(node string) insecureClients {
		page, err := NewWeb(c).fetch(ctx, node, "/clients", nil)
		if err != nil {
			return nil // the problem list covers unresponsive servers
		}
		return parseInsecureClients(page, without[node])
	}) {
		for who, l := range part {
			all.add(who, *l)
		}
	}
	metas, err := metaAddresses(c, ctx, a)
	if err != nil {
		metas = a.Client().Metas()
	}
	for _, s := range each(metas, func(address string) *admin.Security {
		s, err := a.Security(ctx, address)
		if err != nil { // earlier releases and Apache Pegasus lack the command
			return &admin.Security{}
		}
		return s
	}) {
		warning = cmp.Or(warning, s.Warning)
		for host, n := range s.WithoutTLS {
			all.add(insecureClient{host: host}, insecureCounts{tls: n})
		}
		for host, n := range s.WithoutLogin {
			all.add(insecureClient{host: host}, insecureCounts{login: n})
		}
	}
	if len(all) > 0 {
		t := d.Table("who comes without TLS or login", "host", "user", "without_tls", "without_login")
		for _, who := range slices.SortedFunc(maps.Keys(all), func(a, b insecureClient) int {
			return cmp.Or(cmp.Compare(a.host, b.host), cmp.Compare(a.user, b.user))
		}) {
			t.Row(who.host, cmp.Or(who.user, "-"), all[who].tls, all[who].login)
		}
	}
	for _, p := range named(list, problem.DefaultGrantOpen) {
		warning = strings.TrimPrefix(warning+"; "+p.Detail, "; ")
	}
	if warning != "" {
		d.Fields("security").Set("warning", report.Bad(warning))
	}
}

// parseInsecureClients parses a server's /clients page. If has counts no connections without TLS or without
// a login, that feature is off on the server and is ignored.
func parseInsecureClients(page []byte, has insecureCounts) insecureClients {
	var answer struct {
		Clients []struct {
			Host, User, Login string
			TLS               bool
			Connections       int
		}
	}
	if json.Unmarshal(page, &answer) != nil {
		return nil
	}
	all := insecureClients{}
	for _, k := range answer.Clients {
		var l insecureCounts
		if has.tls > 0 && !k.TLS {
			l.tls = k.Connections
		}
		if has.login > 0 && k.Login == "" {
			l.login = k.Connections
		}
		all.add(insecureClient{k.Host, k.User}, l)
	}
	return all
}
