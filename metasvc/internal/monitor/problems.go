package monitor

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/health/clockhealth"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/health/problem/assess"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
)

// assessPeriod is how often the problem list is computed when nobody asks for it, so that start
// times and grace periods do not depend on observers. The other meta servers are polled as often.
const assessPeriod = 5 * time.Second

// assessor keeps the cluster's problem list on the leader, and that of the meta group while there
// is no leader. Its methods, except own, wait for the loop, so the loop must not call them or take
// mu.
type assessor struct {
	watch *Watcher
	s     *server.Server
	ended sync.WaitGroup

	mu      sync.Mutex
	rules   assess.Assessor
	term    uint64                // that the following fields belong to
	members []journal.MemberState // of the last poll
	health  *proto.Health
	expires time.Time // of health
}

func (a *assessor) start(j *journal.Journal) {
	j.ShareProblems(a.Own)
	j.ShareSettings(a.s.Options.Agreed)
	a.ended.Go(func() {
		ticker := time.NewTicker(assessPeriod)
		defer ticker.Stop()
		for {
			select {
			case <-a.s.Running.Done():
				return
			case <-ticker.C:
			}
			if v, ok := a.View(); ok && v.Responsible() {
				a.Poll(v)
				a.recent()
			}
		}
	})
}

// metaView is the loop's state that an assessment starts from.
type metaView struct {
	journal    *journal.Journal
	term       uint64
	leading    bool
	leaderless bool
	ofLeader   []proto.Problem
}

func (v *metaView) Responsible() bool { return v.journal != nil && (v.leading || v.leaderless) }

func (a *assessor) View() (*metaView, bool) {
	s, v := a.s, new(metaView)
	return v, s.RunInTurn(func() {
		v.journal, v.term, v.leading = s.Journal, s.Term, s.Core.Role() == core.Leading
		v.leaderless = !s.Leader.Address.IsValid() || s.Leader.Role == core.Electing
		if !v.leading {
			return
		}
		v.ofLeader = clockhealth.Jumped(s.Clock.Report(0), s.Options.DeletionDelay)
		if s.Options.Exposed != "" {
			v.ofLeader = append(v.ofLeader, problem.ClusterExposed.New("", s.Options.Exposed))
		}
		if len(s.Ranger.Unsupported) > 0 {
			v.ofLeader = append(v.ofLeader, problem.RangerUnsupported.New("", strings.Join(s.Ranger.Unsupported, "; ")))
		}
		if s.Ranger.Problem != "" {
			v.ofLeader = append(v.ofLeader, problem.RangerFailing.New("", s.Ranger.Problem))
		}
	})
}

// enter locks the assessor and discards the observations of earlier terms.
func (a *assessor) enter(term uint64) {
	a.mu.Lock()
	if term > a.term {
		a.term, a.rules, a.members, a.health = term, assess.Assessor{}, nil, nil
	}
}

// Poll asks the other meta servers for their condition. It can take answerTimeout.
func (a *assessor) Poll(v *metaView) {
	members := v.journal.Survey(server.AnswerTimeout)
	a.enter(v.term)
	defer a.mu.Unlock()
	a.members = members
}

// recent returns the list, computing it again unless that was done a moment ago. It returns nil on
// a follower of a leader. The result is shared and must not be changed.
func (a *assessor) recent() *proto.Health { return a.List(false) }

func (a *assessor) List(fresh bool) *proto.Health {
	v, ok := a.View()
	if !ok || !v.Responsible() {
		return nil
	}
	a.enter(v.term)
	defer a.mu.Unlock()
	if !fresh && v.leading && a.health != nil && time.Now().Before(a.expires) {
		return a.health
	}
	s := a.s
	facts := inspect.Assessment{Reports: a.watch.problemsOf, NotAnswering: s.Prober.NotAnswering()}
	facts.Leaderless, facts.Metas, facts.Reported = !v.leading, a.metas(), v.ofLeader
	if !v.leading {
		a.health = nil
		return a.rules.Assess(s.Clock.Now(), &facts.Cluster)
	}
	by := &server.Survey{Server: s, Begun: true, Leads: true}
	for more := true; more; {
		if !by.Turn(func() { more = s.Core.Inspect().Assess(s.Now(), &facts) }) {
			return nil
		}
	}
	a.health = a.rules.Assess(s.Clock.Now(), &facts.Cluster)
	a.expires = time.Now().Add(max(answerAge, time.Duration(answerShare*by.Cost)))
	return a.health
}

// Own returns the problems of this server. It does not wait for the loop.
func (a *assessor) Own() []proto.Problem {
	return a.s.Problems.List(problem.Security(a.s.Options.TLS.Plain(), a.s.Options.Door.UnauthenticatedHosts(), a.s.Options.Audit.Err())...)
}

func (a *assessor) metas() []assess.Meta {
	s := a.s
	list := []assess.Meta{{Address: s.Options.Advertise, Problems: a.Own(), Settings: s.Options.Agreed}}
	for _, m := range a.members {
		if m.ID == s.Options.Advertise {
			continue
		}
		meta := assess.Meta{Address: m.ID, Unreachable: m.Condition == journal.Unreachable, Problems: m.Problems, Settings: m.Settings}
		if m.Condition != journal.Alive {
			meta.Fault = string(m.Condition)
		}
		list = append(list, meta)
	}
	return list
}

// problemsOf returns the problems in the last status of a replica server.
func (w *Watcher) problemsOf(id proto.NodeID) []proto.Problem {
	if status := w.status[id]; status != nil {
		return status.Problems
	}
	return nil
}

// problemFamilies exports a list. Every kind of the catalogue has a count, so that graphs show 0.
func problemFamilies(e *export.Families, h *proto.Health) {
	if h == nil {
		return
	}
	severities := map[string]proto.Severity{}
	for _, k := range problem.Catalogue() {
		severities[k.Name] = k.Severity
	}
	for i := range h.Problems {
		p := &h.Problems[i]
		severities[p.Name] = p.Severity
		e.Gauge("pegasus_problem_start_time_seconds", "Unix time at which an entry of the problem list was first observed.", float64(p.Since),
			"name", p.Name, "severity", string(p.Severity), "server", p.Server, "table", validLabel(p.Table), "subject", validLabel(p.Subject))
	}
	for _, name := range slices.Sorted(maps.Keys(severities)) {
		e.Gauge("pegasus_problems", "Entries of the problem list, by name.", float64(h.Counts[name]), "name", name, "severity", string(severities[name]))
	}
}

func validLabel(s string) string { return strings.ToValidUTF8(s, "?") }

// CriticalNames leaves out the details, which not every user of the console may see.
func CriticalNames(list []proto.Problem) string {
	var names []string
	for i := range list {
		if list[i].Severity == proto.SeverityCritical {
			names = append(names, list[i].Name)
		}
	}
	return strings.Join(slices.Compact(names), ", ")
}
