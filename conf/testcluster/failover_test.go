//go:build system

package testcluster_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// recorder collects the errors that the harness reports when a test ends.
type recorder struct {
	testing.TB
	errors []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

var oneGroup = onebox.Options{Metas: 1, Tables: []onebox.Table{{Name: "t", Partitions: 1, Replicas: 3}}}

func TestOnlyUnplannedFailoversFailTheTest(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	testenv.Integration(t)
	for _, c := range []struct {
		name    string
		member  int // 0 is the primary
		planned bool
	}{{"planned", 1, true}, {"unplanned secondary", 1, false}, {"unplanned primary", 0, false}} {
		var r recorder
		var victim string
		t.Run(c.name, func(t *testing.T) {
			r.TB = t
			cluster := testcluster.Start(&r, oneGroup)
			victim = cluster.Members("t")[0][c.member].Name
			if c.planned {
				cluster.Must(cluster.Kill(victim))
			} else {
				cluster.Must(cluster.Cluster.Kill(victim)) // bypasses the harness, as a crash does
			}
			testenv.Eventually(t, "the failover", func() bool { return len(cluster.Failovers()) > 0 })
			if got := cluster.Failovers(); len(got) != 1 || got[0].Failed != victim {
				t.Errorf("failovers %+v, want one of %s", got, victim)
			}
		})
		report := strings.Join(r.errors, "\n")
		if c.planned && report != "" || !c.planned && !(strings.HasPrefix(report, "1 unplanned") && strings.Contains(report, "removed "+victim)) {
			t.Errorf("%s loss of %s: the harness reported %q", c.name, victim, report)
		}
	}
}

// A drain replaces the primary and removes a member too, but at the request of the meta server.
func TestDrainIsNoFailover(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, oneGroup)
	primary := c.Members("t")[0][0]
	if config, err := os.ReadFile(primary.Config()); err != nil || !strings.Contains(string(config), `lease = "50s"`) {
		t.Errorf("want long leases by default: %v\n%s", err, config)
	}
	_, err := admin.New(c.Connect()).Drain(t.Context(), primary.Address)
	c.Must(err)
	testenv.Eventually(t, "the drained server to leave the group", func() bool {
		members := c.Members("t")[0]
		return len(members) == 2 && members[0] != primary && members[1] != primary
	})
	if got := c.Failovers(); len(got) > 0 {
		t.Errorf("failovers %+v, want none", got)
	}
}
