package assess

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

var start = time.Unix(1_000_000, 0)

func sound() *Cluster {
	return &Cluster{
		Metas:   []Meta{{Address: "m:1"}, {Address: "m:2"}},
		Servers: []Server{{Address: "a:1", Alive: true, Disks: []proto.DiskStatus{{Tag: "ssd"}}}, {Address: "b:1", Alive: true}},
		Tables:  []Table{{ID: 2, Name: "t", Partitions: 8, Duplications: []Duplication{{ID: 7, Remote: "far", Lag: maxLag}}}},
		Jobs:    []Job{{Job: proto.Job{ID: 3, Kind: "backup", Step: "upload", Status: "running"}}}, Policies: []Policy{{Name: "daily"}},
	}
}

func entries(h *proto.Health) string {
	var list []string
	for _, p := range h.Problems {
		list = append(list, strings.Join(strings.Fields(fmt.Sprintln(p.Name, p.Server, p.Table, p.Subject)), " "))
	}
	return strings.Join(list, "; ")
}

func TestConditions(t *testing.T) {
	stall := onServer("a:1", problem.DiskStalled.New("ssd", ""))
	for _, c := range []struct {
		name   string
		change func(*Cluster)
		grace  time.Duration
		want   string
		state  string
	}{
		{"sound", func(*Cluster) {}, 0, "", "healthy"},
		{"dead server", func(c *Cluster) { c.Servers[0].Alive = false }, 0, "server_dead a:1", "degraded"},
		{"removed server", func(c *Cluster) { c.Servers[0] = Server{Address: "a:1", Removed: true, Mode: "leaving"} }, 0, "", "healthy"},
		{"no server", func(c *Cluster) { c.Servers = nil }, 0, "no_replica_servers", "unavailable"},
		{"only a removed server", func(c *Cluster) { c.Servers = []Server{{Address: "a:1", Removed: true}} }, 0, "no_replica_servers", "unavailable"},
		{"drained server", func(c *Cluster) { c.Servers[0].Mode = "drained" }, 0, "server_out_of_service a:1 drained", "healthy"},
		{"hung server", func(c *Cluster) { c.Servers[0].Fault = "hangs" }, 0, "server_unresponsive a:1", "degraded"},
		{"stalled server is not dead", func(c *Cluster) { c.Servers[0].Alive, c.Reported = false, []proto.Problem{stall} }, 0,
			"disk_stalled a:1 ssd", "degraded"},
		{"full disk, reported twice", func(c *Cluster) {
			c.Servers[0].Disks[0].Status, c.Servers[0].Problems = DiskFull, []proto.Problem{problem.DiskFull.New("ssd", "")}
			c.Tables[0].Groups[Blocked].Count = 8
		}, 0, "disk_full a:1 ssd; partition_unwritable t full disk", "rejects writes"},
		{"failed disk", func(c *Cluster) { c.Servers[0].Disks[0].Status = DiskFailed }, 0, "disk_failed a:1 ssd", "degraded"},
		{"worst first", func(c *Cluster) {
			c.Tables[0].Groups[UnderReplicated].Count, c.Tables[0].Groups[NotAnswering].Count = 1, 1
		}, 0,
			"reads_failing t; partition_under_replicated t", "unavailable"},
		{"problems of partitions, one of a dropped table", func(c *Cluster) {
			c.Servers[1].Roles = map[string]Role{"2.1": {Role: problem.Primary}, "9.0": {Role: problem.Primary}}
			c.Servers[1].Problems = []proto.Problem{
				problem.WritesStalled.OfPartition(proto.GPID{App: 2, Part: 1}, ""), problem.Corruption.OfPartition(proto.GPID{App: 9}, ""),
			}
		}, 0, "writes_stalled b:1 t 2.1", "rejects writes"},
		{"problem of a later release", func(c *Cluster) { c.Servers[1].Problems = []proto.Problem{{Name: "novel", Severity: "warning"}} }, 0,
			"novel b:1", "degraded"},
		{"unreachable meta", func(c *Cluster) { c.Metas[1].Fault = "unreachable" }, 0, "meta_unavailable m:2", "degraded"},
		{"meta with a full disk", func(c *Cluster) {
			c.Metas[1].Fault, c.Metas[1].Problems = "catching up", []proto.Problem{problem.DiskFull.New("/m", "")}
		}, 0, "disk_full m:2 /m", "degraded"},
		{"two quarantined replicas", func(c *Cluster) {
			c.Identity = slices.Repeat([]proto.IdentityProblem{{Server: "a:1", Kind: proto.ProblemQuarantinedReplica}}, 2)
		}, 0, "replica_quarantined a:1; replica_quarantined a:1 #2", "degraded"},
		{"failing duplication", func(c *Cluster) { c.Tables[0].Duplications[0].Trouble = "refused" }, problem.DuplicationFailing.Grace,
			"duplication_failing t duplication 7 to far", "degraded"},
		{"lagging duplication", func(c *Cluster) { c.Tables[0].Duplications[0].Lag++ }, problem.DuplicationLagging.Grace,
			"duplication_lagging t duplication 7 to far", "degraded"},
		{"failed backup", func(c *Cluster) { c.Policies[0].Failure = "no space" }, 0, "backup_failing policy daily", "degraded"},
		{"blocked backup", func(c *Cluster) { c.Policies[0].Blocked = "no provider" }, policyGrace, "backup_failing policy daily", "degraded"},
		{"missing table", func(c *Cluster) { c.Policies[0].Missing = "u" }, 0, "backup_table_missing policy daily", "healthy"},
		{"waiting job", func(c *Cluster) { c.Jobs[0].Waiting = "no node" }, problem.JobStuck.Grace, "job_stuck job 3", "degraded"},
		{"job that paused itself", func(c *Cluster) { c.Jobs[0].Status = "paused" }, problem.JobStuck.Grace, "job_stuck job 3", "degraded"},
		{"job paused by an operator", func(c *Cluster) { c.Jobs[0].Status, c.Jobs[0].ByOperator = "paused", true }, 0, "", "healthy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var a Assessor
			cluster := sound()
			c.change(cluster)
			a.Assess(start, cluster)
			if c.grace > 0 {
				if got := entries(a.Assess(start.Add(c.grace-1), cluster)); got != "" {
					t.Errorf("within the grace period: %s", got)
				}
			}
			for _, after := range []time.Duration{c.grace, time.Hour} {
				h := a.Assess(start.Add(after), cluster)
				if got := entries(h); got != c.want || h.State != c.state {
					t.Errorf("after %v: got %q, %s; want %q, %s", after, got, h.State, c.want, c.state)
				}
				if len(h.Problems) > 0 && h.Problems[0].Since != start.Unix() {
					t.Errorf("after %v: since %d", after, h.Problems[0].Since)
				}
			}
			if got := entries(a.Assess(start.Add(2*time.Hour), sound())); got != "" {
				t.Errorf("after the repair: %s", got)
			}
		})
	}
}

