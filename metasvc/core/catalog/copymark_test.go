package catalog

import (
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestCopyIsCreatedOnlyByAReplacement(t *testing.T) {
	l := applyingLeader{st: state.New()}
	c, now := New(l, Options{}), control.Now{Mono: 1}
	l.Propose(&state.CreateApp{Request: proto.CreateAppRequest{AppName: "t", Options: proto.CreateAppOptions{PartitionCount: 1}}}, nil)
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.TableReplacement)}, nil)
	plain, batched := map[string]string{proto.EnvCopyOf: "1"}, map[string]string{proto.EnvCopyOf: "1", proto.EnvBatched: "true"}
	step := func(step proto.ReplaceStep) { c.ReplaceTable(now, &proto.ReplaceRequest{Step: step, Table: 1}) }
	check := func(when string, envs map[string]string, want bool) {
		t.Helper()
		if hint := c.copyHint(now, "t_merging", envs); (hint == "") != want {
			t.Errorf("%s, %v: got %q", when, envs, hint)
		}
	}
	check("an ordinary table", nil, true)
	check("by hand", plain, false)
	step(proto.ReplacePrepare)
	check("prepared", plain, true)
	check("at cluster version 6", batched, false)
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.BatchedCopies)}, nil)
	check("prepared", batched, true)
	check("prepared", map[string]string{proto.EnvBatched: "true"}, false)
	step(proto.ReplaceRenew)
	check("after the next step", plain, false)
	step(proto.ReplacePrepare)
	now.Mono += prepareTerm
	check("too late", plain, false)
}
