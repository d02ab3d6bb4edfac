package core

import (
	"encoding/json"
	"maps"
	"os"
	"strings"
	"testing"

	"pegasus/metasvc/core/duplication"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// duplicationAnswer has the fields that the recorded answers share. The ID depends on the time.
type duplicationAnswer struct {
	Err          string `json:"err"`
	AppID        int32  `json:"appid"`
	DupID        int32  `json:"dupid"`
	Hint         string `json:"hint"`
	RemoteTable  string `json:"remote_app_name"`
	RemoteCopies int32  `json:"remote_replica_count"`
}

// leading returns a leader with tables, and two functions: one has a request answered, the other
// steps an event.
func leading(t *testing.T, opt Options, tables ...string) (c *Core, ask func(args any) any, step func(Event)) {
	t.Helper()
	c = New(opt)
	now, token, answers := Now{Mono: 1, Unix: 1_800_000_000}, uint64(0), map[uint64]any{}
	step = func(ev Event) {
		now.Mono++
		for _, r := range stepAll(t, c, now, ev).Reply {
			answers[r.Token] = r.Body
		}
	}
	ask = func(args any) any {
		t.Helper()
		token++
		step(Request{Token: token, Args: args})
		if answers[token] == nil {
			t.Fatalf("%+v is not answered", args)
		}
		return answers[token]
	}
	step(Leadership{Role: Leading})
	for _, name := range tables {
		cmd := state.CreateApp{Request: proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{PartitionCount: 2, ReplicaCount: 3}}}
		step(Committed{Data: state.AppendCommand(nil, &state.Command{Body: &cmd})})
	}
	return c, ask, step
}

func duplicationOptions() Options {
	opt := testOptions()
	opt.ClusterName = "onebox"
	opt.Duplication = duplication.Options{ID: 1, Clusters: map[string]duplication.RemoteCluster{"onebox2": {ID: 2, Metas: []string{"there:1"}}}}
	return opt
}

// Requests are answered as by servers of Apache Pegasus.
func TestRecordedDuplications(t *testing.T) {
	text, err := os.ReadFile("testdata/duplication.json")
	if err != nil {
		t.Fatal(err)
	}
	var recorded struct {
		Steps []struct {
			RPC     string
			Request json.RawMessage
			Answer  duplicationAnswer
		}
	}
	if err := json.Unmarshal(text, &recorded); err != nil {
		t.Fatal(err)
	}
	c, ask, _ := leading(t, duplicationOptions(), "none_", "da", "da_idem", "x4", "x5", "dc") // with the ids of the recording
	ids := map[int32]int32{}
	for i, s := range recorded.Steps {
		var r struct {
			AppName  string                     `json:"app_name"`
			Remote   string                     `json:"remote_cluster_name"`
			Copy     *bool                      `json:"is_duplicating_checkpoint"`
			Table    *string                    `json:"remote_app_name"`
			Replicas *int32                     `json:"remote_replica_count"`
			DupID    int32                      `json:"dupid"`
			Status   *proto.DuplicationStatus   `json:"status"`
			FailMode *proto.DuplicationFailMode `json:"fail_mode"`
		}
		if err := json.Unmarshal(s.Request, &r); err != nil {
			t.Fatal(err)
		}
		var got duplicationAnswer
		switch s.RPC {
		case "RPC_CM_ADD_DUPLICATION":
			a := ask(&proto.DuplicationAddRequest{
				AppName: r.AppName, RemoteClusterName: r.Remote, IsDuplicatingCheckpoint: r.Copy, RemoteAppName: r.Table, RemoteReplicaCount: r.Replicas,
			}).(*proto.DuplicationAddResponse)
			got = duplicationAnswer{Err: a.Err.String(), AppID: a.AppID, DupID: a.DupID}
			if a.Hint != nil {
				got.Hint = *a.Hint
			}
			if a.RemoteAppName != nil {
				got.RemoteTable, got.RemoteCopies = *a.RemoteAppName, *a.RemoteReplicaCount
			}
			if a.DupID != 0 {
				ids[s.Answer.DupID], s.Answer.DupID = a.DupID, a.DupID
			}
		case "RPC_CM_MODIFY_DUPLICATION":
			id := r.DupID
			if ids[id] != 0 {
				id = ids[id]
			}
			a := ask(&proto.DuplicationModifyRequest{AppName: r.AppName, DupID: id, Status: r.Status, FailMode: r.FailMode}).(*proto.DuplicationModifyResponse)
			got = duplicationAnswer{Err: a.Err.String(), AppID: a.AppID}
		}
		if got != s.Answer {
			t.Errorf("step %d, %s %s: %+v, want %+v", i, s.RPC, s.Request, got, s.Answer)
		}
	}
	// The one that is left is listed, with both partitions.
	list := ask(&proto.DuplicationListRequest{MatchType: proto.PMTMatchAll}).(*proto.DuplicationListResponse)
	if len(list.AppStates) != 6 || len(list.AppStates["dc"].Duplications) != 0 || len(list.AppStates["da"].Duplications) != 1 {
		t.Errorf("%+v", list)
	}
	q := ask(&proto.DuplicationQueryRequest{AppName: "da"}).(*proto.DuplicationQueryResponse)
	if len(q.EntryList) != 1 || len(q.EntryList[0].PartitionStates) != 2 || q.EntryList[0].PartitionStates[0].ConfirmedDecree != -1 || q.AppID != 2 {
		t.Errorf("%+v", q)
	}
	if a := c.State().AppByName("da"); !*a.Info.Duplicating || *c.State().AppByName("dc").Info.Duplicating {
		t.Error("who duplicates is not told")
	}
}

