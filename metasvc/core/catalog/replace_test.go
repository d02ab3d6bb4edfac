package catalog

import (
	"testing"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// applyingLeader commits every proposal at once.
type applyingLeader struct {
	Leader
	st *state.State
}

func (l applyingLeader) State() *state.State { return l.st }
func (l applyingLeader) Visit(int)           {}

func (l applyingLeader) Propose(cmd state.Body, _ *control.Effects) uint64 {
	l.st.Apply(&state.Command{Body: cmd}, new(state.Delta))
	return 1
}

func TestLeasesAndCopiesLastWhileTheyAreRenewed(t *testing.T) {
	l := applyingLeader{st: state.New()}
	create := func(name string, envs map[string]string) {
		l.Propose(&state.CreateApp{Request: proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{PartitionCount: 1, Envs: envs}}}, nil)
	}
	p, now := &New(l, Options{}).Replacements, control.Now{Mono: 1}
	step := func(step proto.ReplaceStep, want proto.ErrCode) {
		t.Helper()
		cmd, res := p.Step(now, &proto.ReplaceRequest{Step: step, Table: 1, Copy: 2, Lease: l.st.App(1).Block().Lease})
		if res.Err != want {
			t.Fatalf("%s: got %+v, want %v", step, res, want)
		}
		if cmd != nil {
			l.Propose(cmd, nil)
			p.Committed(now, cmd)
		}
	}
	pass := func(d time.Duration, blocked bool) {
		t.Helper()
		now.Mono += int64(d)
		p.EndLapsedLeases(now, nil)
		if (l.st.App(1).Block().Lease != 0) != blocked {
			t.Fatalf("the block is %v", l.st.App(1).Block())
		}
	}
	create("t", nil)
	step(proto.ReplacePrepare, proto.ErrNotImplemented)
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.TableReplacement)}, nil)
	create(proto.CopyName("t"), map[string]string{proto.EnvCopyOf: "1"})
	step(proto.ReplaceBlock, proto.ErrOK)
	for range 3 {
		pass(LeaseTerm-1, true)
		step(proto.ReplaceRenew, proto.ErrOK)
		step(proto.ReplacePrepare, proto.ErrTryAgain)
	}
	p = &New(l, Options{}).Replacements // another leader
	pass(LeaseTerm, true)
	pass(LeaseTerm, false)
	step(proto.ReplacePrepare, proto.ErrOK)
	step(proto.ReplaceRenew, proto.ErrAppNotExist)
	create(proto.CopyName("t"), nil) // a user's table
	pass(LeaseTerm, false)
	step(proto.ReplacePrepare, proto.ErrAppExist)
}

func TestOnlyACopyIsCreatedWithAReplacementSetting(t *testing.T) {
	l := applyingLeader{st: state.New()}
	l.Propose(&state.CreateApp{Request: proto.CreateAppRequest{AppName: "t", Options: proto.CreateAppOptions{PartitionCount: 1}}}, nil)
	accepts := func(name, key, value string) bool {
		return replacementHint(l.st, name, map[string]string{key: value, "default_ttl": "5"}) == ""
	}
	if accepts("t_merging", proto.EnvCopyOf, "1") {
		t.Error("a copy is accepted below cluster version 6")
	}
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.TableReplacement)}, nil)
	if !accepts("t_merging", proto.EnvCopyOf, "1") || !accepts("u", "label", "1") {
		t.Error("a valid table is refused")
	}
	for _, c := range [][3]string{
		{"u", proto.EnvCopyOf, "1"}, {"u_merging", proto.EnvCopyOf, "1"}, {"t_merging", proto.EnvCopyOf, "2"},
		{"t_merging", proto.EnvBlock, "1"}, {"u", proto.EnvReplacement + "other", ""},
	} {
		if accepts(c[0], c[1], c[2]) {
			t.Errorf("%q is accepted", c)
		}
	}
}
