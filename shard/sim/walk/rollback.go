package walk

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
)

// image is a copy of the disks of a node.
type image struct {
	files
	log []consensus.Mutation
}

// snapshot copies what a crash would leave, or returns nil where the model cannot.
func (n *node) snapshot() *image {
	if !n.there || n.wal != nil || n.lost != nil || n.mixed {
		return nil
	}
	im := &image{n.files, slices.Clone(n.log)}
	im.applied, im.kept = slices.Clone(n.applied[:n.flushed]), slices.Clone(n.kept)
	return im
}

// content is what a restart finds: all mutations, and how many of them are known to be committed.
func (im *image) content() (all [][]byte, committed int) {
	log := slices.DeleteFunc(slices.Clone(im.log), func(m consensus.Mutation) bool { return int(m.Decree) <= im.flushed })
	tail, _, _ := driver.Join(proto.Decree(im.flushed), im.kept, log) // a hole fails when it is opened
	all = slices.Clone(im.applied)
	for i := range tail {
		all = append(all, tail[i].Batch)
	}
	return all, im.flushed + driver.Decided(tail)
}

// mutations returns all that the node's replica directory and these log records hold.
func (n *node) mutations(log []consensus.Mutation) [][]byte {
	all, _ := (&image{files{applied: n.applied[:n.flushed], flushed: n.flushed, kept: n.kept}, log}).content()
	return all
}

// common is the length of the common prefix of two histories.
func common(a, b [][]byte) (n int) {
	for n < len(a) && n < len(b) && bytes.Equal(a[n], b[n]) {
		n++
	}
	return n
}

func (n *node) loseLog() {
	if im := n.snapshot(); im != nil {
		im.log = nil
		n.rollBack(im)
	}
}

// rollBack replaces the disks of a node that is down. That takes longer than any message travels.
func (n *node) rollBack(im *image) {
	if !n.down || im == nil || n.snapshot() == nil {
		return
	}
	if covered := n.covered(im); covered || n.c.reckless {
		n.c.lossy = n.c.lossy || !covered
		n.replaceDisks(im)
	}
}

func (n *node) replaceDisks(im *image) {
	c := n.c
	c.printf("%s: is rolled back\n", n.name())
	n.files, n.log = im.files, slices.Clone(im.log)
	n.applied, n.kept, n.rolledBack, n.trouble = slices.Clone(im.applied), slices.Clone(im.kept), true, c.now
	concerns := func(e envelope) bool { return e.kind != Death && (e.from == n.id || e.to == n.id) }
	c.mail, c.late, c.asks = slices.DeleteFunc(c.mail, concerns), slices.DeleteFunc(c.late, concerns), slices.DeleteFunc(c.asks, concerns)
	c.each(func(m *node) { m.inbox = slices.DeleteFunc(m.inbox, concerns) })
}

// covered reports whether the ledger can follow a rollback to an image: it knows of one fork at
// most, and none of the losses that the comment of package consensus lists.
func (n *node) covered(im *image) bool {
	c, now := n.c, n.snapshot()
	if c.fork != nil || c.want == 1 {
		return false
	}
	old, _ := im.content()
	current, _ := now.content()
	// Without checksums, a replaced tail is recognized only by its position.
	replaced := common(old, current) < len(old) && c.checksumOf(old).IsZero()
	ok := c.checksumOf(old).IsZero() || c.supersedes(old)
	c.each(func(m *node) {
		if m.replica != nil && m.replica.State().Role == consensus.Primary && m.replica.Ballot() < c.reg.Ballot {
			ok = false
		}
		if replaced && m != n && (m.there || m.lost != nil) {
			committed := 0
			if other := m.snapshot(); other != nil {
				_, committed = other.content()
			}
			ok = ok && committed > len(old)
		}
	})
	return ok
}

