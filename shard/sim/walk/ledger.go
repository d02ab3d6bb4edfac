package walk

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// ledger holds the ground truth that the nodes are checked against, and the first violation. Unless
// writes may have been lost, the store of every replica that is not offBranch is a prefix of
// committed, and readFloor does not exceed len(committed).
type ledger struct {
	// committed[i] is the first batch that any node committed under decree i+1. Only a fork
	// shortens it.
	committed [][]byte
	// readFloor is the highest decree that was acknowledged or read. Later reads must include it.
	readFloor int
	// lastFault is the time of the latest fault that is not tied to one node, or 0 without one.
	lastFault int64
	// pendingWrites maps the token of each unanswered write to its batch. If it is nil, answers are
	// not checked.
	pendingWrites map[uint64][]byte
	refusedWrites map[string]bool // These batches were definitely refused, and must never commit.
	// configs lists all values of the register in order. It is nil in a script that drives each
	// event by hand, which turns most checks off.
	configs        []registeredConfig
	lastToken      uint64 // Tokens number the writes of clients from 1.
	lastAckedToken uint64 // This is the highest acknowledged token.
	// fork is the point at which a rolled-back group resumed without an intact member, or nil. At
	// that moment, committed was abandonedBranch and the new primary held resumedBranch.
	fork            *proto.Resumption
	abandonedBranch [][]byte
	resumedBranch   [][]byte
	failure         *Failure
}

// registeredConfig is a configuration that the register has accepted, with its origin.
type registeredConfig struct {
	consensus.Config
	askerNode int
	asker     *driver.Life // It sent the ask; nil if no replica knows of the ask.
	servedBy  *driver.Life // At most one replica may be primary under the ballot; nil: none yet.
}

// Failure is a violated invariant.
type Failure struct {
	Checker string
	Text    string
}

// Error describes the failure in one line.
func (f *Failure) Error() string { return f.Checker + ": " + f.Text }

// fail records the first failure.
func (c *Cluster) fail(checker, format string, args ...any) {
	if c.failure == nil && (!c.mayHaveLostWrites || slices.Contains(checkersDespiteLoss, checker)) {
		c.failure = &Failure{checker, fmt.Sprintf(format, args...)}
	}
}

// checkCommit compares a batch that a node has committed, or found committed in its log, with the
// ledger. The first commit of a decree extends the ledger.
func (c *Cluster) checkCommit(n *node, d proto.Decree, batch []byte) {
	c.checkPath(n, d, batch)
	switch at := int(d) - 1; {
	case n.offBranch || c.mayHaveLostWrites:
	case at < len(c.committed):
		if !bytes.Equal(c.committed[at], batch) {
			c.fail("history", "%s commits %q under decree %d, %q was committed there", n.name(), batch, d, c.committed[at])
		}
	case at == len(c.committed):
		if c.refusedWrites[string(batch)] {
			c.fail("token", "%s commits %q, which was refused for good", n.name(), batch)
		}
		c.committed = append(c.committed, batch)
		c.checkMembers()
	default:
		c.fail("history", "%s commits decree %d, the history ends at %d", n.name(), d, len(c.committed))
	}
}

// noteAcknowledged records that the clients of a mutation are told of its commit.
func (c *Cluster) noteAcknowledged(n *node, m *consensus.Mutation) {
	if c.pendingWrites == nil || n.offBranch && !c.mayHaveLostWrites {
		return
	}
	for _, t := range m.Tokens {
		if c.pendingWrites[t] == nil {
			c.fail("token", "token %d is answered that waits for nothing", t)
		}
		delete(c.pendingWrites, t)
		if c.mayHaveLostWrites {
			c.readFloor++ // it only shows progress now
		}
		c.readFloor, c.lastAckedToken = max(c.readFloor, int(m.Decree)), max(c.lastAckedToken, t)
	}
}

