package backup

import (
	"strings"
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// admittingLeader has room for any table.
type admittingLeader struct {
	control.Leader
	st *state.State
}

func (l admittingLeader) State() *state.State          { return l.st }
func (admittingLeader) Level() proto.MetaFunctionLevel { return proto.LevelSteady }
func (admittingLeader) LacksFiles(int) string          { return "" }

func TestRestoreOfSpreadTableNeedsItsClusterVersion(t *testing.T) {
	l := admittingLeader{st: state.New()}
	restoreAt := func(v proto.ClusterVersion) (state.Body, state.Result) {
		l.st.Apply(&state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(v)}}, new(state.Delta))
		var found control.TaskResult
		found.App = proto.AppInfo{AppName: "t", AppID: 1, PartitionCount: 4, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSpread}}
		return New(l, &Options{}, 1, 3, 0, nil).TableFound(control.Now{}, &FindTable{Request: proto.RestoreRequest{AppName: "t", AppID: 1}}, found)
	}
	if cmd, res := restoreAt(clusterversion.SpreadLayout - 1); cmd != nil || !strings.Contains(res.Hint, "redis.layout=spread needs cluster version 7") {
		t.Errorf("before the gate: %v, %+v", cmd, res)
	}
	cmd, res := restoreAt(clusterversion.SpreadLayout)
	if restore, ok := cmd.(*state.RestoreApp); !ok || restore.Create.Request.Options.Envs[proto.EnvRedisLayout] != proto.LayoutSpread {
		t.Errorf("after the gate: %+v, %+v", cmd, res)
	}
}

func TestRestoreCheckCountsTheOtherTablesOfThePlan(t *testing.T) {
	c := New(admittingLeader{st: state.New()}, &Options{}, 1, 3, 0, nil)
	found := control.TaskResult{Backup: 7, App: proto.AppInfo{AppName: "t", AppID: 1, PartitionCount: 4, MaxReplicaCount: 3}}
	check := func(others int) *proto.RestoreCheck {
		r := &proto.RestoreCheckRequest{Restore: proto.RestoreRequest{AppName: "t", AppID: 1}, Partitions: others}
		return c.RestoreChecked(control.Now{}, r, &FindTable{Request: r.Restore}, found)
	}
	if got := check(state.MaxPartitions - 4); *got != (proto.RestoreCheck{Backup: 7, Partitions: 4, Replicas: 12}) {
		t.Errorf("with room: %+v", got)
	}
	if got := check(state.MaxPartitions - 3); !strings.Contains(got.Problem, "too many partitions") {
		t.Errorf("without room: %+v", got)
	}
}