// resumes checks a replica whose role has changed. A primary that was rolled back may only go on
// without acknowledged writes when none of its members is intact: then the history forks.
func (c *Cluster) resumes(n *node) {
	role := n.replica.Role()
	if n.offBranch && role != consensus.Inactive && n.replica.Ballot() >= c.fork.Ballot {
		if c.holdsLostWrites(n) {
			c.fail("overwritten", "%s holds writes that its group has lost, and takes part as %v", n.name(), role)
		}
		c.checkSaved(n)
		n.offBranch = false
	}
	// Late messages of a primary from before the fork can make a new replica on the abandoned branch.
	// It must end in quarantine like the old ones.
	if c.fork != nil && role != consensus.Inactive && n.replica.Ballot() < c.fork.Ballot && !c.reg.Has(nodeID(n.id)) {
		n.offBranch = true
	}
	if !n.rolledBack || c.lossy || role != consensus.Primary {
		return
	}
	s := n.replica.State()
	kept := common(n.mutations(n.log), c.history)
	for _, m := range s.Config.Secondaries {
		if o := c.nodes[index(m)]; !o.rolledBack {
			// A deposed primary that resumes late lacks its successor's writes, but has no lease.
			deposed := s.Config.Ballot < c.reg.Ballot && c.reg.Primary != nodeID(n.id)
			if kept < len(c.history) && !deposed {
				c.fail("rollback", "%s serves without decree %d, which its intact member %s has", n.name(), kept+1, o.name())
			}
			return
		}
	}
	at := proto.Resumption{Ballot: s.Config.Ballot, Decree: s.Prepared}
	if !slices.Equal(n.lineage.Resumed.With(at), n.lineage.Resumed) {
		c.fail("rollback", "%s serves without an intact member, and its disk does not say so", n.name())
	}
	for _, m := range s.Config.Secondaries {
		if o := c.nodes[index(m)]; !slices.Equal(o.lineage.Resumed.With(at), o.lineage.Resumed) {
			c.fail("rollback", "%s serves before its member %s has stored the resumption", n.name(), o.name())
		}
	}
	c.printf("%s: forks the history behind decree %d\n", n.name(), kept)
	c.resumed = n.mutations(n.log)
	c.abandoned = slices.Clone(c.history)
	c.fork, c.history, c.floor = &at, c.history[:kept], min(c.floor, kept)
	c.keepAbandoned()
	c.each(func(m *node) {
		m.offBranch = !s.Config.Has(nodeID(m.id))
		if m.lost != nil {
			m.lost.offBranch = true
		}
	})
}

// holdsLostWrites compares contents too: a store that returns with its disk may find records of the
// new branch in the log.
func (c *Cluster) holdsLostWrites(n *node) bool {
	return n.offBranch && (c.chained || proto.Decree(len(n.applied)) > c.fork.Decree) && max(common(n.applied, c.history), common(n.applied, c.resumed)) < len(n.applied)
}

// learns checks that a restart would not mistake what a replica asks for for lost writes.
func (c *Cluster) learns(n *node, m *proto.ReplMessage) {
	if c.past == nil || m.Type != proto.ReplLearnRequest || n.durable() > n.ballot {
		return
	}
	if at, forked := n.replica.Lineage().Resumed.Fork(n.followed(), 1<<62); forked {
		c.fail("quarantine", "%s learns while its disk says that it left before the resumption %v", n.name(), at)
	}
}

// quarantines checks that no replica is quarantined without cause.
func (c *Cluster) quarantines(n *node, reason string) {
	c.quarantined[n.id]++
	c.printf("%s: quarantine: %s\n", n.name(), reason)
	if c.past != nil && !n.offBranch {
		c.fail("quarantine", "%s is quarantined though no write was lost: %s", n.name(), reason)
	}
}

// setsAside checks a directory that leaves its place: lost writes must be kept, whole. A replica that
// has failed for another reason is not intact.
func (c *Cluster) setsAside(n *node, quarantined bool) {
	switch {
	case quarantined && n.flushed+len(n.kept) < len(n.applied):
		c.fail("overwritten", "%s is quarantined without the records of its log", n.name())
	case quarantined || n.failed() || n.discardedEarly:
	case c.holdsLostWrites(n):
		c.fail("overwritten", "%s holds writes that its group has lost, and is discarded", n.name())
	default:
		c.checkSaved(n)
	}
}

// restoreMembers rolls back all members of a group at rest but one, or fewer, during a full outage or
// while the others run. All are back within a lease, so nothing may be lost.
func (c *Cluster) restoreMembers(seed int) {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	members := []*node{c.primary()}
	for _, m := range c.reg.Secondaries {
		members = append(members, c.nodes[index(m)])
	}
	r.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	c.restoreAbandoned(r, members)
	if c.fork != nil || c.lossy || c.want == 1 || slices.ContainsFunc(members, func(n *node) bool { return n.rolledBack }) {
		return
	}
	if c.chained && len(members) > 2 && r.IntN(4) == 0 {
		c.restoreLaterProposal()
		return
	}
	restored, ballot := members[:1+r.IntN(len(members)-1)], c.reg.Ballot
	for _, n := range restored {
		n.image = n.snapshot()
		for range r.IntN(3) {
			c.primary().write1()
			c.live(time.Duration(r.IntN(3)) * 100 * time.Millisecond)
		}
	}
	c.primary().write1()
	c.live(time.Duration(r.IntN(2)) * 200 * time.Millisecond)
	if c.reg.Ballot != ballot {
		return // the intact member may have been removed for being slow
	}
	down := restored
	if r.IntN(3) > 0 {
		down = members
	}
	quick := len(down) == 1 && down[0] != c.primary() && len(members) > c.min
	for _, n := range down {
		n.kill(r.IntN(2))
	}
	c.mail = slices.DeleteFunc(c.mail, func(e envelope) bool { return e.kind == Death }) // power is lost
	for _, n := range restored {
		if r.IntN(4) == 0 {
			n.loseLog()
		} else {
			n.rollBack(n.image)
		}
	}
	for _, i := range r.Perm(len(down)) {
		down[i].restart()
		c.primary().write1()
		c.live(time.Duration(r.IntN(3)) * 100 * time.Millisecond)
	}
	if quick {
		c.expectWrite("a write beside a secondary that was rolled back", timing.Lease)
	}
	c.expect("rest after a rollback", restPatience, func() bool { return c.rest(c.want) == "" })
	c.expectWrite("a write after a rollback", restPatience)
	if c.fork != nil {
		c.fail("rollback", "the history has forked at %v though an intact member was running", *c.fork)
	}
}

