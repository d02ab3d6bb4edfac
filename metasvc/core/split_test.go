package core

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

var splitMembers = []proto.NodeID{{0: 1}, {0: 2}, {0: 3}}

// splitTable returns a leader with a table of four partitions, each with three members.
func splitTable(t *testing.T) (c *Core, ask func(any) any, a *state.App, register func(part int32, ballot proto.Ballot) state.Result) {
	t.Helper()
	c, ask, step := leading(t, testOptions())
	cmd := state.CreateApp{Request: proto.CreateAppRequest{AppName: "sp_ctl", Options: proto.CreateAppOptions{PartitionCount: 4, ReplicaCount: 3}}}
	step(Committed{Data: state.AppendCommand(nil, &state.Command{Body: &cmd})})
	a = c.st.AppByName("sp_ctl")
	for i := range a.Partitions {
		a.Partitions[i].Ballot, a.Partitions[i].Primary, a.Partitions[i].Secondaries = 3, splitMembers[0], splitMembers[1:]
	}
	return c, ask, a, func(part int32, ballot proto.Ballot) state.Result {
		u := proto.UpdateConfig{
			Config: proto.PartitionConfig{GPID: proto.GPID{App: a.Info.AppID, Part: part}, Ballot: ballot, Primary: splitMembers[0], Secondaries: splitMembers[1:]},
			Type:   proto.CTRegisterChild, Node: splitMembers[0], From: splitMembers[0], Decree: 77,
		}
		return c.st.Apply(&state.Command{Body: &state.RegisterChild{Update: u}}, new(state.Delta))
	}
}

// Split requests are answered as by Apache Pegasus, except that a pause and a cancel take effect at
// once.
func TestSplitAnswersAsRecorded(t *testing.T) {
	text, err := os.ReadFile("testdata/split.json")
	if err != nil {
		t.Fatal(err)
	}
	var steps []struct {
		RPC     string `json:"rpc"`
		Request struct {
			AppName   string `json:"app_name"`
			New       int32  `json:"new_partition_count"`
			Control   int32  `json:"control_type"`
			Old       int32  `json:"old_partition_count"`
			Parent    int32  `json:"parent_pidx"`
			MaxCopies int32  `json:"max_replica_count"`
		} `json:"request"`
		Answer struct {
			Err    string                      `json:"err"`
			Hint   string                      `json:"hint_msg"`
			Long   string                      `json:"hint_message"`
			Count  int32                       `json:"new_partition_count"`
			Status map[int32]proto.SplitStatus `json:"status"`
		} `json:"answer"`
	}
	if err := json.Unmarshal(text, &steps); err != nil {
		t.Fatal(err)
	}
	_, ask, a, register := splitTable(t)
	starts := 0
	for i, s := range steps {
		r := s.Request
		if a.Splitting && starts == 2 && strings.Contains(s.Answer.Hint, "partition[1] is not splitting") && a.Partitions[1].Split != proto.SplitNotSplit {
			for _, part := range []int32{4, 5, 7} { // all but the one that is paused
				if res := register(part, 4); res.Err != proto.ErrOK {
					t.Fatal(part, res)
				}
			}
		}
		var code proto.ErrCode
		hint := ""
		switch s.RPC {
		case "RPC_CM_START_PARTITION_SPLIT":
			resp := ask(&proto.StartPartitionSplitRequest{AppName: r.AppName, NewPartitionCount: r.New}).(*proto.StartPartitionSplitResponse)
			if code, hint = resp.Err, resp.HintMsg; code == proto.ErrOK {
				starts++
			}
		case "RPC_CM_CONTROL_PARTITION_SPLIT":
			resp := ask(&proto.ControlSplitRequest{
				AppName: r.AppName, ControlType: proto.SplitControlType(r.Control), ParentPidx: r.Parent, OldPartitionCount: &r.Old,
			}).(*proto.ControlSplitResponse)
			code = resp.Err
			if resp.HintMsg != nil {
				hint = *resp.HintMsg
			}
		case "RPC_CM_QUERY_PARTITION_SPLIT":
			resp := ask(&proto.QuerySplitRequest{AppName: r.AppName}).(*proto.QuerySplitResponse)
			code = resp.Err
			if resp.NewPartitionCount != s.Answer.Count || len(resp.Status) != len(s.Answer.Status) || resp.Status[0] != s.Answer.Status[0] {
				t.Errorf("step %d: %+v, recorded %+v", i, resp, s.Answer)
			}
		case "RPC_CM_DROP_APP":
			code = ask(&proto.DropAppRequest{AppName: r.AppName}).(*proto.DropAppResponse).Err
		case "RPC_CM_GET_MAX_REPLICA_COUNT":
			resp := ask(&proto.GetMaxReplicaCountRequest{AppName: r.AppName}).(*proto.GetMaxReplicaCountResponse)
			code, hint = resp.Err, resp.HintMessage
		case "RPC_CM_SET_MAX_REPLICA_COUNT":
			resp := ask(&proto.SetMaxReplicaCountRequest{AppName: r.AppName, MaxReplicaCount: r.MaxCopies}).(*proto.SetMaxReplicaCountResponse)
			code, hint = resp.Err, resp.HintMessage
		default:
			t.Fatal(s.RPC)
		}
		want := strings.NewReplacer("PAUSING", "PAUSED", "partition 18.", "partition 1.").Replace(s.Answer.Hint + s.Answer.Long)
		if code.String() != s.Answer.Err || hint != want {
			t.Errorf("step %d, %s %+v: %v %q, recorded %s %q", i, s.RPC, r, code, hint, s.Answer.Err, want)
		}
	}
}

