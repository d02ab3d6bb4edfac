package core

import (
	"iter"

	"pegasus/metasvc/core/control"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// The replica servers, as the controllers see them.

func (l leaderView) Member(id proto.NodeID) control.Member { return l.c.byID[id].view() }
func (l leaderView) Census() (alive, all int)              { return l.c.census() }
func (l leaderView) Takes(id proto.NodeID) bool            { return l.c.takes(l.c.byID[id]) }
func (l leaderView) Removed(id proto.NodeID) bool          { return l.c.Removed(id) }
func (l leaderView) AllReported(now Now) bool              { return l.c.allSpoke(now) }

func (l leaderView) Members() iter.Seq[control.Member] {
	return func(yield func(control.Member) bool) {
		l.c.visit(len(l.c.members))
		for _, m := range l.c.members {
			if !yield(m) {
				return
			}
		}
	}
}

func (l leaderView) ListedMembers() (list []control.Member) {
	for _, m := range l.c.listed() {
		list = append(list, m)
	}
	return list
}

// view returns a nil interface for a nil member.
func (m *member) view() control.Member {
	if m == nil {
		return nil
	}
	return m
}

// These methods implement control.Member.

func (m *member) ID() proto.NodeID            { return m.id }
func (m *member) Link() uint64                { return m.link }
func (m *member) Alive() bool                 { return m.alive }
func (m *member) Usable() bool                { return m.usable() }
func (m *member) OnProbation() bool           { return m.probation }
func (m *member) Heard() int64                { return m.heard }
func (m *member) Welcomed() int64             { return m.welcomed }
func (m *member) StatusAt() int64             { return m.statusAt }
func (m *member) Disks() []proto.DiskStatus   { return m.disks }
func (m *member) Full() bool                  { return m.full() }
func (m *member) FreeMB() int64               { return m.freeMB() }
func (m *member) PrimariesOf(app int32) int   { return m.of(app).primaries }
func (m *member) Loads() *loadreport.List     { return &m.loads }
func (m *member) Failure(g proto.GPID) string { return m.failure(g) }
func (m *member) HasReplicas() bool           { return len(m.reports)+len(m.closed) > 0 }

func (m *member) Reports() map[proto.GPID]*proto.ReplicaReport { return m.reports }
func (m *member) Report(g proto.GPID) *proto.ReplicaReport     { return m.reports.of(g) }

func (m *member) HasClosed(g proto.GPID) bool {
	_, closed := m.closed[g]
	return closed
}

func (m *member) Counts() control.ReplicaCounts {
	return control.ReplicaCounts{Primaries: m.primaries, Replicas: m.replicas, Assigns: m.assigns, Learning: m.learning}
}

func (m *member) MaxClusterVersion() proto.ClusterVersion { return m.maxVersion }

func (m *member) Settings() map[string]string { return m.settings }
