package metasvc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/admincmd"
	"pegasus/metasvc/internal/httpapi"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

const clusterSecret = "what the servers of this cluster know"

// guarded turns authentication on in a meta group.
func guarded(t *testing.T, mode access.Mode) func(*server.Options) {
	return func(o *server.Options) {
		d, err := login.NewAuthenticator(login.Settings{Mode: mode, Administrators: []string{"root"}, Secret: clusterSecret})
		if err != nil {
			t.Fatal(err)
		}
		o.Door, o.Administrators, o.RaftListen = d, []string{"root"}, d.Listen(o.RaftListen, journal.Refusal)
	}
}

// client is an authenticated connection.
type client struct {
	t    *testing.T
	conn net.Conn
}

// enter connects, and logs in unless the name is empty.
func enter(t *testing.T, address, name, password string) (*client, error) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c := &client{t, conn}
	if name == "" {
		return c, nil
	}
	p, err := login.NewPassword(name, password)
	if err != nil {
		t.Fatal(err)
	}
	known, err := login.Join(p, func(q *proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		r := &proto.NegotiationResponse{}
		code, err := c.ask(proto.CodeNegotiation, q, r)
		if err == nil && code != proto.ErrOK {
			err = fmt.Errorf("%v", code)
		}
		return r, err
	})
	if err == nil && !known {
		err = errors.New("the server does not want to know")
	}
	return c, err
}

func (g *group) enter(i int, name, password string) *client {
	g.t.Helper()
	c, err := enter(g.t, g.peers[i].Address, name, password)
	if err != nil {
		g.t.Fatal(err)
	}
	return c
}

func (c *client) ask(code proto.Code, args, result any) (proto.ErrCode, error) {
	b, mark := proto.AppendRequest(nil, code, proto.GPID{}, 1, 5000, 0)
	in, err := exchange(c.conn, false, proto.FinishRequest(proto.AppendArgs(b, args, 1), mark))
	if err != nil {
		return 0, err
	}
	var r proto.Reply
	if n, _, err := proto.ParseReply(in, server.MaxFrame, &r); n == 0 || err != nil {
		return 0, fmt.Errorf("%v: %w", code, err)
	}
	if r.Code() != proto.ErrOK {
		return r.Code(), nil
	}
	return proto.ErrOK, proto.UnmarshalArgs(r.Body, result)
}

// command runs a remote command and returns the field error of its answer, or the answer.
func (c *client) command(name string, args ...string) string {
	c.t.Helper()
	text := ""
	if code, err := c.ask(proto.CodeCLICall, &proto.Command{Cmd: name, Arguments: args}, &text); err != nil || code != proto.ErrOK {
		c.t.Fatalf("%s: %v, %v", name, code, err)
	}
	var answer struct{ Error string }
	if json.Unmarshal([]byte(text), &answer) != nil || answer.Error == "" {
		return text
	}
	return answer.Error
}

// dialer connects as a server of the cluster.
func (g *group) dialer() login.Dial {
	d, err := login.NewAuthenticator(login.Settings{Mode: access.Required, Secret: clusterSecret})
	if err != nil {
		g.t.Fatal(err)
	}
	var plain net.Dialer
	return d.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
		return plain.DialContext(ctx, "tcp", address)
	})
}

// told returns how often a node was admitted.
func (n *node) told() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hellos
}

// people are the users of these tests: their name is their password.
func (g *group) people() {
	g.t.Helper()
	c := g.enter(g.leaderOf(), login.MemberName, clusterSecret)
	for _, line := range []string{
		"access.revoke * all *", "user.set root", "user.set ann", "user.set bob", "access.grant ann read t", "access.grant bob read,write t",
	} {
		args := strings.Fields(line)
		if args[0] == "user.set" {
			k, err := login.NewKey(args[1], args[1])
			if err != nil {
				g.t.Fatal(err)
			}
			args = append(args, "key="+k.Text())
		}
		if got := c.command(args[0], args[1:]...); got != "ok" {
			g.t.Fatalf("%s: %s", line, got)
		}
	}
}

// leaderOf returns the leader of a group that requires authentication.
func (g *group) leaderOf() (index int) {
	g.t.Helper()
	testenv.Eventually(g.t, "a leader", func() bool {
		for i, s := range g.servers {
			leads := false
			if s != nil && s.OnLoop(func() { leads = s.Core.Role() == core.Leading && s.Core.State().Access().Tokens != nil }) && leads {
				index = i
				return true
			}
		}
		return false
	})
	return index
}

