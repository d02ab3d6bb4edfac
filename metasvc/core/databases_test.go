package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

func TestUpgradeAdoptsOnlyAListOnWhichTheFilesAgree(t *testing.T) {
	c, now := withState(t, testOptions(), tableNamed("t")), Now{Mono: int64(time.Hour), Unix: 1000}
	stepAll(t, c, now, Leadership{Role: Leading})
	hello := func(n int, tables ...string) {
		stepAll(t, c, now, Hello{Link: uint64(n), Msg: &proto.NodeHello{
			Node: nodeID(n), Address: proto.NewHostPort(fmt.Sprint("n", n), 1), Incarnation: 1,
			MaxClusterVersion: clusterversion.Latest, Databases: tables,
		}})
	}
	expect := func(step string, problems int, tables ...string) {
		t.Helper()
		now.Mono += int64(housekeepingPeriod)
		for n := 1; n <= 2; n++ {
			stepAll(t, c, now, Beacon{Link: uint64(n), Msg: &proto.NodeBeacon{Node: nodeID(n), Incarnation: 1}})
		}
		stepAll(t, c, now, Tick{})
		if got, list := c.st.Databases().Tables, databaseProblems(c, now); !slices.Equal(got, tables) || len(list) != problems {
			t.Errorf("%s: databases %q, problems %v", step, got, list)
		}
	}
	hello(1, "a", "b")
	hello(2, "a", "b")
	expect("before the finalization", 0)
	out := stepAll(t, c, now, Request{Args: &SetDatabasesRequest{Tables: []string{"c"}}})
	if hint := out.Reply[0].Body.(*AdminResponse).Hint; !strings.Contains(hint, "finalize_upgrade") {
		t.Errorf("setting the list before the finalization: %q", hint)
	}
	hello(2, "b", "a")
	expect("a conflict before the finalization", 1)
	c.st.Apply(&state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(clusterversion.Latest)}}, new(state.Delta))
	expect("a conflict after the finalization", 1)
	c.byID[nodeID(2)].fileDatabases = []string{"a"}
	expect("no conflict after the finalization", 0, "a", "b")
}