// noteRejected records a refusal. After any error but a timeout, the write must never commit.
func (c *Cluster) noteRejected(r *consensus.Reject) {
	if c.pendingWrites == nil {
		return
	}
	for _, t := range r.Tokens {
		if c.pendingWrites[t] == nil {
			c.fail("token", "token %d is refused that waits for nothing", t)
		}
		if r.Err != proto.ErrTimeout || plantedbug.Is(consensus.FinalTimeout) {
			c.refusedWrites[string(c.pendingWrites[t])] = true
			if slices.ContainsFunc(c.committed, func(b []byte) bool { return bytes.Equal(b, c.pendingWrites[t]) }) {
				c.fail("token", "%q is refused with %v and is committed", c.pendingWrites[t], r.Err)
			}
		}
		delete(c.pendingWrites, t)
	}
}

// checkAcknowledgement checks the promise of an acknowledgement: no primary of a lower ballot will
// ever replace the mutation, even if this node crashes. So the ballot must be on its disk, unless
// the mutation is already flushed to the store.
func (c *Cluster) checkAcknowledgement(n *node, m *proto.ReplMessage) {
	if c.configs == nil || m.Type != proto.ReplPrepareAck && m.Type != proto.ReplLearnAck || int(m.Decree) <= n.flushed {
		return
	}
	if durable := n.durableBallot(); durable < m.Ballot {
		c.fail("vow", "%s acknowledges decree %d under ballot %d, and would know of ballot %d after a restart", n.name(), m.Decree, m.Ballot, durable)
	}
}

// checkBallotPersisted checks that a replica's ballot is on its disk or is being written.
func (c *Cluster) checkBallotPersisted(n *node) {
	if c.configs == nil || n.replica == nil {
		return
	}
	if b := n.replica.Ballot(); b > n.claims.Newest() && b > n.durableBallot() {
		c.fail("vow", "%s knows of ballot %d, and has nobody write it down", n.name(), b)
	}
}

// checkAsk checks a request to meta: no take-over before the primary's leases have ended, no
// hand-over with writes in flight, and no promotion of a learner that a restart could take back to
// a lower ballot.
func (c *Cluster) checkAsk(n *node, a *consensus.Ask) {
	if c.configs == nil || a.Config.Ballot <= n.replica.Ballot() {
		return
	}
	c.checkAccusation(n, a)
	switch {
	case a.Type == proto.CTUpgradeToSecondary:
		l := c.nodes[nodeIndex(a.Node)]
		if !l.discardedReplica && !l.rolledBack && l.replica != nil && len(l.log) > 0 && l.durableBallot() < n.replica.Ballot() {
			c.fail("vow", "%s wants %s promoted under ballot %d, which would know of ballot %d after a restart", n.name(), l.name(), n.replica.Ballot(), l.durableBallot())
		}
		return
	case a.Type != proto.CTUpgradeToPrimary:
		return
	case a.Node != nodeID(n.id):
		if s := n.replica.State(); !s.LogFailed && s.Trusted && s.WindowMutations > 0 {
			c.fail("hand-over", "%s hands over to %s with %d writes under way", n.name(), nodeName(a.Node), s.WindowMutations)
		}
		return
	}
	p := c.nodes[nodeIndex(n.replica.Primary())]
	if p != nil && !p.down && p.replica != nil && p.replica.Ballot() == n.replica.Ballot() && p.replica.MayRead(p.clock()) {
		c.fail("accused", "%s asks for the place of %s, which may read", n.name(), p.name())
	}
}

// checkAccusation checks that no replica asks to remove a healthy node. A request is checked when
// it is first made, not when it is repeated.
func (c *Cluster) checkAccusation(n *node, a *consensus.Ask) {
	repeated := n.lastAsk.Type == a.Type && n.lastAsk.Node == a.Node && n.lastAsk.Config.Ballot == a.Config.Ballot
	n.lastAsk = *a
	blamed := a.Node
	switch {
	case repeated || n.replica.State().LogFailed || n.gotFalseDeath || n.ballotStalled || n.logStalled:
		return
	case a.Type == proto.CTRemove:
		if c.lastFault != 0 || c.nodes[nodeIndex(blamed)].lastFault != 0 {
			return // a primary may long remember that a node was slow or was to be removed
		}
	case a.Type == proto.CTUpgradeToPrimary && a.Node == nodeID(n.id):
		blamed = n.replica.Primary()
	default:
		return
	}
	if c.isHealthy(c.nodes[nodeIndex(blamed)]) {
		c.fail("blame", "%s asks for %v of %s, which has been well for %v",
			n.name(), a.Type, nodeName(blamed), faultMemory)
	}
}

