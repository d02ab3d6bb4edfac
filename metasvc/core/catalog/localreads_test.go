package catalog

import (
	"strings"
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestLocalReadsSettingIsValidatedAndGated(t *testing.T) {
	l := admittingLeader{applyingLeader{st: state.New()}}
	c := New(l, Options{MinReplicas: 1, MaxReplicas: 3})
	check := func(value, hint string) {
		t.Helper()
		_, created := c.CreateTable(control.Now{}, &proto.CreateAppRequest{
			AppName: "t", CheckEnvs: new(true), Options: proto.CreateAppOptions{
				PartitionCount: 4, ReplicaCount: 1, Envs: map[string]string{proto.EnvLocalReads: value},
			},
		})
		_, set := c.ChangeEnvs(control.Now{}, &proto.UpdateAppEnvRequest{
			AppName: "t", Op: proto.AppEnvOpSet, Keys: []string{proto.EnvLocalReads}, Values: []string{value},
		})
		for _, res := range []state.Result{created, set} {
			if (res.Err == proto.ErrOK) != (hint == "") || !strings.Contains(res.Hint, hint) {
				t.Errorf("%s at version %d: %+v, want %q", value, l.st.ClusterVersion(), res, hint)
			}
		}
	}

	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.LocalReads - 1)}, nil)
	check("TRUE", "replica.local_reads=TRUE needs cluster version 8")
	check("false", "")
	l.Propose(&state.RaiseVersion{To: clusterversion.StampOf(clusterversion.LocalReads)}, nil)
	check("true", "")
	check("yes", "should be a boolean")
}
