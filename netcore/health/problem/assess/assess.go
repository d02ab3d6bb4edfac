// Package assess computes the cluster's problem list from facts that the caller has gathered. It is
// the only place that decides whether a cluster is healthy. It reads no clock and does no I/O.
//
// The meta leader runs it for `health`, the console and the metrics. The shell runs it only for
// meta servers that are too old to do so.
package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

const (
	// MaxPerName bounds the listed problems of one name. One more entry counts the rest.
	MaxPerName = 50
	// maxLag is how far a duplication may be behind.
	maxLag = time.Minute
	// policyGrace is how long a backup that is due may wait, for example for another job.
	policyGrace = 2 * time.Minute
	// reasonMemory bridges the retries of a job, during which it gives no reason for waiting.
	reasonMemory = 30 * time.Second
)

// Assessor remembers since when each condition has been observed. The zero value is ready for use.
type Assessor struct {
	observed map[problem.Key]observation
	reasons  map[int64]reason // by job
}

type observation struct {
	since    time.Time
	progress string
}

type reason struct {
	text string
	at   time.Time
}

// round is one assessment.
type round struct {
	now        time.Time
	last, next Assessor
	list       []proto.Problem
}

// Assess returns the health of a cluster. Conditions with a grace period are listed only when
// successive calls have observed them for that long.
func (a *Assessor) Assess(now time.Time, c *Cluster) *proto.Health {
	r := round{now: now, last: *a, next: Assessor{map[problem.Key]observation{}, map[int64]reason{}}}
	h := &proto.Health{Servers: len(c.Servers), Tables: []proto.TableHealth{}}
	tables := make(map[int32]string, len(c.Tables))
	overloaded := map[string]bool{}
	for i := range c.Servers {
		if s := &c.Servers[i]; s.overloaded() {
			overloaded[s.Address] = true
		}
	}
	for i := range c.Tables {
		tables[c.Tables[i].ID] = c.Tables[i].Name
		r.table(&c.Tables[i], overloaded)
	}
	r.metas(c)
	r.reported("", c.Reported, tables)
	for i := range c.Servers {
		r.reported(c.Servers[i].Address, c.Servers[i].credible(), tables)
	}
	explained := map[string]bool{}
	for i := range r.list {
		if p := &r.list[i]; p.Name == problem.DiskStalled.Name || p.Name == problem.MetaLinkBroken.Name {
			explained[p.Server] = true
		}
	}
	for i := range c.Servers {
		s := &c.Servers[i]
		r.server(s, explained[s.Address])
		if !s.Alive {
			h.DeadServers++
		}
	}
	if !c.Leaderless && !slices.ContainsFunc(c.Servers, func(s Server) bool { return !s.Removed }) {
		r.add(problem.NoReplicaServers.New("", "the cluster has no replica server"))
	}
	r.identity(c.Identity)
	r.settings(c)
	for i := range c.Jobs {
		r.job(&c.Jobs[i])
	}
	for i := range c.Policies {
		r.policy(&c.Policies[i])
	}
	*a = r.next

	slices.SortStableFunc(r.list, compare)
	setStates(h, c, r.list)
	h.Problems, h.Counts = bounded(r.list)
	return h
}

// observe lists a problem once it has lasted for the grace period without a change of progress. The
// first of several problems with the same key wins.
func (r *round) observe(p proto.Problem, grace time.Duration, progress string) {
	key := problem.KeyOf(&p)
	if _, listed := r.next.observed[key]; listed {
		return
	}
	o, ok := r.last.observed[key]
	if !ok || o.progress != progress || o.since.After(r.now) { // the cluster time can go back
		o = observation{r.now, progress}
		if p.Since != 0 {
			o.since = time.Unix(p.Since, 0)
		}
	}
	r.next.observed[key] = o
	if grace == 0 || r.now.Sub(o.since) >= grace {
		p.Since = o.since.Unix()
		r.list = append(r.list, p)
	}
}

func (r *round) add(p proto.Problem) { r.observe(p, 0, "") }

func onServer(address string, p proto.Problem) proto.Problem {
	p.Server = address
	return p
}

func onTable(t *Table, p proto.Problem) proto.Problem {
	p.AppID, p.Table = t.ID, t.Name
	return p
}

// reported adds problems that a server has judged itself, except those of dropped tables.
func (r *round) reported(address string, list []proto.Problem, tables map[int32]string) {
	for _, p := range list {
		p.Server = cmp.Or(address, p.Server)
		if p.AppID != 0 {
			if p.Table = tables[p.AppID]; p.Table == "" {
				continue
			}
		}
		r.add(p)
	}
}

