package catalog

import (
	"iter"
	"strings"
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// admittingLeader has room for any table.
type admittingLeader struct{ applyingLeader }

func (admittingLeader) Level() proto.MetaFunctionLevel     { return proto.LevelSteady }
func (admittingLeader) Census() (alive, all int)           { return 1, 1 }
func (admittingLeader) CheckArchiveProvider(string) string { return "" }
func (admittingLeader) Takes(proto.NodeID) bool            { return true }
func (admittingLeader) Members() iter.Seq[control.Member]  { return func(func(control.Member) bool) {} }

func TestSpreadTableNeedsItsClusterVersion(t *testing.T) {
	l := admittingLeader{applyingLeader{st: state.New()}}
	c := New(l, Options{MinReplicas: 1, MaxReplicas: 3})
	// Without CheckEnvs, as from a client of Apache Pegasus.
	create := func(layout string) (state.Body, state.Result) {
		return c.CreateTable(control.Now{}, &proto.CreateAppRequest{AppName: "t", Options: proto.CreateAppOptions{
			PartitionCount: 4, ReplicaCount: 1, Envs: map[string]string{proto.EnvRedisLayout: layout},
		}})
	}
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.SpreadLayout - 1)}, nil)
	if cmd, res := create(proto.LayoutSpread); cmd != nil || !strings.Contains(res.Hint, "redis.layout=spread needs cluster version 7") {
		t.Errorf("before the gate: %v, %+v", cmd, res)
	}
	if cmd, res := create(proto.LayoutSlots); cmd == nil {
		t.Errorf("another layout before the gate: %+v", res)
	}
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.SpreadLayout)}, nil)
	if cmd, res := create(proto.LayoutSpread); cmd == nil {
		t.Errorf("after the gate: %+v", res)
	}
}
