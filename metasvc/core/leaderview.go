package core

import (
	"iter"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// leaderView implements the interfaces through which the controllers see the leader.
type leaderView struct{ c *Core }

func (m *member) server() control.Server { return control.Server{ID: m.id, Link: m.link} }

func (l leaderView) State() *state.State               { return l.c.st }
func (l leaderView) Level() proto.MetaFunctionLevel    { return l.c.Level() }
func (l leaderView) Recovering() bool                  { return l.c.recovering() }
func (l leaderView) LeadingSince() int64               { return l.c.leadingSince }
func (l leaderView) ServerName(id proto.NodeID) string { return l.c.name(id) }
func (l leaderView) LacksFiles(replicas int) string    { return l.c.catalog.LacksFiles(replicas) }
func (l leaderView) LostRanges(g proto.GPID) string    { return l.c.checks.controller.Lost(g) }
func (l leaderView) Visit(n int)                       { l.c.visit(n) }
func (l leaderView) HasProvider(name string) bool      { return l.c.backups.HasProvider(name) }

func (l leaderView) Reachable(id proto.NodeID) (control.Server, bool) {
	if m := l.c.byID[id]; m != nil && m.usable() {
		return m.server(), true
	}
	return control.Server{}, false
}

func (l leaderView) Propose(cmd state.Body, out *Effects) uint64 {
	return l.c.propose(cmd, waiter{}, out)
}

func (l leaderView) Observe(note state.Note, out *Effects) {
	l.c.observed(Observed{Notes: []state.Note{note}}, out)
}

func (l leaderView) StartTask(task any, out *Effects) uint64 {
	return l.c.runAsync(task, waiter{}, out)
}

func (l leaderView) Tasks() iter.Seq2[uint64, any] {
	return func(yield func(uint64, any) bool) {
		for id, e := range l.c.errands {
			if !yield(id, e.do) {
				return
			}
		}
	}
}

func (l leaderView) StartSweep(now Now, s *control.Sweep, ended func(Now, bool, *Effects), out *Effects) {
	l.c.start(now, s, ended, out)
}

func (l leaderView) ServerWithoutLoads() string {
	l.c.visit(len(l.c.members))
	for _, m := range l.c.members {
		if m.usable() && !m.takesLoads {
			return l.c.name(m.id)
		}
	}
	return ""
}

func (l leaderView) ControlJob(now Now, id int64, action string) (state.Body, state.Result) {
	return l.c.controlJob(now, &JobRequest{ID: id, Action: action})
}

func (l leaderView) Idle(a *state.App, g proto.GPID) bool {
	ask := l.c.asks[g] // an unanswered request stays in the map until the guardian checks it
	return l.c.sound(a, g) && !l.c.moving(g) && (ask == nil || ask.to == nil)
}

func (l leaderView) OrderSplit(now Now, g proto.GPID, primary proto.NodeID, out *Effects) {
	l.c.sendProposal(now, g, action{typ: proto.CTRegisterChild, node: primary, to: l.c.byID[primary]}, out)
}

func (l leaderView) PrimaryLoad(a *state.App, part int32) *proto.ReplicaLoad {
	m := l.c.byID[a.Partitions[part].Primary]
	if m == nil || m.statusAt == 0 {
		return nil
	}
	return l.c.inspector.WithSecondaryReads(a, int(part), m.loads.Of(proto.GPID{App: a.Info.AppID, Part: part}))
}

func (l leaderView) CompactedSince(a *state.App, part int32, since int64) bool {
	return l.c.catalog.CompactedSince(a, part, since)
}

func (l leaderView) CompactFully(now Now, a *state.App, out *Effects) {
	l.c.catalog.CompactFully(now, a, out)
}

func (l leaderView) Note(now Now, text string, out *Effects) {
	l.Observe(state.Note{At: now.UnixMilli(), Kind: "table", Text: text}, out)
}

func (l leaderView) ExpiredThrough(now Now) int64 { return l.c.drops.ExpiredThrough(now, l.c.st) }

func (l leaderView) UnknownProvider(name string) string { return l.c.backups.UnknownProvider(name) }

func (l leaderView) CheckArchiveProvider(name string) string {
	return l.c.backups.CheckArchiveProvider(name)
}

func (l leaderView) RemoteMetas() map[string][]string {
	metas := map[string][]string{}
	for name, cluster := range l.c.duplications.RemoteClusters() {
		metas[name] = cluster.Metas
	}
	return metas
}

func (l leaderView) Begin(now Now, task incrementalTask, out *Effects) { l.c.begin(now, task, out) }

func (l leaderView) LastProposal() uint64             { return l.c.seq }
func (l leaderView) FirstLeaderAt() int64             { return l.c.firstLeaderAt }
func (l leaderView) ViewJob(j *state.Job) proto.Job   { return l.c.ViewJob(j) }
func (l leaderView) Problems(now Now) []proto.Problem { return l.c.Problems(now) }

func (l leaderView) JobLeft(id int64) int64 {
	if r := l.c.runs[id]; r != nil {
		return r.Left
	}
	return 0
}

func (l leaderView) MetaGroup() inspect.MetaGroup {
	o := &l.c.opt
	return inspect.MetaGroup{ClusterName: o.ClusterName, Self: o.Self, Metas: o.Metas, Coordinators: o.Coordinators}
}
