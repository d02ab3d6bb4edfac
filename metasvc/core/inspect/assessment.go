package inspect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/health/problem/assess"
	"pegasus/netcore/proto"
)

const (
	// connectTime is how long a server may take to find a new leader.
	connectTime = 5 * time.Second
	// statusTime is how long a server may send no status. It sends one every few seconds.
	statusTime = 30 * time.Second
)

// Assessment gathers the leader's facts for the problem list, one piece per call of Assess.
type Assessment struct {
	assess.Cluster
	// Reports returns the problems in the last status of a server.
	Reports func(proto.NodeID) []proto.Problem
	// NotAnswering has the partitions that fail test reads, and the ballot at which they did.
	NotAnswering map[proto.GPID]proto.Ballot

	stage   int
	servers []proto.NodeID // still to be visited
	full    map[proto.NodeID]bool
	tour    PartitionIterator
}

// assessStages each take one step, or several while they return true.
var assessStages = []func(*Controller, control.Now, *Assessment) (more bool){
	func(c *Controller, _ control.Now, a *Assessment) bool {
		a.servers, a.full = c.Listed(), map[proto.NodeID]bool{}
		return false
	},
	(*Controller).assessServers,
	(*Controller).assessTables,
	(*Controller).assessJobs,
	func(c *Controller, _ control.Now, a *Assessment) bool {
		a.Identity = c.Identities.Problems()
		return false
	},
	func(c *Controller, now control.Now, a *Assessment) bool {
		a.Reported = append(a.Reported, c.Problems(now)...)
		return false
	},
}

// Assess gathers the next piece of an assessment, and reports whether more follow.
func (c *Controller) Assess(now control.Now, a *Assessment) (more bool) {
	if !assessStages[a.stage](c, now, a) {
		a.stage++
	}
	return a.stage < len(assessStages)
}

func (c *Controller) assessServers(now control.Now, a *Assessment) (more bool) {
	piece := a.servers[:min(len(a.servers), control.PieceSize)]
	a.servers = a.servers[len(piece):]
	c.Visit(len(piece))
	for _, id := range piece {
		m, n := c.Member(id), c.State().Node(id)
		if m == nil || n == nil {
			continue
		}
		s := assess.Server{Address: n.Address.String(), Alive: m.Alive(), Removed: c.Removed(id), Silent: time.Duration(now.Mono - m.Heard())}
		if n.Mode != state.NodeInService {
			s.Mode = n.Mode.String()
		}
		if m.Alive() {
			s.Fault, s.Disks, s.Problems = fault(now, m), m.Disks(), a.Reports(id)
			s.Outdated, s.Roles = m.StatusAt() < m.Welcomed(), c.roles(id, s.Problems)
			s.Settings = m.Settings()
			a.full[id] = s.BlocksWrites()
		}
		a.Servers = append(a.Servers, s)
	}
	return len(a.servers) > 0
}

// roles returns the current role of a server in each partition that its problems name.
func (c *Controller) roles(id proto.NodeID, problems []proto.Problem) map[string]assess.Role {
	if len(problems) == 0 {
		return nil
	}
	c.Visit(len(problems))
	roles := map[string]assess.Role{}
	for i := range problems {
		g, ok := problem.PartitionOf(&problems[i])
		if !ok {
			continue
		}
		if p := c.State().Partition(g); p != nil && p.IsMember(id) {
			role := assess.Role{Role: problem.Member, Ballot: p.Ballot}
			if p.Primary == id {
				role.Role = problem.Primary
			}
			roles[problems[i].Subject] = role
		}
	}
	return roles
}

// fault says why a server that still counts as alive is unresponsive, or returns "".
func fault(now control.Now, m control.Member) string {
	switch {
	case m.Link() == 0 && (m.Welcomed() != 0 || time.Duration(now.Mono-m.Heard()) > connectTime):
		return "not connected to the meta leader"
	case m.Link() != 0 && time.Duration(now.Mono-max(m.StatusAt(), m.Welcomed())) > statusTime:
		return "sends heartbeats but no status reports: an event loop hangs"
	}
	return ""
}

func (c *Controller) assessTables(now control.Now, a *Assessment) (more bool) {
	return c.VisitPartitions(&a.tour, func(app *state.App, from, to int) bool {
		if !app.Available() {
			return true
		}
		if n := len(a.Tables); n == 0 || a.Tables[n-1].ID != app.Info.AppID {
			a.Tables = append(a.Tables, assess.Table{ID: app.Info.AppID, Name: app.Info.AppName})
		}
		t := &a.Tables[len(a.Tables)-1]
		t.Partitions += to - from
		for i := int32(from); i < int32(to); i++ {
			if !app.Partitions[i].Unborn() {
				c.assessPartition(now, a, t, app, i)
				c.assessDuplications(t, app, i)
			}
		}
		return true
	})
}

