package core

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func TestStallReports(t *testing.T) {
	r := newLeaderRig(t, "a", nil)
	r.hello(1, 1, proto.ClusterUUID{})
	m := r.byID[nodeID(1)]
	report := func(incarnation int64, withdrawn bool, disks ...proto.StalledDisk) {
		r.run(DiskStalled{Msg: &proto.DiskStall{Node: m.id, Incarnation: incarnation, Disks: disks, Withdrawn: withdrawn}})
	}
	check := func(when string, wantListed, wantTakes bool) {
		t.Helper()
		listed := slices.ContainsFunc(r.Problems(r.now), func(p proto.Problem) bool {
			return p.Name == problem.DiskStalled.Name && p.Server == "host1:1" && p.Subject == "ssd"
		})
		if listed != wantListed || r.takes(m) != wantTakes {
			t.Errorf("%s: listed %t, takes replicas %t", when, listed, r.takes(m))
		}
	}
	disk := proto.StalledDisk{Tag: "ssd", Dir: "/data"}

	report(2, true, disk)
	check("after a report of another process", false, true)
	report(1, false, disk)
	check("stalled", true, true)
	report(1, true, disk)
	check("withdrawn", true, false)
	report(1, false)
	check("after the end of the stall", false, true)

	report(1, true, disk)
	r.pass(int(stallExpiry / time.Second))
	r.run(Status{Link: 1, Msg: &proto.NodeStatusReport{Node: m.id}})
	check("after the report has expired", false, true)

	r.now.Mono += int64(time.Minute)
	r.run(Tick{})
	if !r.longDead(r.now, m) {
		t.Fatal("a silent server is not dead")
	}
	report(1, true, disk)
	if r.longDead(r.now, m) {
		t.Error("the leader would remove a server whose event loops wait for the disk")
	}
}