// may is the expected authorization of the test users, written by hand.
func may(who string, n proto.Need) bool {
	switch {
	case n.On == proto.ScopeNone, who == "root" && n.On != proto.ScopeMember:
		return true
	case who == "":
		return false
	case n.On == proto.ScopeLogin:
		return true
	case n.On != proto.ScopeDatabase && n.On != proto.ScopeTable:
		return false
	case who == "bob" && n.Right == proto.RightWrite:
		return true
	}
	return n.Right == proto.RightRead || n.Right == proto.RightList
}

var everybody = []string{"", "ann", "bob", "root"} // nobody, a reader, a writer, an administrator

// Each RPC is served to exactly the users who have its declared permission.
func TestRightsOfRPCs(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, guarded(t, access.Required))
	g.people()
	tried := 0
	for _, who := range everybody {
		for code := proto.CodeUnknown + 1; code.String() != ""; code++ {
			args := server.NewArgs(code)
			if args == nil || code == proto.CodeNegotiation || code == proto.CodeCLICall {
				continue
			}
			if f := reflect.ValueOf(args).Elem().FieldByName("AppName"); f.IsValid() && f.Kind() == reflect.String {
				f.SetString("t")
			}
			need := NeedOf(code)
			if core.Lists(args) {
				need = proto.NeedLogin // they are trimmed, see TestListsAreTrimmed
			} else if reflect.ValueOf(args).Elem().FieldByName("AppName").Kind() != reflect.String && need.On == proto.ScopeDatabase {
				need.On = proto.ScopeCluster // the table that is named does not exist
			}
			var answer struct {
				Err proto.ErrCode `thrift:"1"`
			}
			err, failed := g.enter(0, who, who).ask(code, args, &answer)
			if failed != nil {
				t.Fatalf("%v: %v", code, failed)
			}
			if refused := err == proto.ErrACLDeny || answer.Err == proto.ErrACLDeny; refused == may(who, need) {
				t.Errorf("%q, %v: %v, %v", who, code, err, answer.Err)
			}
			tried++
		}
	}
	if tried < 100 {
		t.Errorf("only %d requests were tried", tried)
	}
}

func TestRightsOfCommands(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, guarded(t, access.Required))
	g.people()
	for _, who := range everybody {
		c := g.enter(0, who, who)
		for _, name := range admincmd.Order {
			cmd := admincmd.ByName[name]
			if cmd.Need.Bare.On == proto.ScopeUnset || cmd.Need.More.On == proto.ScopeUnset {
				t.Errorf("%s does not say what it needs", name)
			}
			for _, args := range [][]string{nil, {"x"}} {
				got := c.command(name, args...)
				if refused := strings.HasPrefix(got, proto.ErrACLDeny.String()); refused == may(who, cmd.Need.Of(args)) {
					t.Errorf("%q, %s %v: %s", who, name, args, got)
				}
			}
		}
	}
}