func (c *Controller) assessPartition(now control.Now, a *Assessment, t *assess.Table, app *state.App, i int32) {
	g, p := proto.GPID{App: app.Info.AppID, Part: i}, &app.Partitions[i]
	count := func(condition assess.Condition, why func() string) {
		group := &t.Groups[condition]
		if group.Count++; group.Count == 1 {
			group.Example = strings.TrimSuffix(fmt.Sprintf("partition %d: %s", i, why()), ": ")
		}
	}
	doing := func() string { return c.Doing(now, app, i) }
	switch h := c.Health(app, i); {
	case h == Dead && c.DeadReason(g, p) != "":
		count(assess.Dead, func() string { return c.DeadReason(g, p) })
		return
	case h == Dead && p.Fresh():
		count(assess.Starting, doing)
		return
	case h >= Unreadable:
		count(assess.Unreadable, doing)
		return
	case h == Unwritable:
		count(assess.Unwritable, doing)
	default:
		if h == WritableIll {
			count(assess.UnderReplicated, doing)
		}
		if full := a.fullMember(p); !full.IsZero() {
			count(assess.Blocked, func() string { return "a disk of " + c.ServerName(full) + " is full" })
		}
	}
	if ballot, failed := a.NotAnswering[g]; failed && ballot == p.Ballot && !deniesReads(app) {
		count(assess.NotAnswering, func() string { return "no answer from " + c.ServerName(p.Primary) })
		if t.Silent == nil {
			t.Silent = map[string]bool{}
		}
		t.Silent[c.ServerName(p.Primary)] = true
	}
}

// fullMember returns a member with a full disk, if any. A write needs every member.
func (a *Assessment) fullMember(p *state.Partition) proto.NodeID {
	if a.full[p.Primary] {
		return p.Primary
	}
	for _, id := range p.Secondaries {
		if a.full[id] {
			return id
		}
	}
	return proto.NodeID{}
}

// deniesReads reports whether an operator has made a table refuse reads.
func deniesReads(app *state.App) bool {
	deny := app.Info.Envs["replica.deny_client_request"]
	return deny != "" && !strings.HasSuffix(deny, "write") || app.Block().Reads
}

func (c *Controller) assessDuplications(t *assess.Table, app *state.App, part int32) {
	for i := range app.Duplications {
		d := &app.Duplications[i]
		s := c.Duplications.PartitionState(app, d, part).More
		if s == nil || d.Status == proto.DupPause {
			continue
		}
		at := slices.IndexFunc(t.Duplications, func(x assess.Duplication) bool { return x.ID == d.ID })
		if at < 0 {
			at, t.Duplications = len(t.Duplications), append(t.Duplications, assess.Duplication{ID: d.ID, Remote: d.Remote})
		}
		sum := &t.Duplications[at]
		if s.Confirmed >= 0 {
			sum.Lag = max(sum.Lag, time.Duration(s.Lag)*time.Millisecond)
		}
		if s.Trouble == "" {
			continue
		}
		sum.Sent += s.Sent + s.Copied
		if sum.Trouble == "" {
			sum.Trouble = fmt.Sprintf("partition %d: %s", part, s.Trouble)
		}
	}
}

// assessJobs gathers the active jobs and the backup policies.
func (c *Controller) assessJobs(_ control.Now, a *Assessment) (more bool) {
	c.Visit(len(c.State().Jobs()) + len(c.State().Backups()))
	for _, j := range c.State().Jobs() {
		if !j.Active() {
			continue
		}
		job := assess.Job{Job: c.ViewJob(j), ByOperator: j.Status == state.JobPaused && byOperator(j.Reason)}
		job.Left = c.JobLeft(j.ID)
		a.Jobs = append(a.Jobs, job)
	}
	latest := map[string]*state.Backup{}
	for _, b := range c.State().Backups() {
		if b.Status == state.BackupComplete || b.Status == state.BackupFailed && !byOperator(b.Reason) {
			latest[b.Policy] = b
		}
	}
	for _, p := range c.State().Policies() {
		if p.Disabled {
			continue
		}
		c.Visit(len(p.Tables))
		policy := assess.Policy{Name: p.Name, Blocked: c.Backups.PolicyBlocked(p.Name)}
		if b := latest[p.Name]; b != nil && b.Status == state.BackupFailed {
			policy.Failure = b.Reason
		}
		if missing := c.State().Missing(p); len(missing) > 0 {
			policy.Missing = state.DescribeMissing(missing)
		}
		a.Policies = append(a.Policies, policy)
	}
	return false
}

// byOperator reports whether the reason of a job's status is that of an operator's request.
func byOperator(reason string) bool { return strings.HasSuffix(reason, "by an operator") }