// faultMemory is how long after a fault nodes may still react to it.
const faultMemory = 4 * time.Second

// isHealthy reports whether there is no reason to consider a node dead or slow.
func (c *Cluster) isHealthy(n *node) bool {
	return n != nil && n.isServing() && !n.logStalled && !n.ballotStalled && !c.metaPaused && len(c.delayRules) == 0 &&
		c.cut == [MaxNodes + 1][MaxNodes + 1]bool{} && c.now-max(c.lastFault, n.lastFault) > int64(faultMemory)
}

// checkPrimary checks that a node leads only under a ballot that the register gave it.
func (c *Cluster) checkPrimary(n *node) {
	if n.replica.Role() != consensus.Primary || c.configs == nil {
		return
	}
	b := n.replica.Ballot()
	if i := slices.IndexFunc(c.configs, func(p registeredConfig) bool { return p.Ballot == b }); i < 0 || c.configs[i].Primary != nodeID(n.id) {
		c.fail("primary", "%s leads under ballot %d, which the register never gave it", n.name(), b)
	} else if a := &c.configs[i]; a.servedBy != nil && a.servedBy != n.lifecycle {
		c.fail("primary", "%s leads under ballot %d, under which an earlier replica has assigned decrees", n.name(), b)
	} else {
		a.servedBy = n.lifecycle
	}
}

// setRegister stores a new configuration, and checks that its members have all commits.
func (c *Cluster) setRegister(to consensus.Config, by int, asker *driver.Life) {
	c.register = to
	c.configs = append(c.configs, registeredConfig{Config: to, askerNode: by, asker: asker})
	c.checkMembers()
}

// checkNotReplaced checks a node that answers reads against the register. Normally a replaced
// primary answers none, because its leases have ended before a take-over is requested. The
// exception: the requesting replica closes or dies, and its successor on that node, unaware of the
// request, confirms the old primary.
func (c *Cluster) checkNotReplaced(n *node, under proto.Ballot) {
	for _, a := range c.configs {
		if a.Ballot > under && a.Primary != nodeID(n.id) {
			if a.asker != nil && c.nodes[a.askerNode].lifecycle == a.asker {
				c.fail("replaced", "%s answers reads under ballot %d; ballot %d has replaced it", n.name(), under, a.Ballot)
			}
			return
		}
	}
}

// checkMembers checks the condition that lets any member become primary: every committed mutation
// is on its disk.
func (c *Cluster) checkMembers() {
	if c.configs == nil || c.mayHaveLostWrites || c.register.Primary.IsZero() {
		return
	}
	c.checkMember(c.register.Primary)
	for _, m := range c.register.Secondaries {
		c.checkMember(m)
	}
}

// checkMember checks that a restart of a node would find every committed mutation.
func (c *Cluster) checkMember(m proto.NodeID) {
	n := c.nodes[nodeIndex(m)]
	if n == nil || n.rolledBack || n.hasFailed() || n.unmounted != nil || len(n.installs) > 0 || n.lifecycle != nil && n.lifecycle.Replaces() {
		return
	}
	have := n.flushed
	tail, _, err := driver.Join(proto.Decree(n.flushed), n.keptRecords, n.log[n.countFlushed(n.log):])
	for i := range tail {
		if err != nil || have == len(c.committed) || !bytes.Equal(tail[i].Batch, c.committed[have]) {
			break
		}
		have++
	}
	if have < len(c.committed) {
		c.fail("member", "decree %d is committed as %q; member %s of ballot %d does not have it on its disk", have+1, c.committed[have], n.name(), c.register.Ballot)
	}
}

