package rights

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard"
	"pegasus/shard/admin"
	"pegasus/shard/internal/request/auth"
	"pegasus/shard/nodetest"
	"pegasus/shard/nodetest/fixture"
)

// Every role tries every request of a replica server; the declared permission decides.
func TestRightsOfEverybody(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, nodetest.Guarded(t, access.Required))
	c.Table(1, 2, nil)
	c.InstallACL(fixture.ACLSnapshot(t, 5))
	for _, r := range fixture.Roles {
		cl, err := c.DialAs(r.Name, r.Name)
		if err != nil {
			t.Fatal(err)
		}
		who := r.Name
		if who == "" {
			who = "nobody"
		}
		for code := proto.CodeUnknown + 1; code.String() != ""; code++ {
			if code == proto.CodeNegotiation || code == proto.CodeCLICall {
				continue
			}
			if denied := denies(c, &r, code); denied == r.May(code.Need()) && code != proto.CodeClearScanner { // that has no reply
				t.Errorf("%s by %s: denied is %v", code, who, denied)
			}
		}
		for name, command := range admin.Commands() {
			if command.Need().On == proto.ScopeUnset {
				t.Errorf("%s does not say what it needs", name)
			}
			cmd := &proto.Command{Cmd: name}
			reply := cl.Call(proto.CodeCLICall, proto.GPID{}, 0, func(b []byte) []byte { return proto.AppendArgs(b, cmd, 1) })
			if denied := reply.Code() == proto.ErrACLDeny; denied == r.May(command.Need()) {
				t.Errorf("remote command %s by %s: %v", name, who, reply.Code())
			}
		}
		for path, need := range admin.PageNeeds() {
			if need.On == proto.ScopeUnset {
				t.Errorf("%s does not say what it needs", path)
			}
			status, _ := pageBy(c, path, basicOf(r.Name))
			want := 0 // it does not matter
			switch {
			case r.May(need):
			case r.Name == "":
				want = 401
			default:
				want = 403
			}
			if want != 0 && status != want || want == 0 && (status == 401 || status == 403) {
				t.Errorf("page %s by %s: %d, want %d", path, who, status, want)
			}
		}
	}
	c.Quiet()
}

// denies reports whether an RPC is denied to a role. A request without arguments may have no reply,
// so another request follows it.
func denies(c *nodetest.Cluster, r *fixture.Role, code proto.Code) bool {
	c.T.Helper()
	cl, err := c.DialAs(r.Name, r.Name)
	if err != nil {
		c.T.Fatal(err)
	}
	defer cl.Conn.Close()
	g := fixture.Part0
	if !code.IsData() && code != proto.CodeChanges && code != proto.CodeRedisWait {
		g = proto.GPID{}
	}
	first := cl.Add(code, g, 0, fixture.NoArgs)
	last := cl.Add(proto.CodeGet, fixture.Part0, 0, fixture.KeyArgs("h", "s"))
	cl.Flush()
	for {
		switch reply := cl.Recv(); reply.Seq {
		case first:
			return reply.Code() == proto.ErrACLDeny
		case last:
			return false
		}
	}
}

// basicOf is the header of a user whose password is the name.
func basicOf(name string) string {
	if name == "" {
		return ""
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+name))
}

func pageBy(c *nodetest.Cluster, path, authorization string) (status int, body string) {
	c.T.Helper()
	req, err := http.NewRequest("GET", "http://"+c.Opts.Listen+path, nil)
	if err != nil {
		c.T.Fatal(err)
	}
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	client := http.Client{Timeout: testenv.Timeout}
	resp, err := client.Do(req)
	if err != nil {
		c.T.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		c.T.Fatal(err)
	}
	if asks := resp.Header.Get("WWW-Authenticate") != ""; asks != (resp.StatusCode == 401) {
		c.T.Errorf("%s: %d, asks for a login: %v", path, resp.StatusCode, asks)
	}
	return resp.StatusCode, string(b)
}

