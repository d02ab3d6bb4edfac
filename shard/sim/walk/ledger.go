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

// ledger holds the ground truth that the nodes are checked against, and the first violation.
type ledger struct {
	history      [][]byte          // the first mutation that any node committed under each decree
	floor        int               // every read from now on shows at least so many decrees: they were acknowledged, or read
	trouble      int64             // when something was last done to the cluster, and not to one node
	tokens       map[uint64][]byte // writes that wait for their answer; nil if they are not tracked
	void         map[string]bool   // writes that were definitely refused
	past         []appointment
	serial       uint64            // of clients' writes
	lastAnswered uint64            // the newest of them that was acknowledged
	fork         *proto.Resumption // where the history forked, if it did; its end was dropped there
	abandoned    [][]byte          // the history before that
	resumed      [][]byte          // all that the primary held then
	failure      *Failure
}

// appointment is a configuration of the register, and which replica of which node asked for it.
type appointment struct {
	consensus.Config
	by    int
	asker *driver.Life // nil: none that knows it
	led   *driver.Life // the replica that has served under it
}

// Failure is a violated invariant.
type Failure struct {
	Kind string
	What string
}

// Error describes the failure in one line.
func (f *Failure) Error() string { return f.Kind + ": " + f.What }

// fail records the first failure.
func (c *Cluster) fail(kind, format string, args ...any) {
	if c.failure == nil && (!c.lossy || slices.Contains(despiteLoss, kind)) {
		c.failure = &Failure{kind, fmt.Sprintf(format, args...)}
	}
}

// committed compares what a node has committed, or found committed in its log, with the one
// history.
func (c *Cluster) committed(n *node, d proto.Decree, batch []byte) {
	c.checkPath(n, d, batch)
	switch at := int(d) - 1; {
	case n.offBranch || c.lossy:
	case at < len(c.history):
		if !bytes.Equal(c.history[at], batch) {
			c.fail("history", "%s commits %q under decree %d, %q was committed there", n.name(), batch, d, c.history[at])
		}
	case at == len(c.history):
		if c.void[string(batch)] {
			c.fail("token", "%s commits %q, which was refused for good", n.name(), batch)
		}
		c.history = append(c.history, batch)
		c.members()
	default:
		c.fail("history", "%s commits decree %d, the history ends at %d", n.name(), d, len(c.history))
	}
}

// answered takes the tokens of a mutation whose clients hear now that it is committed.
func (c *Cluster) answered(n *node, m *consensus.Mutation) {
	if c.tokens == nil || n.offBranch && !c.lossy {
		return
	}
	for _, t := range m.Tokens {
		if c.tokens[t] == nil {
			c.fail("token", "token %d is answered that waits for nothing", t)
		}
		delete(c.tokens, t)
		if c.lossy {
			c.floor++ // it only shows progress now
		}
		c.floor, c.lastAnswered = max(c.floor, int(m.Decree)), max(c.lastAnswered, t)
	}
}

// rejected takes a refusal: with any error but a time-out the write has no effect and never will.
func (c *Cluster) rejected(r *consensus.Reject) {
	if c.tokens == nil {
		return
	}
	for _, t := range r.Tokens {
		if c.tokens[t] == nil {
			c.fail("token", "token %d is refused that waits for nothing", t)
		}
		if r.Err != proto.ErrTimeout || plantedbug.Is(consensus.FinalTimeout) {
			c.void[string(c.tokens[t])] = true
			if slices.ContainsFunc(c.history, func(b []byte) bool { return bytes.Equal(b, c.tokens[t]) }) {
				c.fail("token", "%q is refused with %v and is committed", c.tokens[t], r.Err)
			}
		}
		delete(c.tokens, t)
	}
}

// checkAcknowledgement checks the promise of an acknowledgement: no primary of a lower ballot will ever replace the
// mutation, whatever happens to this node. So the ballot must be on its disk, unless the mutation
// is already flushed to the store.
func (c *Cluster) checkAcknowledgement(n *node, m *proto.ReplMessage) {
	if c.past == nil || m.Type != proto.ReplPrepareAck && m.Type != proto.ReplLearnAck || int(m.Decree) <= n.flushed {
		return
	}
	if durable := n.durable(); durable < m.Ballot {
		c.fail("vow", "%s acknowledges decree %d under ballot %d, and would know of ballot %d after a restart", n.name(), m.Decree, m.Ballot, durable)
	}
}

// remembers checks that a ballot that a replica knows is on its disk, or on the way there.
func (c *Cluster) remembers(n *node) {
	if c.past == nil || n.replica == nil {
		return
	}
	if b := n.replica.Ballot(); b > n.claims.Newest() && b > n.durable() {
		c.fail("vow", "%s knows of ballot %d, and has nobody write it down", n.name(), b)
	}
}