// get makes an HTTP request as a user.
func (g *group) get(i int, who, method, path, body string) (status int, header http.Header, text string) {
	g.t.Helper()
	req, err := http.NewRequest(method, "http://"+g.peers[i].Address+path, strings.NewReader(body))
	if err != nil {
		g.t.Fatal(err)
	}
	if who != "" {
		req.SetBasicAuth(who, who)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Requested-With", httpapi.ConsoleHeader)
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		g.t.Fatalf("%s: %v", path, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	return resp.StatusCode, resp.Header, string(b)
}

func TestRightsOfPages(t *testing.T) {
	t.Parallel()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	g := startGroup(t, 1, guarded(t, access.Required), func(o *server.Options) { o.Changes = true })
	g.people()
	for _, who := range everybody {
		try := func(method, path string, need proto.Need, table bool) {
			t.Helper()
			if need.On == proto.ScopeUnset || (need.On >= proto.ScopeDatabase) != table {
				t.Errorf("%s does not say what it needs", path)
			}
			if method == "GET" {
				path += "?name=t"
			}
			status, header, text := g.get(0, who, method, path, `{"app_name": "t"}`)
			if refused := status == 401 || status == 403; refused == may(who, need) || refused && (status == 401) != (who == "") {
				t.Errorf("%q, %s: %d %s", who, path, status, text)
			}
			if console := strings.HasPrefix(path, "/api/"); status == 401 && (header.Get("WWW-Authenticate") == "") != console {
				t.Errorf("%s: %v", path, header)
			}
		}
		for path, h := range httpapi.Pages {
			if strings.HasPrefix(path, "meta/job/") || reflect.ValueOf(h.Table).Pointer() == reflect.ValueOf(httpapi.InBody).Pointer() {
				try("POST", "/"+path, h.Need, h.Table != nil)
			} else {
				try("GET", "/"+path, h.Need, h.Table != nil)
			}
		}
		for name, l := range httpapi.Looks {
			try("GET", "/api/v1/"+name, l.Need, l.Table)
		}
		for name, c := range httpapi.Changes {
			try("POST", "/api/v1/"+name, c.Need, false)
		}
	}
}

func tableNames(t *testing.T, c *client) string {
	t.Helper()
	var r proto.ListAppsResponse
	if code, err := c.ask(proto.CodeCMListApps, &proto.ListAppsRequest{}, &r); err != nil || code != proto.ErrOK || r.Err != proto.ErrOK {
		t.Fatalf("%v, %v, %v", code, r.Err, err)
	}
	var names []string
	for _, a := range r.Infos {
		names = append(names, a.AppName)
	}
	return strings.Join(names, " ")
}

// At every meta server, users see the tables on which they have a permission. A revocation takes
// effect at once, also on open connections.
func TestListsAreTrimmed(t *testing.T) {
	t.Parallel()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	g := startGroup(t, 3, guarded(t, access.Required), patient)
	g.people()
	leader := g.leaderOf()
	member := g.enter(leader, login.MemberName, clusterSecret)
	stranger, node := startNodeBy(t, 1, g.metas(), dialPlainly), startNodeBy(t, 2, g.metas(), g.dialer())
	testenv.Eventually(t, "a node that knows the secret", func() bool { return node.told() > 0 })
	for _, name := range []string{"t", "secret", "secret.too"} {
		var r proto.CreateAppResponse
		if _, err := member.ask(proto.CodeCMCreateApp, &proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true}}, &r); err != nil {
			t.Fatal(err)
		}
	}
	for i := range g.servers {
		testenv.Eventually(t, "ann is known everywhere", func() bool {
			_, err := enter(t, g.peers[i].Address, "ann", "ann")
			return err == nil
		})
		ann, root := g.enter(i, "ann", "ann"), g.enter(i, "root", "root")
		if got := tableNames(t, root); got != "t secret secret.too" {
			t.Errorf("meta %d shows root %q", i, got)
		}
		if got := tableNames(t, ann); got != "t" {
			t.Errorf("meta %d shows ann %q", i, got)
		}
	}
	ann := g.enter(leader, "ann", "ann")
	if got := member.command("access.grant", "ann", "read", "secret*"); got != "ok" {
		t.Fatal(got)
	}
	if got := tableNames(t, ann); got != "t secret secret.too" {
		t.Errorf("with more rights, ann sees %q", got)
	}
	_, _, text := g.get(leader, "ann", "GET", "/api/v1/overview", "")
	if !strings.Contains(text, `"name":"secret"`) || strings.Contains(text, "job/") {
		t.Errorf("the console shows ann %s", text)
	}
	if got := member.command("access.revoke", "ann", "all", "secret*"); got != "ok" {
		t.Fatal(got)
	}
	if got := tableNames(t, ann); got != "t" {
		t.Errorf("with less rights, ann sees %q", got)
	}
	if _, _, text := g.get(leader, "ann", "GET", "/meta/apps", ""); strings.Contains(text, "secret") || !strings.Contains(text, `"app_name":"t"`) {
		t.Errorf("the page shows ann %s", text)
	}
	for path, want := range map[string]int{"table/history?name=t": 200, "table/history?name=secret": 403, "history": 403} {
		if status, _, text := g.get(leader, "ann", "GET", "/api/v1/"+path, ""); status != want {
			t.Errorf("%s answers ann with %d, want %d: %s", path, status, want, text)
		}
	}
	if stranger.told() > 0 {
		t.Error("a node that does not know the secret was taken in")
	}
	if got := member.command("user.remove", "ann"); got != "ok" {
		t.Fatal(got)
	}
	var r proto.ListAppsResponse
	if _, err := ann.ask(proto.CodeCMListApps, &proto.ListAppsRequest{}, &r); err != nil || r.Err != proto.ErrACLDeny {
		t.Errorf("who was removed is answered %v, %v", r.Err, err)
	}
}