// Grants and revocations apply to open connections, and a removed user is disconnected. A restarted
// server keeps its ACL snapshot without a meta server.
func TestRightsChange(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "audit")
	c := nodetest.NewCluster(t, 2, nodetest.Guarded(t, access.Required), func(o *shard.Options) {
		var err error
		if o.Audit, err = audit.Open(audit.Options{Path: log}); err != nil {
			t.Fatal(err)
		}
	})
	defer c.Opts.Audit.Close()
	c.Table(1, 1, nil)
	book := fixture.ACLSnapshot(t, 5)
	c.InstallACL(book)
	enter := func(name string) *fixture.Client {
		t.Helper()
		cl, err := c.DialAs(name, name)
		if err != nil {
			t.Fatal(err)
		}
		return cl
	}
	reader, writer := enter("reader"), enter("writer")
	expect := func(what string, cl *fixture.Client, get, put proto.ErrCode) {
		t.Helper()
		if g, p := cl.Code(proto.CodeGet, fixture.KeyArgs("h", "s")), cl.Code(proto.CodePut, fixture.PutArgs("h", "s", "v")); g != get || p != put {
			t.Errorf("%s: get %v, put %v, want %v and %v", what, g, p, get, put)
		}
	}
	expect("reader", reader, proto.ErrOK, proto.ErrACLDeny)
	expect("writer", writer, proto.ErrOK, proto.ErrOK)

	changed := *book
	changed.Revision = 6
	changed.Grants = []access.Grant{{To: "reader", On: "t", Rights: proto.RightWrite}}
	c.InstallACL(&changed)
	expect("a reader who may only write now", reader, proto.ErrACLDeny, proto.ErrOK)
	expect("a writer who may nothing now", writer, proto.ErrACLDeny, proto.ErrACLDeny)

	c.Meta.Push(proto.PeerAssign, &proto.Assignments{Revision: 2, Access: proto.Marshal(nil, book)}) // is late
	c.Meta.SetEnvs(1, map[string]string{access.AllowedEnv: "writer, other"})
	testenv.Eventually(t, "the table names its users", func() bool { return writer.Code(proto.CodeGet, fixture.KeyArgs("h", "s")) == proto.ErrOK })
	expect("a user whom the table names", writer, proto.ErrOK, proto.ErrOK)
	expect("with a grant of his own", reader, proto.ErrACLDeny, proto.ErrOK)

	without := changed
	without.Revision, without.Users = 7, changed.Users[:1]
	c.InstallACL(&without)
	writer.Closed()
	expect("who is left", reader, proto.ErrACLDeny, proto.ErrOK)
	if _, err := c.DialAs("writer", "writer"); err == nil {
		t.Error("a user who was removed can log in")
	}

	testenv.Eventually(t, "the book is on the disk", func() bool {
		b, err := readBook(filepath.Join(c.Dir, auth.ACLCacheFile))
		return err == nil && b.Revision == 7
	})
	c.Meta.With(func() { c.Meta.Silent = true })
	door := c.Opts.Login
	nodetest.Guarded(t, access.Required)(&c.Opts) // it knows nothing yet
	if c.Opts.Login == door {
		t.Fatal("the door is the same")
	}
	c.Restart(1)
	if _, err := c.DialAs("reader", "reader"); err != nil {
		t.Errorf("after a restart without a meta: %v", err)
	}
	if err := c.Opts.Audit.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	for _, want := range []string{
		`"who":"reader","how":"password","from":"127.0.0.1:`, `"action":"RPC_RRDB_RRDB_PUT","target":"t","outcome":"refused"`, `"action":"login","outcome":"refused"`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the audit log lacks %s:\n%s", want, text)
		}
	}
}

