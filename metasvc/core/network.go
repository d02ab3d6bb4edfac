package core

import (
	"fmt"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/probation"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// network keeps the leader's view of partial faults: the verdicts of package probation on links and
// disks, and the servers that only the leader does not hear. avoidance acts on them.
type network struct {
	c *Core
	*probation.Tracker
}

// The work of a large zone's probation is spread over the leader's steps.
const (
	verdictsPerTick = 8    // servers whose partitions are queued
	maxReliefs      = 2048 // proposals under way
)

func init() {
	reportsProblems(func(c *Core, now Now) []proto.Problem { return c.network.problems(now) })
}

// report takes the link report of a beacon.
func (n network) report(now Now, from *member, r *proto.LinkReport) {
	if r == nil {
		return
	}
	responsive := r.Responsive[:min(len(r.Responsive), proto.MaxReportedLinks)]
	n.c.visit((min(len(r.Faults), proto.MaxReportedLinks) + len(responsive)) / 4)
	n.Report(now.Mono, from.id, r, func(id proto.NodeID) bool { return n.c.byID[id] != nil })
	for _, id := range responsive {
		if m := n.c.byID[id]; m != nil && m != from {
			m.vouched = now.Mono
		}
	}
}

// answersPeers reports whether other servers still hear a server. Their reports expire early enough
// not to delay the detection of a death.
func (n network) answersPeers(now Now, m *member) bool {
	return m.vouched != 0 && now.Mono-m.vouched <= int64(n.c.opt.Grace*2/3) && !plantedbug.Is(control.DeadIfLeaderDeaf)
}

// detectFailure updates the state of a server whose heartbeats have stopped.
func (n network) detectFailure(now Now, m *member, out *Effects) {
	running := n.answersPeers(now, m)
	if m.alive == running && m.cutOff == running {
		return
	}
	n.c.setAlive(m, running)
	n.setCutOff(m, running)
	n.c.abandon(m)
	n.c.watchNode(now, m, out)
}

func (n network) setCutOff(m *member, cutOff bool) {
	if m.cutOff != cutOff {
		m.cutOff, n.c.open = cutOff, candidateCache{}
	}
}

// enabled reports whether servers may be put on probation. Earlier releases would promote a
// standby.
func (n network) enabled() bool {
	on := !n.c.opt.NoProbation
	if value, set := n.c.st.Options()[state.OptProbation]; set {
		on = value == "true"
	}
	return (on || plantedbug.Is(control.ProbationAlwaysOn)) && n.c.st.ClusterVersion() >= clusterversion.Probation &&
		!plantedbug.Is(control.NoProbation)
}

// judge updates the verdicts, and queues the partitions of the affected servers.
func (n network) judge(now Now, out *Effects) {
	c := n.c
	heard := func(id proto.NodeID) bool {
		m := c.byID[id]
		return m != nil && now.Mono-m.heard <= int64(c.opt.Grace/2)
	}
	stalled := func(id proto.NodeID) bool {
		m := c.byID[id]
		return m != nil && m.reportedStall(now)
	}
	alive, all := c.census()
	changed, visited := n.Judge(now.Mono, probation.Cluster{Stalled: stalled, Heard: heard, Alive: alive, Total: all, Enabled: n.enabled()})
	c.visit(visited / 4)
	for _, id := range changed {
		if m := c.byID[id]; m != nil {
			m.probation, c.open = n.OnProbation(id), candidateCache{}
			c.lives++
			c.judged = append(c.judged, id)
		}
	}
	n.queueJudged(now, out)
}

// queueJudged gives up the proposals that involve the next judged servers, and queues their
// partitions.
func (n network) queueJudged(now Now, out *Effects) {
	c := n.c
	batch := c.judged[:min(len(c.judged), verdictsPerTick)]
	c.judged = c.judged[len(batch):]
	if len(batch) == 0 {
		return
	}
	// A scan of all proposals for each server would make the step long.
	involved := c.asksOf(func(a *ask) bool { return slices.ContainsFunc(batch, a.involves) })
	for _, id := range batch {
		for _, g := range involved {
			if a := c.asks[g]; a != nil && a.involves(id) {
				c.giveUp(g)
			}
		}
		if m := c.byID[id]; m != nil {
			c.watchNode(now, m, out)
		}
	}
}

// HostOnProbation reports whether a replica server on this leader's host is on probation for its
// network, which is then bad for the leader too.
func (c *Core) HostOnProbation() bool {
	return c.role == Leading && c.network.InForce() && slices.ContainsFunc(c.members, func(m *member) bool {
		return m.probation && !c.network.OnDiskProbation(m.id) && c.st.Node(m.id).Address.Host == c.opt.Self.Host
	})
}

func (n network) problems(now Now) (list []proto.Problem) {
	c := n.c
	add := func(k *problem.Kind, server proto.NodeID, subject, detail string) {
		p := k.New(subject, detail)
		p.Server = c.name(server)
		list = append(list, p)
	}
	for _, f := range n.Faults(now.Mono) {
		switch m := c.byID[f.Server]; {
		case m == nil || !m.alive || f.Kind == 0:
		case f.Disk && f.OnProbation:
			add(problem.DiskSlow, f.Server, "", describeDisk(f))
			add(problem.ServerOnProbation, f.Server, "", describeDisk(f))
		case f.Disk:
			add(problem.DiskSlow, f.Server, "", describeDisk(f)+noProbation)
		case !f.Peer.IsZero():
			add(problem.LinkDegraded, f.Server, c.name(f.Peer), fmt.Sprintf("the link to %s %s", c.name(f.Peer), describeFault(f)))
		case f.OnProbation:
			add(problem.ServerOnProbation, f.Server, "", "its network "+describeFault(f))
		default:
			add(problem.LinkDegraded, f.Server, "", "its network "+describeFault(f)+noProbation)
		}
	}
	c.visit(len(c.members) / nodesPerLook)
	for _, m := range c.members {
		if m.cutOff && now.Mono-m.heard > int64(c.opt.Grace*3/2) {
			add(problem.MetaLinkBroken, m.id, "", fmt.Sprintf("other servers hear it, but the meta leader %v does not", c.opt.Self))
		}
	}
	if alive, all := c.census(); c.autoFrozen() && all > 0 { // otherwise no_replica_servers is listed
		detail := fmt.Sprintf("%d of %d replica servers are alive", alive, all)
		if alive == all {
			detail += fmt.Sprintf(", and cluster.min_live_nodes is %d", c.opt.MinLiveNodes)
		}
		list = append(list, problem.ClusterFrozen.New("", detail))
	}
	return list
}

const noProbation = "; probation is off, or would affect too many servers"

func describeDisk(f probation.Fault) string {
	text := "the disk of its log "
	switch {
	case f.Remaining > 0:
		return text + describeFault(f)
	case f.Median == 0: // the probation began under the previous leader
		return text + "is slow"
	}
	return text + fmt.Sprintf("is slow: writes take %v, and at most %v on most servers", f.Delay, f.Median.Round(10*time.Microsecond))
}

func describeFault(f probation.Fault) string {
	if f.Remaining > 0 {
		return fmt.Sprintf("was %v; it is trusted again if it stays sound for another %v", f.Kind, f.Remaining.Round(time.Second))
	}
	text := fmt.Sprintf("is %v: no answer for %v", f.Kind, f.Delay.Round(100*time.Millisecond))
	switch f.Kind {
	case proto.LinkSlow:
		text = fmt.Sprintf("is slow: round trips take up to %v", f.Delay)
	case proto.LinkLossy:
		text = "loses packets"
	}
	if f.Peer.IsZero() {
		text += fmt.Sprintf(", as %d of %d peers report", f.Accusers, f.Peers)
	}
	return text
}