func TestProgressIsNoProblem(t *testing.T) {
	var a Assessor
	c := sound()
	c.Jobs[0].Waiting, c.Tables[0].Duplications[0].Trouble = "a learner", "copying again"
	for i := range 10 {
		c.Jobs[0].Left--
		c.Tables[0].Duplications[0].Sent++
		if got := entries(a.Assess(start.Add(time.Duration(i)*time.Minute), c)); got != "" {
			t.Fatalf("minute %d: %s", i, got)
		}
	}
}

// A job gives no reason while it retries.
func TestRetryingJobIsStuck(t *testing.T) {
	var a Assessor
	var h *proto.Health
	c := sound()
	for i := range 14 {
		c.Jobs[0].Waiting = []string{"provider refuses", ""}[i%2]
		h = a.Assess(start.Add(time.Duration(i)*10*time.Second), c)
	}
	if len(h.Problems) != 1 || h.Problems[0].Detail != "backup, step upload: provider refuses" {
		t.Errorf("%+v", h.Problems)
	}
}

func TestRunningMetasAreNotToBeStarted(t *testing.T) {
	c := &Cluster{Leaderless: true, Metas: []Meta{{Address: "m:1"}, {Address: "m:2", Fault: "catching up", Problems: []proto.Problem{problem.DiskFull.New("", "")}}}}
	advice := func() string { return fmt.Sprint(new(Assessor).Assess(start, c).Problems) }
	if text := advice(); strings.Contains(text, "Start") || !strings.Contains(text, "no_meta_leader") {
		t.Error(text)
	}
	c.Metas[1] = Meta{Address: "m:2", Fault: "unreachable", Unreachable: true}
	if text := advice(); !strings.Contains(text, problem.NoMetaLeader.Remedy) {
		t.Error(text)
	}
}

func TestLongListIsCounted(t *testing.T) {
	c := &Cluster{}
	for i := range 1000 {
		c.Servers = append(c.Servers, Server{Address: fmt.Sprint("s:", i)})
	}
	h := new(Assessor).Assess(start, c)
	if len(h.Problems) != MaxPerName+1 || h.Problems[MaxPerName].Detail != "950 more" || h.Counts["server_dead"] != 1000 || h.DeadServers != 1000 {
		t.Errorf("%d entries, counts %v", len(h.Problems), h.Counts)
	}
}