// While authentication is optional, an unauthenticated client may do everything and is counted and
// logged; an authenticated one has only its grants.
func TestLoginsAllowed(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, nodetest.Guarded(t, access.Allowed))
	c.Table(1, 1, nil)
	c.InstallACL(fixture.ACLSnapshot(t, 5))
	stranger := c.Dial()
	if get, put := stranger.Code(proto.CodeGet, fixture.KeyArgs("h", "s")), stranger.Code(proto.CodePut, fixture.PutArgs("h", "s", "v")); get != proto.ErrOK || put != proto.ErrOK {
		t.Errorf("who has not logged in: %v, %v", get, put)
	}
	reader, err := c.DialAs("reader", "reader")
	if err != nil {
		t.Fatal(err)
	}
	if code := reader.Code(proto.CodePut, fixture.PutArgs("h", "s", "v")); code != proto.ErrACLDeny {
		t.Errorf("who has logged in: %v", code)
	}
	without := func() (n float64) {
		_, text := pageBy(c, "/metrics", basicOf("root"))
		for i := range 2 {
			v, _ := fixture.Sample(text, fmt.Sprintf(`pegasus_sessions_without_login{shard="%d"}`, i))
			n += v
		}
		return n
	}
	testenv.Eventually(t, "who has not logged in is counted", func() bool { return without() == 1 })
	_, body := pageBy(c, "/clients", basicOf("root"))
	for _, want := range []string{
		`{"host":"127.0.0.1","user":"","login":"","tls":false,"protocol":"client","connections":1,"memory_bytes":0}`,
		`{"host":"127.0.0.1","user":"reader","login":"password","tls":false,"protocol":"client","connections":1,"memory_bytes":0}`,
	} {
		if !strings.Contains(body, want) {
			t.Errorf("/clients lacks %s:\n%s", want, body)
		}
	}
	if err := stranger.LogIn("reader", "reader"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "who logs in late is not counted any more", func() bool { return without() == 0 })
	if code := stranger.Code(proto.CodePut, fixture.PutArgs("h", "s", "v")); code != proto.ErrACLDeny {
		t.Errorf("after the login: %v", code)
	}
}

// Invalid input in place of a login ends only the sender's connection.
func TestStrangersAtTheDoor(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, nodetest.Guarded(t, access.Required))
	c.Table(1, 1, nil)
	c.InstallACL(fixture.ACLSnapshot(t, 5))
	writer, err := c.DialAs("writer", "writer")
	if err != nil {
		t.Fatal(err)
	}
	rnd := rand.New(rand.NewPCG(11, 12))
	for i := range 60 {
		cl := c.Dial()
		switch i % 5 {
		case 0: // a step that does not belong here
			q := &proto.NegotiationRequest{Status: proto.NegotiationStatus(3 + rnd.IntN(7)), Msg: []byte("n,,n=writer,r=x")}
			if r := cl.Step(q); r.Status != proto.SASLAuthFail {
				t.Errorf("%+v is answered %+v", q, r)
			}
			cl.Closed()
		case 1: // undecodable arguments
			junk := make([]byte, rnd.IntN(40))
			for i := range junk {
				junk[i] = byte(rnd.Uint32())
			}
			cl.Add(proto.CodeNegotiation, proto.GPID{}, 0, func(b []byte) []byte { return append(b, junk...) })
			cl.Flush()
		case 3: // a frame that would take much memory
			cl.Add(proto.CodePut, fixture.Part0, 0, fixture.PutArgs("h", "s", strings.Repeat("v", auth.MaxPreLoginFrame)))
			if _, err := cl.Conn.Write(cl.Out[:100]); err != nil {
				t.Fatal(err)
			}
			cl.Closed()
		case 2: // as another server
			if _, err := cl.Conn.Write([]byte("PGSR0123456789012345678901234567890123456789")); err != nil {
				t.Fatal(err)
			}
			cl.Closed()
		default: // a request in the middle of a login is served when that has ended
			p, err := login.NewPassword("reader", "reader")
			if err != nil {
				t.Fatal(err)
			}
			cl.Step(&proto.NegotiationRequest{Status: proto.SASLSelectMechanisms, Msg: []byte(login.SCRAM)})
			first, err := p.Begin().Step(nil)
			if err != nil {
				t.Fatal(err)
			}
			step := cl.Add(proto.CodeNegotiation, proto.GPID{}, 0, func(b []byte) []byte {
				return proto.AppendArgs(b, &proto.NegotiationRequest{Status: proto.SASLInitiate, Msg: first}, 1)
			})
			get := cl.Add(proto.CodeGet, fixture.Part0, 0, fixture.KeyArgs("h", "s"))
			cl.Flush()
			if r := cl.Recv(); r.Seq != step || r.Code() != proto.ErrOK {
				t.Errorf("the step: %v", r.Code())
			}
			if r := cl.Recv(); r.Seq != get || r.Code() != proto.ErrACLDeny {
				t.Errorf("a get before the login has ended: %v", r.Code())
			}
		}
		cl.Conn.Close()
		if code := writer.Code(proto.CodePut, fixture.PutArgs("h", "s", "v")); code != proto.ErrOK {
			t.Fatalf("after %d strangers a client gets %v", i+1, code)
		}
	}
}

