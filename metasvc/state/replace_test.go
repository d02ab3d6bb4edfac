package state

import (
	"maps"
	"slices"
	"testing"

	"pegasus/netcore/clusterversion"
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
	runStep(s, proto.ReplaceAbandon, 0)
	if !s.App(2).Available() || s.App(1).Available() {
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

func TestDerivedTablesHaveTheGrantsOfTheOriginal(t *testing.T) {
	recall := func(id int32, name string) Body {
		return &RecallApp{Request: proto.RecallAppRequest{AppID: id, NewAppName: name}}
	}
	want := func(s *State, when string, id int32, name string, commands ...Body) {
		t.Helper()
		for _, c := range commands {
			res := s.ApplyAt(1, &Command{Body: c}, new(Delta))
			if res.Err != proto.ErrOK {
				t.Fatalf("%s: %+v", when, res)
			}
		}
		got := s.AccessToID(id)
		if got.GrantName() != name {
			t.Errorf("%s: %s has the grants of %s, want %s", when, got.Name, got.GrantName(), name)
		}
	}
	finalized := func() *State {
		s := replacing(t)
		want(s, "the original", 1, "t", &RaiseVersion{To: clusterversion.StampOf(clusterversion.RecalledOriginals)})
		return s
	}
	exchanged := func() *State {
		s := finalized()
		want(s, "during the merge", 2, "t")
		want(s, "dropped", 1, "t", replaceStep(proto.ReplaceExchange, seal(t, s)))
		return s
	}
	s := exchanged()
	want(s, "recalled", 1, "t", recall(1, ""))
	clearAll := &UpdateAppEnv{Request: proto.UpdateAppEnvRequest{AppName: "t_merged", Op: proto.AppEnvOpClear, ClearPrefix: new(string)}}
	want(s, "without its settings", 1, "t", clearAll)
	want(s, "dropped and recalled again", 1, "t", dropTable("t_merged"), recall(1, "t_merged"))

	second := createTable("t_merged_merging")
	second.Request.Options.Envs = map[string]string{proto.EnvCopyOf: "1"}
	want(s, "copy of the recalled table", 3, "t", second)
	for _, step := range []proto.ReplaceStep{proto.ReplaceBlock, proto.ReplaceSeal, proto.ReplaceExchange} {
		c := replaceStep(step, s.App(1).Block().Lease)
		c.Copy = 3
		want(s, "second merge", 3, "t", c)
	}
	want(s, "replaced twice", 1, "t")
	want(s, "renamed", 3, "u", renameTable("t_merged", "u"))

	want(exchanged(), "recalled under another name", 1, "u_merged", recall(1, "u_merged"))
	want(finalized(), "abandoned and recalled", 2, "t", replaceStep(proto.ReplaceAbandon, 0), recall(2, ""))
	want(replacing(t), "recalled beside servers that store no mark", 2, "t_merging", replaceStep(proto.ReplaceAbandon, 0), recall(2, ""))
	want(finalized(), "ordinary table", 3, "t_merged", createTable("t_merged"))
	want(finalized(), "dropped ordinary table", 3, "t_merged", createTable("t_merged"), dropTable("t_merged"))
}