// checkReads reads on every node that may answer, and checks the result against readFloor, the
// ballots and the leases.
func (c *Cluster) checkReads() {
	for _, n := range c.nodes {
		if n == nil || !n.isServing() || !n.answersReads() {
			continue
		}
		shows := len(n.applied)
		if plantedbug.Is(consensus.ReadUnsettled) {
			shows = n.appliedAtRoundStart
		}
		if shows < c.readFloor {
			c.fail("read", "%s answers reads at decree %d, decree %d was shown or acknowledged before", n.name(), shows, c.readFloor)
		}
		if !n.offBranch { // a former primary may show lost writes until its lease ends
			c.readFloor = max(c.readFloor, shows)
		}
		s := n.replica.State()
		if n.heardBallot > s.Config.Ballot {
			c.fail("heard", "%s answers reads under ballot %d and has heard of ballot %d", n.name(), s.Config.Ballot, n.heardBallot)
		}
		c.checkNotReplaced(n, s.Config.Ballot)
		for _, o := range c.nodes {
			if o == nil || o.down || o.replica == nil || !o.lifecycle.Open() || o == n || o.replica.Role() != consensus.Primary || o.replica.Ballot() <= s.Config.Ballot {
				continue
			}
			if os := o.replica.State(); !os.Holding {
				c.fail("two", "%s answers reads under ballot %d while %s acts as primary of ballot %d", n.name(), s.Config.Ballot, o.name(), os.Config.Ballot)
			}
		}
		for _, m := range s.Config.Secondaries {
			// The grantor must not consider a lease over while its holder still reads.
			if o := c.nodes[nodeIndex(m)]; o != nil && !o.down && o.leases.Expired(nodeID(n.id), o.clock()) {
				c.fail("lease", "%s answers reads; the grace that secondary %s gave it is over", n.name(), o.name())
			}
		}
	}
}

// answersReads reports whether a node answers the reads that end now.
func (n *node) answersReads() bool {
	before := n.couldRead
	n.couldRead = n.replica.MayRead(n.clock())
	switch {
	case plantedbug.Is(consensus.JudgeReadFirst):
		return before
	case plantedbug.Is(consensus.OldClock):
		return n.replica.MayRead(n.lastStepAt)
	}
	return n.couldRead
}

// checkLogReleased checks that the log has been told to forget a replica that will never flush
// again. Otherwise its records would hold their segments, and the log would fill up for all
// partitions.
func (c *Cluster) checkLogReleased(n *node, what string) {
	if c.configs != nil && len(n.liveRecords()) > 0 {
		c.fail("task", "the replica of %s has %s, and the log still holds records for it", n.name(), what)
	}
}

// whyUnsettled returns why the group is not stable with this many members, or "".
func (c *Cluster) whyUnsettled(members int) string {
	if 1+len(c.register.Secondaries) < members {
		return fmt.Sprintf("%d members of %d", 1+len(c.register.Secondaries), members)
	}
	p := c.nodes[nodeIndex(c.register.Primary)]
	if !p.isServing() || p.replica.Role() != consensus.Primary || p.replica.Ballot() != c.register.Ballot || !p.replica.MayRead(p.clock()) {
		return fmt.Sprintf("%s, the primary of ballot %d, may not read", p.name(), c.register.Ballot)
	}
	if d := p.replica.Committed(); d != p.replica.Prepared() {
		return fmt.Sprintf("%s has committed %d of %d", p.name(), d, p.replica.Prepared())
	}
	for l, pinned := range p.pinned {
		if pinned && !slices.Contains(p.replica.State().Learners, nodeID(l)) {
			return fmt.Sprintf("%s pins its log for %s, which does not learn", p.name(), c.nodes[l].name())
		}
	}
	for _, m := range c.register.Secondaries {
		s := c.nodes[nodeIndex(m)]
		if !s.isServing() || s.replica.Role() != consensus.Secondary || s.replica.Ballot() != c.register.Ballot ||
			s.replica.Committed() != p.replica.Committed() {
			return fmt.Sprintf("%s does not follow %s up to decree %d under ballot %d", s.name(), p.name(), p.replica.Committed(), c.register.Ballot)
		}
		if commonPrefix(s.applied, p.applied) < len(p.applied) {
			return fmt.Sprintf("%s has applied other writes than %s", s.name(), p.name())
		}
		// A replica that closed before it had stored them gets them with the next ballot or lease term.
		for _, at := range p.replica.Lineage().Resumed {
			if !s.closedReplica && !slices.Equal(s.lineage.Resumed.With(at), s.lineage.Resumed) {
				return fmt.Sprintf("%s has not stored the resumption %v of its primary", s.name(), at)
			}
		}
	}
	return ""
}