// An HTTP request is authenticated by a password or a console token, also from a script, and a
// foreign page cannot make a browser change anything.
func TestWhoAsksForPages(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 2, nodetest.Guarded(t, access.Required))
	c.InstallACL(fixture.ACLSnapshot(t, 5))
	root := &access.Principal{Name: "root"}
	token := "Bearer " + c.Opts.Login.Token(root, time.Now().Add(time.Hour))
	console := "http://" + c.Opts.Metas[0]
	for _, k := range []struct {
		what, method, path string
		header             map[string]string
		status             int
	}{
		{"a password", "GET", "/configs", map[string]string{"Authorization": basicOf("root")}, 200},
		{"a wrong one", "GET", "/version", map[string]string{"Authorization": "Basic eDp5"}, 401},
		{"a token", "GET", "/configs", map[string]string{"Authorization": token, "Origin": console}, 200},
		{"a spoilt one", "GET", "/configs", map[string]string{"Authorization": token + "x"}, 401},
		{"nothing", "GET", "/configs", nil, 401},
		{"a page that does not exist", "GET", "/nothing", nil, 401},
		{"what a script of the console may send", "OPTIONS", "/slow", map[string]string{"Origin": console}, 204},
		{"a change", "GET", "/updateConfig", map[string]string{"Authorization": basicOf("root")}, 200},
		{"one that another page wants", "GET", "/updateConfig", map[string]string{"Authorization": basicOf("root"), "Sec-Fetch-Site": "cross-site"}, 403},
		{"one that the console wants", "GET", "/updateConfig", map[string]string{"Authorization": token, "Sec-Fetch-Site": "same-site", "Origin": console}, 200},
	} {
		req, err := http.NewRequest(k.method, "http://"+c.Opts.Listen+k.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range k.header {
			req.Header.Set(name, value)
		}
		client := http.Client{Timeout: testenv.Timeout}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatalf("%s: %v", k.what, err)
		}
		resp.Body.Close()
		if resp.StatusCode != k.status {
			t.Errorf("%s: %d, want %d", k.what, resp.StatusCode, k.status)
		}
		if origin := resp.Header.Get("Access-Control-Allow-Origin"); origin != k.header["Origin"] {
			t.Errorf("%s: scripts of %q may read it", k.what, origin)
		}
	}
}

// A refusal is, byte for byte, that of a server of Apache Pegasus.
func TestRecordedRefusal(t *testing.T) {
	t.Parallel()
	c := nodetest.NewCluster(t, 1, nodetest.Guarded(t, access.Required))
	c.Table(4, 1, map[string]string{access.AllowedEnv: "alice"})
	cl := c.Dial()
	for _, k := range []struct{ request, reply string }{
		{
			"5448465400000000000000300000000000000028000000000000000400000000000004b000007bbc000000000000000080010001000000115250435f525244425f" +
				"525244425f474554000000010c00010000000300016b00",
			"000000350000000c4552525f41434c5f44454e5980010002000000155250435f525244425f525244425f4745545f41434b00000001",
		},
		{
			"544846540000000000000030000000000000003b000000000000000400000000000004b000007bbc000000000000000080010001000000115250435f525244425f" +
				"525244425f505554000000020c00010c00010000000300016b0c00020000000176080003000000000000",
			"000000350000000c4552525f41434c5f44454e5980010002000000155250435f525244425f525244425f5055545f41434b00000002",
		},
	} {
		request, err := hex.DecodeString(k.request)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cl.Conn.Write(request); err != nil {
			t.Fatal(err)
		}
		reply := make([]byte, len(k.reply)/2)
		if _, err := io.ReadFull(cl.In, reply); err != nil || hex.EncodeToString(reply) != k.reply {
			t.Errorf("%x, %v, want %s", reply, err, k.reply)
		}
	}
}