// A duplication with an initial copy reaches the status DS_LOG when all partitions have, and its
// progress survives a snapshot.
func TestDuplicationProgress(t *testing.T) {
	c, ask, step := leading(t, duplicationOptions(), "t")
	id := ask(&proto.DuplicationAddRequest{AppName: "t", RemoteClusterName: "onebox2"}).(*proto.DuplicationAddResponse).DupID
	note := func(parts ...state.DuplicatedPart) {
		step(Committed{Data: state.AppendCommand(nil, &state.Command{Body: &state.NoteDuplications{Parts: parts, Shared: []int32{1}}})})
	}
	status := func() proto.DuplicationStatus { return c.State().App(1).Duplications[0].Status }
	part := func(i int32, d proto.Decree) state.DuplicatedPart {
		return state.DuplicatedPart{GPID: proto.GPID{App: 1, Part: i}, ID: id, Confirmed: d}
	}
	note(part(0, 7))
	if status() != proto.DupPrepare {
		t.Error("one partition is missing", status())
	}
	note(part(1, 9), part(0, 3), part(2, 1))
	if status() != proto.DupLog {
		t.Error("all are there", status())
	}
	note(state.DuplicatedPart{GPID: proto.GPID{App: 1, Part: 1}, ID: id, Confirmed: 9, There: 42}) // only the remote table ID is new
	st, err := state.ReadSnapshot(c.State().AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	if d := st.App(1).Duplications; len(d) != 1 || len(d[0].Confirmed) != 2 || d[0].Confirmed[0] != 7 || d[0].Confirmed[1] != 9 || !maps.Equal(d[0].There, map[int32]int32{1: 42}) || !st.App(1).Shared {
		t.Errorf("after a snapshot: %+v", d)
	}
}

// The next primary learns the time up to which the other cluster had all writes, which its log may
// no longer show. Reports without that time leave it unchanged.
func TestNewestThereIsKept(t *testing.T) {
	c, ask, step := leading(t, duplicationOptions(), "t")
	id := ask(&proto.DuplicationAddRequest{AppName: "t", RemoteClusterName: "onebox2"}).(*proto.DuplicationAddResponse).DupID
	note := func(d proto.Decree, newest ...int64) {
		cmd := state.NoteDuplications{Parts: []state.DuplicatedPart{{GPID: proto.GPID{App: 1, Part: 1}, ID: id, Confirmed: d, There: 42}}, Newest: newest}
		step(Committed{Data: state.AppendCommand(nil, &state.Command{Body: &cmd})})
	}
	note(7, 1000)
	note(8, 2000)
	note(9, 0)
	note(10)
	st, err := state.ReadSnapshot(c.State().AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	if d := st.App(1).Duplications[0]; d.Confirmed[1] != 10 || !maps.Equal(d.Newest, map[int32]int64{1: 2000}) {
		t.Errorf("after a snapshot: %+v", d)
	}
	if told := c.duplications.DuplicationsOf(c.State().App(1)); !maps.Equal(told[0].Newest, map[int32]int64{1: 2000}) {
		t.Errorf("the nodes are told %+v", told)
	}
}

func TestParseRemoteCluster(t *testing.T) {
	for _, good := range []string{"2 a:1 0 0", "127 a:1,b:2 60000 1048576"} {
		if r, err := duplication.ParseRemoteCluster(good); err != nil || r.String() != good {
			t.Errorf("%s: %v, %v", good, r, err)
		}
	}
	for _, bad := range []string{"", "2", "0 a:1", "128 a:1", "x a:1", "2 a", "2 a:1,", "2 a:1 -1", "2 a:1 x", "2 a:1 0 -1", "2 a:1 0 0 0"} {
		if r, err := duplication.ParseRemoteCluster(bad); err == nil {
			t.Errorf("%q passes as %+v", bad, r)
		}
	}
}

// Changes that would confuse clusters or lose writes are refused.
func TestClustersRefused(t *testing.T) {
	_, ask, _ := leading(t, duplicationOptions(), "t")
	set := func(want, key, value string) {
		t.Helper()
		r := &OptionRequest{Key: key, Value: value, Default: value == ""}
		if a := ask(r).(*AdminResponse); want == "" != (a.Err == proto.ErrOK) || !strings.Contains(a.Hint, want) {
			t.Errorf("%s %q: %v %s, want %q", key, value, a.Err, a.Hint, want)
		}
	}
	set("", state.OptRemoteCluster+"paris", "3 a:1 0 0")
	set("", state.OptRemoteCluster+"paris", "4 a:1 0 0")
	set("is the ID of cluster onebox2", state.OptRemoteCluster+"paris", "2 a:1 0 0")
	set("cluster_name", state.OptRemoteCluster+"onebox", "5 a:1 0 0")
	set("without spaces", state.OptRemoteCluster, "5 a:1 0 0")
	set("without spaces", state.OptRemoteCluster+"new york", "5 a:1 0 0")
	set("", state.OptRemoteCluster+"paris", "")

	add := func(want string) {
		t.Helper()
		a := ask(&proto.DuplicationAddRequest{AppName: "t", RemoteClusterName: "onebox2"}).(*proto.DuplicationAddResponse)
		if want == "" != (a.Err == proto.ErrOK) || a.Hint != nil && !strings.Contains(*a.Hint, want) {
			t.Errorf("%v %v, want %q", a.Err, a.Hint, want)
		}
	}
	set("", state.OptClusterID, "2")
	add("the same ID")
	set("", state.OptClusterID, "7")
	add("")
	set("", state.OptClusterID, "7")
	set("table t is duplicated", state.OptClusterID, "8")
	set("table t is duplicated", state.OptClusterID, "") // 1 is configured
}

// Apache Pegasus sends several concurrent requests to create the table that it duplicates to.
func TestFollowerTable(t *testing.T) {
	c, ask, _ := leading(t, Options{MinReplicas: 0, MaxReplicas: 0, Level: proto.LevelSteady, ClusterName: "here"}, "plain")
	c.opt.LivePercentage = 0
	create := func(name string, envs map[string]string) (proto.ErrCode, int32) {
		r := ask(&proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{PartitionCount: 2, Envs: envs}}).(*proto.CreateAppResponse)
		return r.Err, r.AppID
	}
	following := func(master, status string) map[string]string {
		return map[string]string{state.EnvMaster: master, "duplication.master_metas": "there:1", "duplication.follower_app_status": status, "user.env": "x"}
	}
	for i, s := range []struct {
		table, master, status string
		want                  proto.ErrCode
	}{
		{"f", "m", "creating", proto.ErrOK}, {"f", "m", "creating", proto.ErrOK}, {"f", "other", "creating", proto.ErrAppExist},
		{"f", "m", "", proto.ErrAppExist}, {"f", "m", "odd", proto.ErrInvalidParameters}, {"f", "m", "created", proto.ErrOK},
		{"f", "m", "created", proto.ErrOK}, {"f", "m", "creating", proto.ErrAppExist}, {"plain", "m", "creating", proto.ErrAppExist},
		{"late", "m", "created", proto.ErrOK},
	} {
		err, id := create(s.table, following(s.master, s.status))
		if err != s.want || (err == proto.ErrOK) != (id > 1) {
			t.Errorf("step %d: %v, id %d, want %v", i, err, id, s.want)
		}
	}
	if got := c.State().AppByName("f").Info.Envs; got["duplication.follower_app_status"] != "created" || got["user.env"] != "x" {
		t.Errorf("envs %v", got)
	}
}
