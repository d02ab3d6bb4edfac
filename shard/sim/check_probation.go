package sim

import (
	"slices"

	"pegasus/metasvc/core/probation"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// diagnosis is the meta leader's due conclusion from a scenario's fault.
type diagnosis int

const (
	blamesNobody diagnosis = iota // it lists no server or link as degraded
	blamesServer                  // it puts the unsound server on probation
	blamesLink                    // it lists a link of the unsound server, and puts no server on probation
	namesServer                   // it lists the unsound server, but puts no server on probation
	blamesAnyMinority
)

const (
	// diagnosisBound is the time by which the leader must have listed a fault.
	diagnosisBound = slowBound
	// reportsLinger is how long servers may report a fault after its end.
	reportsLinger = 15 * second
	// standbyLag is how far a standby behind a delayed link may fall behind.
	standbyLag = 5 * second
)

// probationChecker compares the meta leader's list of problems with the fault of a scenario.
type probationChecker struct {
	s       *Sim
	sc      *scenario
	unsound []*node
	relapse int // number of the earlier strikes
	began   int64
	listed  bool // the leader has given the due diagnosis
	// members are those before the fault, and committed the decrees at standbyLag before its end.
	members   [][]proto.NodeID
	committed []proto.Decree
}

func newProbationChecker(s *Sim, sc *scenario, unsound []*node, relapse int) *probationChecker {
	c := &probationChecker{s: s, sc: sc, unsound: unsound, relapse: relapse, began: s.q.now}
	for part := range s.o.Partitions {
		c.members = append(c.members, members(s.registers.parts[part].now))
	}
	return c
}

// listed returns the nodes that the leader names in problems of a kind.
func (s *Sim) listed(kind *problem.Kind) (nodes []*node) {
	if s.metas.leader < 0 {
		return nil
	}
	leader := s.metas.metas[s.metas.leader]
	for _, p := range leader.core.Problems(leader.now()) {
		for _, n := range s.nodes {
			if p.Name == kind.Name && slices.Contains([]string{p.Server, p.Subject}, leader.core.State().NodeName(n.name)) {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// look checks the present state, while the fault lasts.
func (c *probationChecker) look() {
	s, due := c.s, c.sc.diagnosis
	barred, degraded := s.listed(problem.ServerOnProbation), s.listed(problem.LinkDegraded)
	if 2*len(barred) >= len(s.nodes) {
		s.fail("probation", -1, "%s: %d of %d servers are on probation", c.sc.name, len(barred), len(s.nodes))
	}
	for _, n := range barred {
		if due != blamesAnyMinority && (due != blamesServer || !slices.Contains(c.unsound, n)) {
			s.fail("probation", -1, "%s: node %d is on probation", c.sc.name, n.id)
		}
	}
	for _, n := range s.listed(problem.DiskSlow) {
		if due != blamesAnyMinority && !slices.Contains(barred, n) {
			s.fail("probation", -1, "%s: the disk of node %d is listed as slow", c.sc.name, n.id)
		}
	}
	switch due {
	case blamesNobody:
		if len(degraded) > 0 {
			s.fail("probation", -1, "%s: a link of node %d is listed as degraded", c.sc.name, degraded[0].id)
		}
	case blamesServer:
		if c.sc.onlyDelays && c.listed && len(barred) == 0 { // a server that is down is not listed
			s.fail("probation", -1, "%s: the probation ends while the fault lasts", c.sc.name)
		}
		c.expect(barred)
	case blamesLink, namesServer:
		c.expect(degraded)
	}
	c.lookAtGroups()
}

// expect demands that the unsound server is among the named ones in time.
func (c *probationChecker) expect(named []*node) {
	c.listed = c.listed || slices.Contains(named, c.unsound[0])
	if !c.listed && c.s.q.now-c.began > diagnosisBound {
		c.s.fail("probation", -1, "%s: the leader has not named node %d after %d s", c.sc.name, c.unsound[0].id, diagnosisBound/second)
	}
}

func (c *probationChecker) lookAtGroups() {
	s := c.s
	for part, before := range c.members {
		now := members(s.registers.parts[part].now)
		if c.sc.onlyDelays && len(now) < s.minMembers() {
			s.fail("probation", part, "%s: the partition is left with %d members", c.sc.name, len(now))
		}
		if c.sc.frozen && slices.ContainsFunc(now, func(m proto.NodeID) bool { return !slices.Contains(before, m) }) {
			s.fail("freeze", part, "%s: a replica was copied during the freeze", c.sc.name)
		}
		if len(c.committed) == part && s.q.now >= c.began+c.sc.lasts-standbyLag {
			c.committed = append(c.committed, proto.Decree(len(s.history.parts[part].prints)))
		}
	}
}

// faultEnds demands that a delayed server on probation has kept up with its incomplete groups.
func (c *probationChecker) faultEnds() {
	if c.sc.diagnosis != blamesServer || !c.sc.onlyDelays || c.sc.standbyLags {
		return
	}
	s, n := c.s, c.unsound[0]
	for part, due := range c.committed {
		if !slices.Contains(c.members[part], n.name) || len(members(s.registers.parts[part].now)) == s.o.Replicas {
			continue
		}
		if r := s.holder(part, n.name); r == nil || r.machine.Committed() < due {
			s.fail("probation", part, "%s: node %d is more than %d s behind", c.sc.name, n.id, standbyLag/second)
		}
	}
}

// awaitStableGroups runs a healed cluster until the storm can move no member any more. Late reports
// of a bad link or a slow disk still begin probations.
func (s *Sim) awaitStableGroups() {
	s.runFor(reportsLinger)
	began := s.q.now
	for len(s.listed(problem.ServerOnProbation))+len(s.listed(problem.LinkDegraded)) > 0 && s.failure == nil {
		s.runFor(5 * second)
		if s.q.now-began > int64(probation.LongestTerm)+60*second {
			s.fail("probation", -1, "a probation outlasts the longest term")
		}
	}
	s.awaitCalm()
}

// awaitReadmission demands that a probation outlasts the fault by its term, which doubles with a
// relapse, and then ends.
func (c *probationChecker) awaitReadmission() {
	if c.sc.diagnosis != blamesServer || !c.sc.onlyDelays {
		return
	}
	s, ended, term := c.s, c.s.q.now, int64(probation.FirstTerm)<<c.relapse
	for len(s.listed(problem.ServerOnProbation)) > 0 && s.failure == nil {
		s.runFor(metaTick)
		if s.q.now-ended > term+reportsLinger {
			s.fail("probation", -1, "%s: the probation has not ended %d s after the fault", c.sc.name, (s.q.now-ended)/second)
		}
	}
	if took := s.q.now - ended; took < term {
		s.fail("probation", -1, "%s: the probation ends %d ms after the fault, want a term of %d s", c.sc.name, took/millisecond, term/second)
	}
}
