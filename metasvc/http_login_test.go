package metasvc

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pegasus/metasvc/internal/httpapi"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// browser keeps a cookie, as browsers do for a host whatever the port.
type browser struct {
	t      *testing.T
	cookie *http.Cookie
	token  string
}

func (b *browser) send(method, address, path, body string, header map[string]string) (int, string) {
	b.t.Helper()
	req, err := http.NewRequest(method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	if method == "POST" {
		req.Header.Set("Origin", "http://"+address)
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("X-Requested-With", httpapi.ConsoleHeader)
	}
	if b.cookie != nil {
		req.AddCookie(b.cookie)
	}
	if b.token != "" {
		req.Header.Set("Authorization", "Bearer "+b.token)
	}
	for k, v := range header {
		req.Header.Set(k, v)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, c := range resp.Cookies() {
		b.cookie = c
		if c.MaxAge <= 0 {
			b.cookie = nil
		}
		if !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Secure {
			b.t.Errorf("cookie %v", c)
		}
	}
	return resp.StatusCode, string(text)
}

// A login at one meta server is valid at all of them, and ends at logout or with the user's
// password.
func TestConsoleLogin(t *testing.T) {
	t.Parallel()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	g := startGroup(t, 2, guarded(t, access.Required), patient)
	g.people()
	leader := g.leaderOf()
	first, second := g.peers[1-leader].Address, g.peers[leader].Address
	b := &browser{t: t}
	who := func(address string) (me struct {
		Name, Token, Login string
		Administrator      bool
		Cluster            []string
	}) {
		t.Helper()
		status, text := b.send("GET", address, "/api/v1/me", "", nil)
		if err := json.Unmarshal([]byte(text), &me); err != nil || status != 200 {
			t.Fatalf("%d %s", status, text)
		}
		return me
	}
	if me := who(first); me.Name != "" || me.Token != "" || me.Login != "required" || len(me.Cluster) != 0 {
		t.Errorf("before the login: %+v", me)
	}
	if status, _ := b.send("GET", first, "/console/", "", nil); status != 200 {
		t.Errorf("the page to log in: %d", status)
	}
	for body, want := range map[string]int{
		`{"user":"ann","password":"bob"}`: 401, `{"user":"none","password":"none"}`: 401, `{"user":"ann"}`: 400, `nonsense`: 400,
	} {
		if status, text := b.send("POST", first, "/api/v1/login", body, nil); status != want || b.cookie != nil {
			t.Errorf("%s: %d %s", body, status, text)
		}
	}
	if status, text := b.send("POST", first, "/api/v1/login", `{"user":"root","password":"root"}`, map[string]string{"Origin": "http://evil.example"}); status != 403 {
		t.Errorf("from another site: %d %s", status, text)
	}
	testenv.Eventually(t, "the follower knows root", func() bool {
		status, _ := b.send("POST", first, "/api/v1/login", `{"user":"root","password":"root"}`, nil)
		return status == 200
	})
	if b.cookie == nil {
		t.Fatal("there is no cookie")
	}
	for _, address := range []string{first, second} {
		if me := who(address); me.Name != "root" || !me.Administrator || me.Token == "" || len(me.Cluster) != 7 {
			t.Errorf("after the login: %+v", me)
		}
	}
	if status, text := b.send("GET", second, "/api/v1/overview", "", nil); status != 200 {
		t.Errorf("with the cookie: %d %s", status, text)
	}
	if status, text := b.send("GET", second, "/api/v1/overview", "", map[string]string{"Cookie": server.CookieName + "=x.1.y"}); status != 401 {
		t.Errorf("with another cookie: %d %s", status, text)
	}
	script := &browser{t: t, token: who(first).Token}
	if status, text := script.send("GET", first, "/api/v1/overview", "", nil); status != 200 || !strings.Contains(text, `"elsewhere":"`+second) {
		t.Errorf("a follower asked with a token: %d %s", status, text)
	}
	if status, text := script.send("GET", second, "/api/v1/overview", "", nil); status != 200 {
		t.Errorf("with a token: %d %s", status, text)
	}
	if _, text := script.send("GET", second, "/api/v1/me", "", nil); !strings.Contains(text, `"token":"`) || strings.Contains(text, `"token":""`) {
		t.Errorf("the token is not renewed: %s", text)
	}
	cookie := b.cookie
	if status, _ := b.send("POST", first, "/api/v1/logout", "{}", nil); status != 200 || b.cookie != nil {
		t.Errorf("after the logout: %d, %v", status, b.cookie)
	}
	b.cookie = cookie
	if me := who(first); me.Name != "" {
		t.Errorf("with the cookie, after the logout: %+v", me)
	}
	b.send("POST", first, "/api/v1/login", `{"user":"root","password":"root"}`, nil)
	if who(second).Name != "root" {
		t.Error("a login after the logout is not valid")
	}
	member := g.enter(leader, "root", "root")
	if got := member.command("user.set", "root", "key="+(&access.Key{Salt: []byte("x"), Iterations: 4096, Stored: make([]byte, 32), Server: make([]byte, 32)}).Text()); got != "ok" {
		t.Fatal(got)
	}
	if me := who(second); me.Name != "" {
		t.Errorf("with another password: %+v", me)
	}
}

// While logins are only allowed, unauthenticated clients may do everything and authenticated ones
// what they were granted. With logins off, clients are informed of that.
func TestModes(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, guarded(t, access.Allowed))
	g.people()
	if got := g.enter(0, "", "").command("user.list"); got != "ok" {
		t.Errorf("a stranger: %s", got)
	}
	if got := g.enter(0, "ann", "ann").command("user.list"); !strings.HasPrefix(got, "ERR_ACL_DENY: ann lacks the right") {
		t.Errorf("ann: %s", got)
	}
	if _, err := enter(t, g.peers[0].Address, "ann", "bob"); err == nil {
		t.Error("a wrong password is good")
	}
	open := startGroup(t, 1)
	var r proto.NegotiationResponse
	if err := ask(t, open.peers[0].Address, proto.CodeNegotiation, &proto.NegotiationRequest{Status: proto.SASLInitiate}, &r); err != proto.ErrOK || r.Status != proto.SASLAuthDisable {
		t.Errorf("without logins: %v, %+v", err, r)
	}
}

// The audit log has changes and refusals, and no password.
func TestAudited(t *testing.T) {
	t.Parallel()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	path := filepath.Join(t.TempDir(), "audit.log")
	log, err := audit.Open(audit.Options{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	g := startGroup(t, 1, guarded(t, access.Required), func(o *server.Options) { o.Audit, o.Changes = log, true })
	g.people()
	root, ann := g.enter(0, "root", "root"), g.enter(0, "ann", "ann")
	root.command("user.set", "eve", "my secret password")
	root.command("user.list")
	ann.command("balance")
	for who, c := range map[string]*client{"root": root, "ann": ann} {
		var r proto.RenameAppResponse
		if _, err := c.ask(proto.CodeCMRenameApp, &proto.RenameAppRequest{OldAppName: "old", NewAppName: who}, &r); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := enter(t, g.peers[0].Address, "ann", "my secret password"); err == nil {
		t.Error("a wrong password is good")
	}
	g.get(0, "root", "POST", "/api/v1/level", `{"level": "steady"}`)
	g.get(0, "root", "POST", "/meta/job/control", `{"id": 77, "action": "pause"}`)
	g.get(0, "ann", "GET", "/configs", "")
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	for _, want := range []string{
		`"who":"=member","how":"secret","from":"127.0.0.1:`, `"action":"access.grant","target":"ann read t","outcome":"ok"}`, `"action":"user.set","target":"root","outcome":"ok"}`,
		`"action":"balance","outcome":"refused"}`, `"action":"RPC_CM_RENAME_APP","target":"old,ann","outcome":"refused"}`,
		`"action":"RPC_CM_RENAME_APP","target":"old,root","outcome":"ERR_`, `"action":"login","outcome":"refused","detail":"login: user \"ann\"`,
		`"action":"/api/v1/level","target":"{\"level\": \"steady\"}","outcome":"ok"}`, `"action":"/meta/job/control","outcome":"ERR_OBJECT_NOT_FOUND`,
		`"action":"/configs","outcome":"refused"}`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the log lacks %s", want)
		}
	}
	if strings.Contains(text, "secret password") || strings.Contains(text, "SCRAM-SHA-256$") || strings.Contains(text, "user.list") {
		t.Error("the log has what does not belong there")
	}
	if t.Failed() {
		t.Log(text)
	}
}

// No header authenticates a client without credentials, and a password sent over an unprotected
// connection is not even verified.
func TestAnyHeaders(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, guarded(t, access.Required))
	s := g.servers[0]
	g.people()
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.OneOf(rapid.String(), rapid.StringMatching(`(Basic|Bearer|basic) [A-Za-z0-9+/=._-]{0,60}`), rapid.StringMatching(server.CookieName+`=[A-Za-z0-9._-]{0,80}`))
		req := &httpfront.Request{Method: "GET", Target: "/configs", Authorization: value.Draw(t, "authorization"), Cookie: value.Draw(t, "cookie")}
		status, done := 0, make(chan struct{})
		reply := func(r httpfront.Response) {
			status = r.Status
			close(done)
		}
		s.OnLoop(func() {
			c := &server.Conn{Caller: server.Caller{From: "10.0.0.9:1000"}}
			s.Identify(c, req, reply, func(v *server.Caller) { s.Page(v, req, reply) })
		})
		<-done
		if status != 401 && status != 403 {
			t.Fatalf("status %d", status)
		}
	})
}
