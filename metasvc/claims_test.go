package metasvc

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// twoOwners is a meta group with the tables "ann.t" and "bob.t". Ann and Bob each have all rights
// on the names with their own prefix, and may read and write the other's tables.
func twoOwners(t *testing.T, metas int, tweak ...func(*server.Options)) (g *group, ids map[string]int32) {
	g = startGroup(t, metas, append(tweak, guarded(t, access.Required), patient)...)
	g.people()
	member := g.enter(g.leaderOf(), login.MemberName, clusterSecret)
	node := startNodeBy(t, 1, g.metas(), g.dialer())
	testenv.Eventually(t, "a replica server has joined", func() bool { return node.told() > 0 })
	ids = map[string]int32{}
	for _, owner := range []string{"ann", "bob"} {
		for _, grant := range [][]string{{owner, "all", owner + ".*"}, {owner, "read,write", "*"}} {
			if got := member.command("access.grant", grant...); got != "ok" {
				t.Fatal(got)
			}
		}
		var r proto.CreateAppResponse
		options := proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true}
		if _, err := member.ask(proto.CodeCMCreateApp, &proto.CreateAppRequest{AppName: owner + ".t", Options: options}, &r); err != nil || r.Err != proto.ErrOK {
			t.Fatal(r.Err, err)
		}
		ids[owner] = r.AppID
	}
	for i, s := range g.servers {
		testenv.Eventually(t, fmt.Sprint("meta ", i, " knows both tables"), func() bool {
			known := false
			return s.OnLoop(func() { known = s.Core.State().App(ids["bob"]) != nil }) && known
		})
	}
	return g, ids
}

// errOnly is the first field of every answer.
type errOnly struct {
	Err proto.ErrCode `thrift:"1"`
}

// A request with a source and a destination needs its right on both, also at a follower, which
// passes requests on with the rights of a server.
func TestRequestsAboutTwoTablesNeedRightsOnBoth(t *testing.T) {
	t.Parallel()
	g, ids := twoOwners(t, 3)
	// All of them fail when they are allowed: the destination exists, and there is no such
	// provider.
	requests := map[proto.Code]func(from, to string) any{
		proto.CodeCMRenameApp: func(from, to string) any {
			return &proto.RenameAppRequest{OldAppName: from + ".t", NewAppName: to + ".t"}
		},
		proto.CodeCMRecallApp: func(from, to string) any {
			return &proto.RecallAppRequest{AppID: ids[from], NewAppName: to + ".t"}
		},
		proto.CodeCMStartRestore: func(from, to string) any {
			return &proto.RestoreRequest{AppName: from + ".t", AppID: ids[from], NewAppName: to + ".t", BackupProviderName: "none"}
		},
	}
	for i := range g.servers {
		for _, who := range everybody {
			c := g.enter(i, who, who)
			for code, request := range requests {
				for _, pair := range [][2]string{{"ann", "ann"}, {"ann", "bob"}, {"bob", "ann"}, {"bob", "bob"}} {
					var answer errOnly
					if _, err := c.ask(code, request(pair[0], pair[1]), &answer); err != nil {
						t.Fatal(err)
					}
					allowed := who == "root" || who == pair[0] && who == pair[1]
					if (answer.Err != proto.ErrACLDeny) != allowed {
						t.Errorf("meta %d, %q: %v from %s.t to %s.t: %v", i, who, code, pair[0], pair[1], answer.Err)
					}
				}
			}
		}
	}
}