func (r *round) metas(c *Cluster) {
	running := 0
	for _, m := range c.Metas {
		r.reported(m.Address, m.Problems, nil)
		if !m.Unreachable {
			running++
		}
		// A stalled or full disk is the cause, and the advice to start the server would be wrong.
		if m.Fault != "" && !slices.ContainsFunc(m.Problems, isDiskProblem) {
			r.add(onServer(m.Address, problem.MetaUnavailable.New("", m.Fault)))
		}
	}
	if !c.Leaderless {
		return
	}
	p := problem.NoMetaLeader.New("", fmt.Sprintf("%d of %d meta servers are reachable", running, len(c.Metas)))
	if running == len(c.Metas) {
		p.Remedy = "All meta servers are running. Check their disks and the network between them."
	}
	r.add(p)
}

// settings compares each key among the servers that report it.
func (r *round) settings(c *Cluster) {
	byKey := map[string]problem.Values{}
	collect := func(address string, settings map[string]string) {
		for key, value := range settings {
			if byKey[key] == nil {
				byKey[key] = problem.Values{}
			}
			byKey[key].Add(value, address)
		}
	}
	for _, m := range c.Metas {
		collect(m.Address, m.Settings)
	}
	for i := range c.Servers {
		collect(c.Servers[i].Address, c.Servers[i].Settings)
	}
	for key, values := range byKey {
		if p, differ := values.Problem(key); differ {
			r.add(p)
		}
	}
}

func isDiskProblem(p proto.Problem) bool {
	return p.Name == problem.DiskStalled.Name || p.Name == problem.DiskFull.Name || p.Name == problem.DiskFailed.Name
}

func (r *round) server(s *Server, explained bool) {
	add := func(p proto.Problem) { r.add(onServer(s.Address, p)) }
	switch {
	case s.Removed:
	case explained: // it is running, and disk_stalled or meta_link_broken explains its silence
	case !s.Alive:
		p := problem.ServerDead.New(s.Mode, "no heartbeats")
		if s.Silent > 0 {
			p.Since = r.now.Add(-s.Silent).Unix()
		}
		add(p)
	case s.Fault != "":
		add(problem.ServerUnresponsive.New("", s.Fault))
	}
	if !s.Alive {
		return
	}
	if s.Mode != "" {
		add(problem.ServerOutOfService.New(s.Mode, "the server gets no new replicas"))
	}
	for _, d := range s.Disks {
		switch d.Status {
		case 0:
		case DiskFull:
			add(problem.DiskFull.New(d.Tag, strings.TrimSpace(d.Dir+" is full: the partitions on this server reject writes")))
		default:
			add(problem.DiskFailed.New(d.Tag, strings.TrimSpace(d.Dir+" has failed")))
		}
	}
}

var partitionKinds = [conditions]struct {
	kind    *problem.Kind
	subject string
}{
	Dead:            {problem.PartitionDead, ""},
	Starting:        {problem.PartitionStarting, ""},
	Unreadable:      {problem.PartitionUnreadable, ""},
	Unwritable:      {problem.PartitionUnwritable, ""},
	UnderReplicated: {problem.PartitionUnderReplicated, ""},
	Blocked:         {problem.PartitionUnwritable, "full disk"},
	NotAnswering:    {problem.ReadsFailing, ""},
}

// blameOverload corrects the advice for failing reads if all their primaries report overload. A
// restart would only move the load to fewer servers.
func blameOverload(p *proto.Problem, silent, overloaded map[string]bool) {
	for address := range silent {
		if !overloaded[address] {
			return
		}
	}
	if len(silent) > 0 {
		p.Detail += ", which is overloaded"
		p.Remedy = "The primary is running, but has too much work. Follow the remedy of its entry " +
			problem.Overloaded.Name + " or " + problem.MemoryExhausted.Name + "."
	}
}

func (r *round) table(t *Table, overloaded map[string]bool) {
	for c, g := range t.Groups {
		if g.Count == 0 {
			continue
		}
		detail := fmt.Sprintf("%d of %d partitions", g.Count, t.Partitions)
		if g.Example != "" {
			detail += "; " + g.Example
		}
		p := partitionKinds[c].kind.New(partitionKinds[c].subject, detail)
		if Condition(c) == NotAnswering {
			blameOverload(&p, t.Silent, overloaded)
		}
		r.add(onTable(t, p))
	}
	for _, d := range t.Duplications {
		subject := fmt.Sprintf("duplication %d to %s", d.ID, d.Remote)
		if d.Trouble != "" {
			k := problem.DuplicationFailing
			// A duplication that copies its table again gives the cause as trouble while it
			// advances.
			r.observe(onTable(t, k.New(subject, d.Trouble)), k.Grace, strconv.FormatInt(d.Sent, 10))
		}
		if d.Lag > maxLag {
			k := problem.DuplicationLagging
			r.observe(onTable(t, k.New(subject, fmt.Sprintf("%v behind", d.Lag.Truncate(time.Second)))), k.Grace, "")
		}
	}
}