// Clients of this project see the new number at once, and for each child its parent until it is
// registered; all others the old number until every child is.
func TestSplitRegisters(t *testing.T) {
	c, ask, a, register := splitTable(t)
	start := func() {
		t.Helper()
		if resp := ask(&proto.StartPartitionSplitRequest{AppName: "sp_ctl", NewPartitionCount: 8}).(*proto.StartPartitionSplitResponse); resp.Err != proto.ErrOK {
			t.Fatal(resp)
		}
	}
	ballots := func() (list []proto.Ballot) {
		for _, p := range ask(&proto.QueryCfgRequest{AppName: "sp_ctl"}).(*proto.QueryCfgResponse).Partitions {
			list = append(list, p.Ballot)
		}
		return list
	}
	start()
	if got, want := ballots(), []proto.Ballot{3, 3, 3, 3, -1, -1, -1, -1}; !slices.Equal(got, want) {
		t.Fatalf("ballots %v, want %v", got, want)
	}
	if cfg := a.Config(1); cfg.Partitions != 4 {
		t.Errorf("a parent is told of %d partitions", cfg.Partitions)
	}
	// served is what the clients of Apache Pegasus see, which know of no partition that nobody
	// serves.
	served := func(when string, want int, named ...int32) {
		t.Helper()
		only := true
		resp := ask(&proto.QueryCfgRequest{AppName: "sp_ctl", PartitionIndices: named, Served: &only}).(*proto.QueryCfgResponse)
		unserved := func(p proto.PartitionConfiguration) bool { return !p.Primary.IsValid() && p.Ballot < 0 }
		if len(resp.Partitions) != want || slices.ContainsFunc(resp.Partitions, unserved) {
			t.Errorf("%s, partitions %v: clients are told of %d: %+v", when, named, resp.PartitionCount, resp.Partitions)
		}
		if set := c.settings(a); set.Splitting != (resp.PartitionCount == 4) {
			t.Errorf("%s: clients are told of %d partitions, servers that they are told %+v", when, resp.PartitionCount, set)
		}
	}
	served("at the beginning", 4)
	served("at the beginning", 2, 1, 6, 2)
	old := int32(4)
	if resp := ask(&proto.ControlSplitRequest{AppName: "sp_ctl", ControlType: proto.SplitControlCancel, OldPartitionCount: &old}).(*proto.ControlSplitResponse); resp.Err != proto.ErrOK {
		t.Fatal(resp)
	}
	if got := ballots(); len(got) != 4 || a.Info.PartitionCount != 4 || a.Splitting {
		t.Fatalf("after a cancel: %v, %+v", got, a.Info)
	}
	if res := register(5, 4); res.Err != proto.ErrInvalidState {
		t.Errorf("a child of a canceled split: %+v", res)
	}

	start()
	if res := register(5, 5); res.Err != proto.ErrInvalidState {
		t.Errorf("a child of another ballot: %+v", res)
	}
	if res := register(5, 4); res.Err != proto.ErrOK || res.Config.Partitions != 8 || res.Config.SplitAt != 77 {
		t.Fatalf("%+v", res)
	}
	if res := register(5, 4); res.Err != proto.ErrOK {
		t.Errorf("repeated: %+v", res)
	}
	if one, two := a.Config(1), a.Config(2); one.Partitions != 8 || two.Partitions != 4 {
		t.Errorf("%+v, %+v", one, two)
	}
	served("when one partition is split", 4)
	again, err := state.ReadSnapshot(c.st.AppendSnapshot(nil))
	if err != nil || !again.App(a.Info.AppID).Splitting || again.App(a.Info.AppID).Partitions[6].Ballot != proto.InvalidBallot {
		t.Fatalf("the snapshot lost the split: %v", err)
	}
	for _, part := range []int32{4, 6, 7} {
		register(part, 4)
	}
	if got, want := ballots(), []proto.Ballot{3, 3, 3, 3, 4, 4, 4, 4}; !slices.Equal(got, want) || a.Splitting {
		t.Errorf("in the end %v, want %v; splitting: %v", got, want, a.Splitting)
	}
	served("in the end", 8)
}