// A page must be authorized for the table that it acts on, whichever other tables a request names.
func TestPagesAboutTwoTables(t *testing.T) {
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	g, _ := twoOwners(t, 1)
	const scenario = "/meta/app/usage_scenario"
	for _, tc := range []struct {
		method, path, names string
		status              int
	}{
		{"POST", scenario, `"app_name": "ann.t"`, 200},
		{"POST", scenario + "?name=ann.t", `"app_name": "bob.t"`, 403},
		{"POST", scenario, `"app_name": "ann.t", "app_name": "bob.t"`, 403},
		{"POST", scenario, `"app_name": "ann.t", "APP_NAME": "bob.t"`, 403},
		{"POST", scenario, `"app_name": "bob.t", "app_name": "ann.t"`, 200},
		{"GET", "/meta/app_envs?name=bob.t", `"app_name": "ann.t"`, 403},
		{"GET", "/meta/app_envs?name=ann.t&name=bob.t", `"app_name": "ann.t"`, 400},
	} {
		if status, _, text := g.get(0, "ann", tc.method, tc.path, `{"scenario": "bulk_load", `+tc.names+`}`); status != tc.status {
			t.Errorf("%s with %s: %d %s, want %d", tc.path, tc.names, status, text, tc.status)
		}
	}
	for table, want := range map[string]bool{"ann.t": true, "bob.t": false} {
		if _, _, text := g.get(0, "root", "GET", "/meta/app_envs?name="+table, ""); strings.Contains(text, "bulk_load") != want {
			t.Errorf("settings of %s: %s", table, text)
		}
	}
}

// Servers mark the requests that they pass on. From a user, these marks give no rights and hide
// nothing from the audit log.
func TestForwardingMarksGiveUsersNothing(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(audit.Options{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	g, _ := twoOwners(t, 1, func(o *server.Options) { o.Audit = log })
	for _, who := range everybody {
		c := g.enter(0, who, who)
		for _, claim := range []string{"", "ann", "root", login.MemberName} {
			b, mark := proto.AppendRequest(nil, proto.CodeCMUpdateAppEnv, server.FromMeta, 1, 5000, 0)
			b = proto.AppendArgs(b, &proto.UpdateAppEnvRequest{
				AppName: "ann.t", Op: proto.AppEnvOpSet, Keys: []string{"default_ttl"}, Values: []string{"5"},
			}, 1)
			in, err := exchange(c.conn, false, proto.FinishRelayed(b, mark, claim))
			if err != nil {
				t.Fatal(err)
			}
			var reply proto.Reply
			var answer errOnly
			if _, _, err := proto.ParseReply(in, server.MaxFrame, &reply); err != nil || proto.UnmarshalArgs(reply.Body, &answer) != nil {
				t.Fatalf("malformed reply %q", in)
			}
			want := proto.ErrACLDeny
			if who == "ann" || who == "root" {
				want = proto.ErrOK
			}
			if answer.Err != want {
				t.Errorf("%q claiming %q: %v, want %v", who, claim, answer.Err, want)
			}
		}
	}
	g.stop(0)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	changes := 0
	for line := range strings.Lines(string(text)) {
		if strings.Contains(line, `"who":"ann"`) && strings.Contains(line, proto.CodeCMUpdateAppEnv.String()) {
			changes++
		}
	}
	if changes != 4 {
		t.Errorf("the audit log has %d of Ann's 4 changes:\n%s", changes, text)
	}
}

// A hello claims to come from a replica server. No user's login is enough for it.
func TestUsersCannotJoinAsReplicaServers(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1, guarded(t, access.Required))
	g.people()
	for _, who := range everybody {
		hello := &proto.NodeHello{Node: proto.NodeID{7}, Address: proto.NewHostPort("127.0.0.1", 1), Shards: 1, Incarnation: 1}
		b, mark := proto.AppendPeerFrame(nil, proto.PeerHello, 0, 1)
		conn := g.enter(0, who, who).conn
		if _, err := conn.Write(proto.FinishPeerFrame(proto.Marshal(b, hello), mark)); err != nil {
			t.Fatal(err)
		}
		if n, err := conn.Read(make([]byte, 1)); n > 0 || os.IsTimeout(err) {
			t.Errorf("%q: the connection is not closed: %d bytes, %v", who, n, err)
		}
	}
}
