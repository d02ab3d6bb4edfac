package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/core/acl"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// withState returns a core whose state was left by an earlier leader.
func withState(t *testing.T, opt Options, bodies ...state.Body) *Core {
	t.Helper()
	c := New(opt)
	for _, b := range bodies {
		if res := c.st.Apply(&state.Command{Body: b}, &state.Delta{}); res.Err != proto.ErrOK {
			t.Fatalf("%T: %+v", b, res)
		}
	}
	return c
}

func createIfMissing(name string) *proto.CreateAppRequest {
	return &proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 3, SuccessIfExist: true}}
}

func tableNamed(name string) state.Body { return &state.CreateApp{Request: *createIfMissing(name)} }

func grantsOf(c *Core) string {
	var list []string
	for _, g := range c.st.Access().Grants {
		list = append(list, fmt.Sprintf("%s %s %s", g.To, strings.Join(access.Words(g.Rights), ","), g.On))
	}
	return strings.Join(list, "; ")
}

func TestInitialGrants(t *testing.T) {
	const open = "* read,write *"
	now := Now{Mono: int64(time.Hour), Unix: 1000}
	for what, tc := range map[string]struct {
		required bool
		before   []state.Body
		want     string
	}{
		"new cluster":                   {true, nil, ""},
		"new cluster, optional logins":  {false, nil, open},
		"live cluster":                  {true, []state.Body{tableNamed("t")}, open},
		"secured by an earlier release": {true, []state.Body{&state.SetTokens{Key: []byte("k")}}, open},
		"duplicated by an earlier release": {true, []state.Body{
			tableNamed("receives"), tableNamed("sends"), tableNamed("local"), tableNamed("odd*"),
			&state.NoteDuplications{Shared: []int32{1, 4}},
			&state.SetDuplication{AppID: 2, Duplication: state.Duplication{ID: 1, Status: proto.DupLog, Remote: "far"}},
			&state.ChangeGrant{To: "*", On: "*", Take: access.AllRights},
		}, "cluster:* write receives; cluster:* write sends"},
	} {
		opt := testOptions()
		opt.Tokens, opt.LoginsRequired = []byte("random"), tc.required
		c := withState(t, opt, tc.before...)
		stepAll(t, c, now, Leadership{Role: Leading})
		if got := grantsOf(c); got != tc.want {
			t.Errorf("%s: grants %q, want %q", what, got, tc.want)
		}
		problems := c.acl.Problems()
		if reported := len(problems) == 1 && problems[0].Name == problem.DefaultGrantOpen.Name; reported != (tc.want == open) {
			t.Errorf("%s: problems %+v", what, problems)
		}
		// Revoking the default grant succeeds whether it exists or not, and no later leader grants
		// again.
		if a := stepAll(t, c, now, Request{Args: &acl.GrantRequest{To: "*", On: "*", Take: access.AllRights}}).Reply[0].Body.(*AdminResponse); a.Err != proto.ErrOK {
			t.Errorf("%s: revoke: %+v", what, a)
		}
		for _, table := range []string{"receives", "sends"} {
			stepAll(t, c, now, Request{Args: &acl.GrantRequest{To: access.AnyCluster, On: table, Take: proto.RightWrite}})
		}
		stepAll(t, c, now, Leadership{Role: Following})
		stepAll(t, c, now, Leadership{Role: Leading})
		if got := grantsOf(c); got != "" {
			t.Errorf("%s: grants %q after revoking all", what, got)
		}
	}
}

func TestRecoveryKeepsTablesClosed(t *testing.T) {
	opt := testOptions()
	opt.Tokens, opt.Recovering = []byte("random"), true
	c, now := New(opt), Now{Mono: int64(time.Hour), Unix: 1000}
	stepAll(t, c, now, Leadership{Role: Leading})
	stepAll(t, c, now, Hello{Link: 1, Msg: &proto.NodeHello{Node: nodeID(1), Address: proto.NewHostPort("n1", 1), Incarnation: 1}})
	stepAll(t, c, now, Request{Args: &proto.RecoveryRequest{}})
	if c.recovering() || grantsOf(c) != "" {
		t.Errorf("recovering: %v, grants %q", c.recovering(), grantsOf(c))
	}
}
