package sim

import (
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/versiongate"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Mixed versions. A node of the old release runs the same code, but announces no cluster version.

// maxVersion is the newest cluster version that the node announces.
func (n *node) maxVersion() proto.ClusterVersion {
	if n.oldRelease {
		return 0
	}
	return clusterversion.Latest
}

// raiseVersion takes the cluster version that the metas name.
func (n *node) raiseVersion(v proto.ClusterVersion) {
	n.version = max(n.version, v)
	for _, r := range n.parts {
		if r != nil {
			r.applyVersion()
		}
	}
}

func (r *replica) applyVersion() {
	if r.n.version >= clusterversion.HistoryChecksums {
		r.machine.EnableChecksums()
	}
}

// checkReadable fails if a node of the old release gets a message that it could not parse.
func (n *node) checkReadable(m *proto.ReplMessage) {
	if n.oldRelease && (m.HasChecksum || m.Trusted) {
		n.s.fail("version", int(m.GPID.Part), "node %d runs the old release and gets a %v with a checksum", n.id, m.Type)
	}
}

// upgrade takes a cluster of the old release to the newest version. On the way one node is rolled
// back, and the operator tries to finalize too early.
func (s *Sim) upgrade() {
	for _, n := range s.nodes {
		s.reinstall(n, false)
	}
	last := s.anyNode()
	last.crash(false)
	s.finalize(clusterversion.Baseline, "a node has just stopped to be rolled back")
	s.reinstall(last, true)
	s.finalize(clusterversion.Baseline, "a node runs the old release")
	last.crash(false)
	s.runFor(2 * metaGrace)
	s.finalize(clusterversion.Baseline, "a node of the old release is down")
	s.reinstall(last, false)
	s.awaitCalm()
	before := len(s.metas.journal)
	s.finalize(clusterversion.Latest, "all nodes run the new release")
	s.awaitWrites("after the upgrade")
	for part := range s.partitions {
		if p := s.holder(part, s.registers.parts[part].now.Primary); p != nil && p.media.store.AppliedChecksum().IsZero() {
			s.fail("version", part, "the history has no checksum after the upgrade")
		}
	}
	s.intrude(&proto.NodeHello{Node: proto.NodeID{0: 99}, ClusterName: clusterName, Incarnation: 1})
	s.restoreMetas(max(before, s.registers.splitEntries))
	s.awaitReconciled()
	s.expectVersion(clusterversion.Latest, "the nodes have called metas that were rolled back")
}

func (s *Sim) reinstall(n *node, oldRelease bool) {
	n.crash(false)
	n.oldRelease = oldRelease
	s.runFor(s.rng.Int64N(3 * second))
	n.startIfDown()
	s.runFor(second)
	s.awaitRecovery("the installation of a release")
}

// finalize repeats its request, as the command does while heartbeats are missing.
func (s *Sim) finalize(want proto.ClusterVersion, situation string) {
	requests := map[*meta]*versiongate.FinalizeRequest{} // each meta has its own clock
	for _, m := range s.metas.metas {
		requests[m] = &versiongate.FinalizeRequest{Since: m.now().Mono}
	}
	for range 5 {
		if s.metas.leader >= 0 {
			m := s.metas.metas[s.metas.leader]
			m.ask(requests[m], func(core.Reply) {})
		}
		s.runFor(second)
	}
	s.expectVersion(want, situation)
}

func (s *Sim) expectVersion(want proto.ClusterVersion, situation string) {
	if got := s.registers.state.ClusterVersion(); got != want {
		s.fail("version", -1, "the cluster version is %d although %s", got, situation)
	}
}