// rollbackSituations come between the other steps of histories with rollbacks.
var rollbackSituations = []func(*Explorer, *Cluster) []Step{
	(*Explorer).snapshots, (*Explorer).restored, (*Explorer).restored, (*Explorer).restoredInOutage,
	(*Explorer).restoredInOutage, (*Explorer).replacedTail,
}

// snapshots are taken of some nodes, and the group goes on.
func (e *Explorer) snapshots(c *Cluster) []Step {
	return []Step{
		{Op: Snapshot, A: e.some(c)}, {Op: Snapshot, A: e.some(c)}, {Op: Propose, A: -1, N: e.between(1, 3)},
		{Op: Live, N: e.between(0, 300)},
	}
}

// restore rolls a node back in one of the two ways.
func (e *Explorer) restore(n int) Step {
	if e.rng.IntN(4) == 0 {
		return Step{Op: LoseLog, A: n}
	}
	return Step{Op: RollBack, A: n}
}

// restored is a node that restarts from its snapshot at once. Its primary may die soon after.
func (e *Explorer) restored(c *Cluster) []Step {
	n := e.some(c)
	steps := []Step{{Op: Kill, A: n}, e.restore(n), {Op: Start, A: n}, {Op: Live, N: e.between(0, 700)}}
	if e.rng.IntN(2) == 0 {
		steps = append([]Step{{Op: Snapshot, A: n}, {Op: Propose, A: -1, N: 1}, {Op: Live}}, steps...)
	}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, e.silence(c)...)
	}
	return steps
}

// restoredInOutage is a full outage after which nodes that were rolled back start first. The others
// follow at once or long after.
func (e *Explorer) restoredInOutage(c *Cluster) []Step {
	first := []int{e.some(c), e.some(c)}[:e.between(1, 2)]
	var steps []Step
	if e.rng.IntN(2) == 0 {
		for _, n := range first {
			steps = append(steps, Step{Op: Snapshot, A: n})
		}
		for range e.between(1, 3) {
			steps = append(steps, Step{Op: Propose, A: -1, N: 1}, Step{Op: Live, N: 100})
		}
	}
	c.each(func(n *node) { steps = append(steps, Step{Op: Kill, A: n.id, N: e.rng.IntN(3)}) })
	for _, n := range first {
		steps = append(steps, e.restore(n), Step{Op: Start, A: n})
	}
	for _, n := range e.rng.Perm(Size) {
		wait := []int{0, 300, 1000, 6000}[e.rng.IntN(4)]
		steps = append(steps, Step{Op: Live, N: wait}, Step{Op: Propose, A: -1, N: e.rng.IntN(4)}, Step{Op: Start, A: n})
	}
	return steps
}

// replacedTail is a snapshot of a primary with a write that reached nobody and was then replaced.
func (e *Explorer) replacedTail(c *Cluster) []Step {
	p := index(c.reg.Primary)
	steps := []Step{{Op: Catch, A: p, B: -1, Kind: Kind(proto.ReplPrepare), N: 1000}, {Op: Propose, A: p, N: 1}, {Op: Live, N: 100},
		{Op: Kill, A: p}, {Op: Snapshot, A: p}, {Op: Pass}, {Op: Live, N: 4000}, {Op: Start, A: p}, {Op: Live, N: 2000}}
	for range 3 {
		steps = append(steps, Step{Op: Propose, A: -1, N: 1}, Step{Op: Live, N: 200})
	}
	return append(steps, Step{Op: Kill, A: p}, Step{Op: RollBack, A: p}, Step{Op: Start, A: p}, Step{Op: Live, N: e.between(0, 1500)})
}
