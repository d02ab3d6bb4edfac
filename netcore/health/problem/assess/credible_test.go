package assess

import (
	"strings"
	"testing"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

func TestOnlyCurrentReportsDescribePartitions(t *testing.T) {
	g := proto.GPID{App: 2, Part: 1}
	at := func(ballot proto.Ballot, k *problem.Kind) proto.Problem {
		p := k.OfPartition(g, "")
		p.Ballot = ballot
		return p
	}
	novel := &problem.Kind{Name: "novel", Severity: proto.SeverityWarning}
	for _, c := range []struct {
		name   string
		report proto.Problem
		role   problem.Role
		change func(*Server)
		want   string
	}{
		{"primary", at(5, problem.WritesStalled), problem.Primary, nil, "writes_stalled b:1 t 2.1"},
		{"primary of a release without ballots", at(0, problem.WritesStalled), problem.Primary, nil, "writes_stalled b:1 t 2.1"},
		{"earlier ballot", at(4, problem.WritesStalled), problem.Primary, nil, ""},
		{"now a secondary", at(0, problem.WritesStalled), problem.Member, nil, ""},
		{"removed primary", at(0, problem.WritesStalled), problem.AnyServer, nil, ""},
		{"hung primary", at(5, problem.WritesStalled), problem.Primary, func(s *Server) { s.Fault = "hangs" }, "server_unresponsive b:1"},
		{"dead primary", at(5, problem.WritesStalled), problem.Primary, func(s *Server) { s.Alive = false }, "server_dead b:1"},
		{"restarted primary", at(5, problem.WritesStalled), problem.Primary, func(s *Server) { s.Outdated = true }, ""},
		{"mismatch from a former primary", at(0, problem.ReplicaMismatch), problem.Member, nil, ""},
		{"archive of a former primary", at(0, problem.ArchiveFailing), problem.Member, nil, ""},
		{"timestamps of a former primary", at(0, problem.FutureTimestamps), problem.Member, nil, ""},
		{"kind of a later release from a former primary", at(4, novel), problem.Member, nil, ""},
		{"corrupt secondary", at(0, problem.Corruption), problem.Member, nil, "corruption b:1 t 2.1"},
		{"corrupt replica outside the group", at(0, problem.Corruption), problem.AnyServer, nil, ""},
		{"past event", at(0, problem.CorruptionRepaired), problem.AnyServer, nil, "corruption_repaired b:1 t 2.1"},
		{"cause of the silence", problem.CertificateExpired.New("", ""), problem.AnyServer, func(s *Server) { s.Fault = "not connected" },
			"certificate_expired b:1; server_unresponsive b:1"},
	} {
		cluster := sound()
		s := &cluster.Servers[1]
		s.Problems, s.Roles = []proto.Problem{c.report}, map[string]Role{g.String(): {c.role, 5}}
		if c.change != nil {
			c.change(s)
		}
		if got := entries(new(Assessor).Assess(start, cluster)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOmittedEntriesOfDeposedPrimaryAreNotCounted(t *testing.T) {
	c := sound()
	s := &c.Servers[1]
	for part := range int32(problem.MaxPerKind + 4) {
		s.Problems = append(s.Problems, problem.WritesStalled.OfPartition(proto.GPID{App: 2, Part: part}, ""))
	}
	s.Problems = problem.Truncate(s.Problems, problem.MaxPerKind)
	if h := new(Assessor).Assess(start, c); h.State != proto.StateHealthy {
		t.Errorf("after the failover: %s: %s", h.State, entries(h))
	}
	s.Roles = map[string]Role{"2.3": {Role: problem.Primary}}
	if got := entries(new(Assessor).Assess(start, c)); got != "writes_stalled b:1 ...; writes_stalled b:1 t 2.3" {
		t.Errorf("with one partition left: %s", got)
	}
}

func TestOnlyCurrentReportOfFullDiskBlocksWrites(t *testing.T) {
	full := []proto.DiskStatus{{}, {Status: DiskFull}}
	for _, c := range []struct {
		server Server
		want   bool
	}{
		{Server{Alive: true, Disks: full}, true},
		{Server{Alive: true, Disks: full[:1]}, false},
		{Server{Disks: full}, false},
		{Server{Alive: true, Disks: full, Fault: "hangs"}, false},
		{Server{Alive: true, Disks: full, Outdated: true}, false},
	} {
		if got := c.server.BlocksWrites(); got != c.want {
			t.Errorf("%+v: got %t", c.server, got)
		}
	}
}

func TestFailingReadsOfOverloadedServerAreNotBlamedOnDisks(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Cluster)
		disks  bool
	}{
		{"overloaded primary", func(*Cluster) {}, false},
		{"one of the primaries is not overloaded", func(c *Cluster) { c.Tables[0].Silent["b:1"] = true }, true},
		{"the primary has hung since its report", func(c *Cluster) { c.Servers[0].Fault = "hangs" }, true},
	} {
		cluster := sound()
		cluster.Servers[0].Problems = []proto.Problem{problem.Overloaded.New("", "")}
		cluster.Tables[0].Groups[NotAnswering].Count, cluster.Tables[0].Silent = 2, map[string]bool{"a:1": true}
		c.change(cluster)
		p := new(Assessor).Assess(start, cluster).Problems[0]
		if p.Name != problem.ReadsFailing.Name || strings.Contains(p.Remedy, "disks") != c.disks || strings.Contains(p.Detail, "overloaded") == c.disks {
			t.Errorf("%s: %+v", c.name, p)
		}
	}
}

func TestQueuesBehindAStallAreNoOverload(t *testing.T) {
	server := &sound().Servers[0]
	server.Problems = []proto.Problem{problem.Overloaded.New("", "")}
	if !server.overloaded() {
		t.Fatal("the entry is ignored")
	}
	server.Problems = append(server.Problems, problem.DiskStalled.New("", ""))
	if server.overloaded() {
		t.Error("a stalled disk counts as overload")
	}
}
