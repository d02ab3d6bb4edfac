package state

import (
	"maps"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// replacing returns a state with table t (1), which a policy backs up, and its copy (2).
func replacing(t *testing.T) *State {
	t.Helper()
	table, copied := createTable("t"), createTable(proto.CopyName("t"))
	table.Request.Options.Envs = map[string]string{"default_ttl": "5", proto.EnvRedisLayout: proto.LayoutSingle, EnvRestoreBackup: "7"}
	copied.Request.Options.Envs = map[string]string{proto.EnvCopyOf: "1", proto.EnvRedisLayout: proto.LayoutSlots}
	return clusterOf(t, table, addPolicyOf(false, 1), copied)
}

func replaceStep(step proto.ReplaceStep, lease int64) *ReplaceApp {
	return &ReplaceApp{Step: string(step), Table: 1, Copy: 2, Lease: lease, Drop: DropApp{Now: 10, ExpireAt: 500}, CopiedUntil: 11}
}

func runStep(s *State, step proto.ReplaceStep, lease int64) proto.ErrCode {
	return s.ApplyAt(1, &Command{Body: replaceStep(step, lease)}, new(Delta)).Err
}

// seal begins a lease and seals the tables.
func seal(t *testing.T, s *State) (lease int64) {
	t.Helper()
	runStep(s, proto.ReplaceBlock, 0)
	lease = s.App(1).Block().Lease
	if err := runStep(s, proto.ReplaceExchange, lease); err != proto.ErrTryAgain {
		t.Errorf("an exchange before the seal: %v", err)
	}
	if err := runStep(s, proto.ReplaceSeal, lease); err != proto.ErrOK || !s.App(1).Block().Reads || s.App(2).Block() != s.App(1).Block() {
		t.Fatalf("%v: blocks %v and %v", err, s.App(1).Block(), s.App(2).Block())
	}
	return lease
}

func TestExchangeHandsOverNameSettingsAndPolicy(t *testing.T) {
	s := replacing(t)
	exchange := Command{Body: replaceStep(proto.ReplaceExchange, seal(t, s))}
	if res := s.ApplyAt(1, &exchange, new(Delta)); res.Err != proto.ErrOK {
		t.Fatal(res)
	}
	checkGolden(t, "replace_v6.txt", []string{"ReplaceApp", "snapshot"}, [][]byte{AppendCommand(nil, &exchange), s.AppendSnapshot(nil)})
	want := map[string]string{"default_ttl": "5", proto.EnvRedisLayout: proto.LayoutSlots, proto.EnvCopiedUntil: "11"}
	if a := s.AppByName("t"); a != s.App(2) || !maps.Equal(a.Info.Envs, want) || !slices.Equal(s.policies["p"].Apps, []int32{2}) {
		t.Errorf("table %+v, policy %+v", a.Info, s.policies["p"])
	}
	if runStep(s, proto.ReplaceAbandon, 0); !s.App(2).Available() || s.App(1).Available() {
		t.Error("the wrong table is dropped")
	}
	s.Apply(&Command{Body: &RecallApp{Request: proto.RecallAppRequest{AppID: 1}}}, new(Delta))
	if a := s.AppByName(proto.ReplacedName("t")); a == nil || a.Block().Lease != 0 {
		t.Errorf("the recalled table: %+v", a)
	}
}

func TestExchangeNeedsItsOwnLease(t *testing.T) {
	for _, steps := range [][]proto.ReplaceStep{
		{proto.ReplaceRelease}, {proto.ReplaceAbandon}, {proto.ReplaceBlock}, {proto.ReplaceRelease, proto.ReplaceBlock, proto.ReplaceSeal},
	} {
		s := replacing(t)
		lease := seal(t, s)
		for _, step := range steps {
			runStep(s, step, lease)
		}
		if err := runStep(s, proto.ReplaceExchange, lease); err == proto.ErrOK || s.AppByName("t") != s.App(1) || len(s.blockedBy(lease)) > 0 {
			t.Errorf("after %v: %v, block %v", steps, err, s.App(1).Block())
		}
	}
}

func TestSharedTableKeepsItsLayout(t *testing.T) {
	s := replacing(t)
	s.App(1).Shared = true
	if err := runStep(s, proto.ReplaceBlock, 0); err != proto.ErrInvalidState {
		t.Error(err)
	}
}

func TestCopyLosesItsMarkBeforeItGetsAnotherUse(t *testing.T) {
	s := replacing(t)
	rename := &RenameApp{proto.RenameAppRequest{OldAppName: proto.CopyName("t"), NewAppName: "u"}}
	if res, _ := s.Check(rename); res.Err != proto.ErrInvalidState {
		t.Errorf("renaming the copy: %+v", res)
	}
	seal(t, s)
	runStep(s, proto.ReplaceAbandon, 0)
	s.Apply(&Command{Body: &RecallApp{Request: proto.RecallAppRequest{AppID: 2}}}, new(Delta))
	if a := s.App(2); !a.Available() || !maps.Equal(a.Info.Envs, map[string]string{proto.EnvRedisLayout: proto.LayoutSlots}) {
		t.Errorf("the recalled copy: %+v", a.Info)
	}
}