// asked checks a request to meta: no take-over before the primary's leases have ended, no hand-over
// with writes in flight, and no promotion of a learner that a restart could take back to a lower
// ballot.
func (c *Cluster) asked(n *node, a *consensus.Ask) {
	if c.past == nil || a.Config.Ballot <= n.replica.Ballot() {
		return
	}
	c.checkAccusation(n, a)
	switch {
	case a.Type == proto.CTUpgradeToSecondary:
		l := c.nodes[index(a.Node)]
		if !l.reborn && !l.rolledBack && l.replica != nil && len(l.log) > 0 && l.durable() < n.replica.Ballot() {
			c.fail("vow", "%s wants %s promoted under ballot %d, which would know of ballot %d after a restart", n.name(), l.name(), n.replica.Ballot(), l.durable())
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
	p := c.nodes[index(n.replica.Primary())]
	if p != nil && !p.down && p.replica != nil && p.replica.Ballot() == n.replica.Ballot() && p.replica.MayRead(p.clock()) {
		c.fail("accused", "%s asks for the place of %s, which may read", n.name(), p.name())
	}
}

// checkAccusation checks that no replica asks to remove a healthy node. A request is judged when it is first
// made, not when it is repeated.
func (c *Cluster) checkAccusation(n *node, a *consensus.Ask) {
	again := n.wish.Type == a.Type && n.wish.Node == a.Node && n.wish.Config.Ballot == a.Config.Ballot
	n.wish = *a
	blamed := a.Node
	switch {
	case again || n.replica.State().LogFailed || n.misled || n.stuckBallot || n.stuckLog:
		return
	case a.Type == proto.CTRemove:
		if c.trouble != 0 || c.nodes[index(blamed)].trouble != 0 {
			return // it was slow once, or to be removed, which may be remembered for long
		}
	case a.Type == proto.CTUpgradeToPrimary && a.Node == nodeID(n.id):
		blamed = n.replica.Primary()
	default:
		return
	}
	if c.sound(c.nodes[index(blamed)]) {
		c.fail("blame", "%s asks for %v of %s, which has been well for %v",
			n.name(), a.Type, nodeName(blamed), soundTime)
	}
}

// soundTime is how long after a fault nodes may still react to it.
const soundTime = 4 * time.Second

// sound reports whether there is no reason to consider a node dead or slow.
func (c *Cluster) sound(n *node) bool {
	return n != nil && n.serves() && !n.stuckLog && !n.stuckBallot && !c.deaf && len(c.nets) == 0 &&
		c.cut == [Size + 1][Size + 1]bool{} && c.now-max(c.trouble, n.trouble) > int64(soundTime)
}

// leads checks that a node leads only under a ballot that the register gave it.
func (c *Cluster) leads(n *node) {
	if n.replica.Role() != consensus.Primary || c.past == nil {
		return
	}
	b := n.replica.Ballot()
	if i := slices.IndexFunc(c.past, func(p appointment) bool { return p.Ballot == b }); i < 0 || c.past[i].Primary != nodeID(n.id) {
		c.fail("primary", "%s leads under ballot %d, which the register never gave it", n.name(), b)
	} else if a := &c.past[i]; a.led != nil && a.led != n.fate {
		c.fail("primary", "%s leads under ballot %d, under which an earlier replica has assigned decrees", n.name(), b)
	} else {
		a.led = n.fate
	}
}

// register makes a configuration the newest one.
func (c *Cluster) register(to consensus.Config, by int, asker *driver.Life) {
	c.reg = to
	c.past = append(c.past, appointment{Config: to, by: by, asker: asker})
	c.members()
}

// replaced checks a node that answers reads against the register. Normally a replaced primary
// answers none, because its leases have ended before a take-over is requested. The exception: the
// requesting replica closes or dies, and its successor on that node, unaware of the request,
// confirms the old primary.
func (c *Cluster) replaced(n *node, under proto.Ballot) {
	for _, a := range c.past {
		if a.Ballot > under && a.Primary != nodeID(n.id) {
			if a.asker != nil && c.nodes[a.by].fate == a.asker {
				c.fail("replaced", "%s answers reads under ballot %d; ballot %d has replaced it", n.name(), under, a.Ballot)
			}
			return
		}
	}
}

// members checks the condition that lets any member become primary: every committed mutation is on
// its disk.
func (c *Cluster) members() {
	if c.past == nil || c.lossy || c.reg.Primary.IsZero() {
		return
	}
	c.member(c.reg.Primary)
	for _, m := range c.reg.Secondaries {
		c.member(m)
	}
}

// member compares what a restart of a node would find with the history.
func (c *Cluster) member(m proto.NodeID) {
	n := c.nodes[index(m)]
	if n == nil || n.rolledBack || n.failed() || n.lost != nil || len(n.installs) > 0 || n.fate != nil && n.fate.Replaces() {
		return
	}
	have := n.flushed
	tail, _, err := driver.Join(proto.Decree(n.flushed), n.kept, n.log[n.stored(n.log):])
	for i := range tail {
		if err != nil || have == len(c.history) || !bytes.Equal(tail[i].Batch, c.history[have]) {
			break
		}
		have++
	}
	if have < len(c.history) {
		c.fail("member", "decree %d is committed as %q; member %s of ballot %d does not have it on its disk", have+1, c.history[have], n.name(), c.reg.Ballot)
	}
}

// reads lets every node that may read do so, and compares what it shows with what was acknowledged
// and read before.
func (c *Cluster) reads() {
	for _, n := range c.nodes {
		if n == nil || !n.serves() || !n.answers() {
			continue
		}
		shows := len(n.applied)
		if plantedbug.Is(consensus.ReadUnsettled) {
			shows = n.shown
		}
		if shows < c.floor {
			c.fail("read", "%s answers reads at decree %d, decree %d was shown or acknowledged before", n.name(), shows, c.floor)
		}
		if !n.offBranch { // a former primary may show lost writes until its lease ends
			c.floor = max(c.floor, shows)
		}
		s := n.replica.State()
		if n.heard > s.Config.Ballot {
			c.fail("heard", "%s answers reads under ballot %d and has heard of ballot %d", n.name(), s.Config.Ballot, n.heard)
		}
		c.replaced(n, s.Config.Ballot)
		for _, o := range c.nodes {
			if o == nil || o.down || o.replica == nil || !o.fate.Open() || o == n || o.replica.Role() != consensus.Primary || o.replica.Ballot() <= s.Config.Ballot {
				continue
			}
			if os := o.replica.State(); !os.Holding {
				c.fail("two", "%s answers reads under ballot %d while %s acts as primary of ballot %d", n.name(), s.Config.Ballot, o.name(), os.Config.Ballot)
			}
		}
		for _, m := range s.Config.Secondaries {
			// The grantor must not consider a lease over while its holder still reads.
			if o := c.nodes[index(m)]; o != nil && !o.down && o.leases.Expired(nodeID(n.id), o.clock()) {
				c.fail("lease", "%s answers reads; the grace that secondary %s gave it is over", n.name(), o.name())
			}
		}
	}
}

// answers reports whether a node answers the reads that end now.
func (n *node) answers() bool {
	before := n.mayRead
	n.mayRead = n.replica.MayRead(n.clock())
	switch {
	case plantedbug.Is(consensus.JudgeReadFirst):
		return before
	case plantedbug.Is(consensus.OldClock):
		return n.replica.MayRead(n.last)
	}
	return n.mayRead
}

// released checks that the log has been told to forget a replica that will never flush again.
// Otherwise its records would hold their segments, and the log would fill up for all partitions.
func (c *Cluster) released(n *node, what string) {
	if c.past != nil && len(n.held()) > 0 {
		c.fail("task", "the replica of %s has %s, and the log still holds records for it", n.name(), what)
	}
}

// rest returns why the group is not stable with this many members, or "".
func (c *Cluster) rest(members int) string {
	if 1+len(c.reg.Secondaries) < members {
		return fmt.Sprintf("%d members of %d", 1+len(c.reg.Secondaries), members)
	}
	p := c.nodes[index(c.reg.Primary)]
	if !p.serves() || p.replica.Role() != consensus.Primary || p.replica.Ballot() != c.reg.Ballot || !p.replica.MayRead(p.clock()) {
		return fmt.Sprintf("%s, the primary of ballot %d, may not read", p.name(), c.reg.Ballot)
	}
	if d := p.replica.Committed(); d != p.replica.Prepared() {
		return fmt.Sprintf("%s has committed %d of %d", p.name(), d, p.replica.Prepared())
	}
	for l, pinned := range p.pinned {
		if pinned && !slices.Contains(p.replica.State().Learners, nodeID(l)) {
			return fmt.Sprintf("%s pins its log for %s, which does not learn", p.name(), c.nodes[l].name())
		}
	}
	for _, m := range c.reg.Secondaries {
		s := c.nodes[index(m)]
		if !s.serves() || s.replica.Role() != consensus.Secondary || s.replica.Ballot() != c.reg.Ballot ||
			s.replica.Committed() != p.replica.Committed() {
			return fmt.Sprintf("%s does not follow %s up to decree %d under ballot %d", s.name(), p.name(), p.replica.Committed(), c.reg.Ballot)
		}
		if common(s.applied, p.applied) < len(p.applied) {
			return fmt.Sprintf("%s has applied other writes than %s", s.name(), p.name())
		}
		// A replica that closed before it had stored them gets them with the next ballot or lease term.
		for _, at := range p.replica.Lineage().Resumed {
			if !s.reopened && !slices.Equal(s.lineage.Resumed.With(at), s.lineage.Resumed) {
				return fmt.Sprintf("%s has not stored the resumption %v of its primary", s.name(), at)
			}
		}
	}
	return ""
}