// IdentityKinds maps the kinds of proto.IdentityProblem to the catalogue.
var IdentityKinds = map[string]*problem.Kind{
	proto.ProblemForeignServer:      problem.ForeignServer,
	proto.ProblemClonedServer:       problem.ClonedServer,
	proto.ProblemIncompatibleServer: problem.IncompatibleServer,
	proto.ProblemUnknownReplicas:    problem.UnknownReplicas,
	proto.ProblemQuarantinedReplica: problem.ReplicaQuarantined,
}

func (r *round) identity(list []proto.IdentityProblem) {
	seen := map[[2]string]int{}
	for _, id := range list {
		k := cmp.Or(IdentityKinds[id.Kind], &problem.Kind{Name: strings.ReplaceAll(id.Kind, " ", "_"), Severity: proto.SeverityWarning})
		// A server can have several problems of a kind, and only their details differ.
		subject, key := "", [2]string{id.Server, id.Kind}
		if seen[key]++; seen[key] > 1 {
			subject = fmt.Sprintf("#%d", seen[key])
		}
		r.add(onServer(id.Server, k.New(subject, id.Detail)))
	}
}

// job lists a job that gives a reason for not advancing. A job without one is doing long work.
func (r *round) job(j *Job) {
	if j.ByOperator {
		return
	}
	why := reason{j.Waiting, r.now}
	if j.Status == "paused" {
		why.text = "paused: " + j.Reason
	}
	if last := r.last.reasons[j.ID]; why.text == "" && r.now.Sub(last.at) < reasonMemory {
		why = last
	}
	if why.text == "" {
		return
	}
	r.next.reasons[j.ID] = why
	p := problem.JobStuck.New(fmt.Sprintf("job %d", j.ID), fmt.Sprintf("%s, step %s: %s", j.Kind, j.Step, why.text))
	p.Table = j.Table
	r.observe(p, problem.JobStuck.Grace, fmt.Sprint(j.Step, j.Node, j.Done, j.Left))
}

func (r *round) policy(p *Policy) {
	subject := "policy " + p.Name
	switch {
	case p.Failure != "":
		r.add(problem.BackupFailing.New(subject, "the latest backup failed: "+p.Failure))
	case p.Blocked != "":
		r.observe(problem.BackupFailing.New(subject, "a backup is due and cannot begin: "+p.Blocked), policyGrace, "")
	}
	if p.Missing != "" {
		r.add(problem.BackupTableMissing.New(subject, p.Missing))
	}
}

func rank(s proto.Severity) int {
	switch s {
	case proto.SeverityCritical:
		return 0
	case proto.SeverityInfo:
		return 2
	}
	return 1
}

func compare(a, b proto.Problem) int {
	return cmp.Or(cmp.Compare(rank(a.Severity), rank(b.Severity)), cmp.Compare(a.Name, b.Name),
		cmp.Compare(a.Table, b.Table), cmp.Compare(a.Server, b.Server), cmp.Compare(a.Subject, b.Subject))
}

var states = []string{proto.StateHealthy, proto.StateDegraded, proto.StateRejectsWrites, proto.StateUnavailable}

// stateOf returns the state that a problem implies for its table and the cluster.
func stateOf(p *proto.Problem) string {
	switch k := problem.Named(p.Name); {
	case p.Severity == proto.SeverityInfo:
		return proto.StateHealthy
	case k == problem.PartitionDead, k == problem.PartitionStarting, k == problem.PartitionUnreadable, k == problem.ReadsFailing,
		k == problem.NoReplicaServers:
		return proto.StateUnavailable
	case k == problem.WritesStalled, k == problem.PartitionUnwritable && p.Subject == partitionKinds[Blocked].subject:
		return proto.StateRejectsWrites
	}
	return proto.StateDegraded
}

func setStates(h *proto.Health, c *Cluster, list []proto.Problem) {
	worst, byTable := 0, map[string]int{}
	for i := range list {
		state := slices.Index(states, stateOf(&list[i]))
		worst, byTable[list[i].Table] = max(worst, state), max(byTable[list[i].Table], state)
	}
	h.State = states[worst]
	for i := range c.Tables {
		t := &c.Tables[i]
		noPrimary := t.Groups[Dead].Count + t.Groups[Starting].Count + t.Groups[Unreadable].Count
		tooFew := noPrimary + t.Groups[Unwritable].Count
		h.Tables = append(h.Tables, proto.TableHealth{
			Name: t.Name, State: states[byTable[t.Name]], Partitions: t.Partitions,
			FullyHealthy: t.Partitions - tooFew - t.Groups[UnderReplicated].Count,
			Unwritable:   tooFew + t.Groups[Blocked].Count, Unreadable: noPrimary + t.Groups[NotAnswering].Count,
		})
	}
	slices.SortFunc(h.Tables, func(a, b proto.TableHealth) int { return cmp.Compare(a.Name, b.Name) })
}

func bounded(list []proto.Problem) ([]proto.Problem, map[string]int) {
	counts := map[string]int{}
	for i := range list {
		counts[list[i].Name]++
	}
	return append([]proto.Problem{}, problem.Truncate(list, MaxPerName)...), counts
}
