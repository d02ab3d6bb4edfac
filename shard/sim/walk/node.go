package walk

import (
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// node is a machine with its disks, and the process on it.
type node struct {
	c         *Cluster
	id        int
	leases    *consensus.Leases
	effects   consensus.Effects     // of its newest step
	beacons   []consensus.LeaseSend // memory for the next ones
	down      bool
	paused    bool
	since     int64      // when it was paused
	inbox     []envelope // what came since
	base      int64      // of its clock
	pace      int64      // of its clock, in twelfths
	life      uint64
	risen     int64 // when it was started again
	restarted bool  // this is not its first process
	finalized bool  // it knows that the cluster version allows checksums
	reopened  bool  // this process has closed a replica
	misled    bool  // this process was wrongly told that a node had died
	trouble   int64 // time of the last fault

	files                        // of its replica
	lost    *files               // on a disk that is missing; nil: none is
	mounts  bool                 // the missing disk is coming back
	wal     *wal                 // nil in most histories
	log     []consensus.Mutation // as on disk, in order of decree
	pending []consensus.Mutation // appended, on its way to the disk; decree 0: what came before is forgotten
	writing int                  // so many of them belong to the write under way
	took    uint64               // rounds that it has taken
	reborn  bool                 // it has discarded a replica before
	mixed   bool                 // it did so while the disk of an older one was missing, which the log may not match
	store   int                  // counts the replacements of the store
	stamp   int64                // of scripts' writes
	former  consensus.Promises   // of the replica that the process had before

	stuckLog, stuckBallot bool // these disk operations never complete
	full                  bool // it has no room
	scratch               bool // the next step of a task fails
	badShips, badInstalls int  // so many checkpoints cannot be made, or fetched
	due                   bool // the driver has asked for the next step of the task

	image *image               // the newest snapshot of its disks
	saved []consensus.Mutation // for an operator, outside the replica's directory

	partition
	standing uint64
}

// files are the contents of a replica's directory.
type files struct {
	there   bool
	ballot  proto.Ballot
	applied [][]byte // the store, by decree from 1; what is not flushed goes with the process
	flushed int
	kept    []consensus.Mutation // beside the store
	lineage proto.Lineage

	rolledBack bool // they may lack what was acknowledged, and the replica has not made up for it
	offBranch  bool // the history forked, and the replica has not joined the new branch
}

// partition is a process's volatile state of its replica.
type partition struct {
	fate    *driver.Life // nil: there is none
	claims  driver.Claims
	replica *consensus.Replica // nil when its store is not open
	last    int64              // time of its newest step
	led     bool               // it was primary when that step began
	shown   int                // decrees that were applied when it last did its work
	mayRead bool               // as it was when the reads began that end now
	heard   proto.Ballot       // in messages
	wish    consensus.Ask      // its last request to meta

	record         proto.Ballot         // on its way to the disk
	recordLineage  proto.Lineage        // with it
	undecided      []consensus.Mutation // on their way to the disk
	quarantined    bool                 // its directory is to be kept when it has closed
	discardedEarly bool                 // its discard was ordered before the history forked
	again          consensus.Config     // a configuration that arrived while it was closing
	invited        *envelope            // an invitation that waits until it is open
	tail           []consensus.Mutation // records to append to the log again
	copied         [][]byte             // the store, on another disk
	checkpoint     [][]byte             // of another node
	uses           []use
	unneeded       int64 // since when no configuration names it
	scanning       bool  // a client's scanner is open on the store, which does not count as a use
	placed         bool  // the move under way has tried to put the copy in place

	// What meta has been told.
	reportedFailure  bool
	reportedLearners int

	pinned [Size]bool // learners for which the log is pinned

	reads    []consensus.ReadLog
	ships    []proto.NodeID
	installs []consensus.Install
	ready    int // the beat in which the newest has arrived
}

// serves reports whether the replica is in service.
func (n *node) serves() bool { return n.fate != nil && n.fate.Open() && !n.down && !n.paused }

func (n *node) failed() bool { return n.fate != nil && n.fate.Failed() }

var timing = consensus.DefaultTiming()

// start starts a process from the state on disk.
func (n *node) start() {
	c := n.c
	c.lives++
	n.life, n.restarted = c.lives, n.life != 0
	n.leases = consensus.NewLeases(nodeID(n.id), c.lives, timing, n.clock())
	all := make([]proto.NodeID, 0, Size)
	c.each(func(m *node) { all = append(all, nodeID(m.id)) })
	c.each(func(m *node) {
		if m == n || m.leases != nil && !m.down && len(m.leases.Nodes()) != len(all)-1 {
			m.leases.Watch(all, m.clock())
		}
	})
	switch {
	case !c.real:
	case n.wal == nil:
		n.format()
	case !n.down:
		n.crash(0) // it is ended to start again
	}
	n.down, n.paused, n.standing, n.misled, n.reopened = false, false, 0, false, false
	n.partition, n.former = partition{}, consensus.Promises{}
	n.pending, n.writing = n.pending[:0], 0
	n.recall()
}

func (n *node) step(ev *consensus.Event) {
	if !n.serves() {
		return
	}
	ev.Now, n.last, n.led = n.clock(), n.clock(), n.replica.Role() == consensus.Primary
	if !n.effects.None() { // most steps bring nothing about
		n.effects.Reset()
	}
	n.replica.Step(ev, &n.effects)
	if !n.effects.None() {
		n.carryOut(&n.effects)
	}
	n.c.remembers(n)
	if n.rolledBack && n.replica != nil && n.replica.State().Trusted {
		n.rolledBack = false
	}
}

func (n *node) carryOut(e *consensus.Effects) {
	c := n.c
	if e.Persist > 0 {
		c.printf("%s: persist ballot %d\n", n.name(), e.Persist)
		n.claims.Promise(e.Persist)
	}
	if e.SaveLineage {
		n.claims.Amend()
	}
	if len(e.SaveUndecided) > 0 {
		n.fate.Enter()
		n.undecided = e.SaveUndecided
	}
	if e.StateChanged {
		c.resumes(n)
	}
	for i := range e.Append {
		m := e.Append[i]
		if !c.quiet {
			c.printf("%s: append %d@%d %s\n", n.name(), m.Decree, m.Ballot, m.Batch)
		}
		m.Tokens = nil
		c.noteAppend(n, &m)
		n.append(&m)
		if plantedbug.Is(consensus.SyncSavedEarly) {
			c.mail = append(c.mail, envelope{from: n.id, to: n.id, kind: Saved, life: n.life, m: proto.ReplMessage{Ballot: m.Ballot, Decree: m.Decree}})
		}
	}
	for i := range e.Commit {
		n.commit(&e.Commit[i])
	}
	for _, r := range e.Rejects {
		if !c.quiet {
			c.printf("%s: reject%s %v\n", n.name(), tokenText(r.Tokens), r.Err)
		}
		c.rejected(&r)
	}
	for i := range e.Sends {
		n.send(&e.Sends[i])
	}
	for i := range e.Asks {
		n.ask(&e.Asks[i])
	}
	n.teach(e)
	if e.StateChanged || e.LearnersChanged {
		n.reportedLearners = len(n.replica.State().Learners)
	}
	if e.StateChanged {
		if !c.quiet {
			s := n.replica.State()
			c.printf("%s: is %v of %s\n", n.name(), n.replica.Role(), configText(&s.Config))
		}
		c.leads(n)
	}
	if e.Quarantine != "" {
		c.quarantines(n, e.Quarantine)
		n.fate.Quarantine(e.Quarantine)
		n.Failed()
	}
}

func (n *node) commit(m *consensus.Mutation) {
	c := n.c
	if !c.quiet {
		c.printf("%s: commit %d %s%s\n", n.name(), m.Decree, m.Batch, tokenText(m.Tokens))
	}
	if len(n.applied) != int(m.Decree)-1 {
		c.fail("gap", "%s commits %d after %d", n.name(), m.Decree, len(n.applied))
	}
	if len(n.installs) > 0 {
		c.fail("install", "%s commits %d while its store is replaced", n.name(), m.Decree)
	}
	// The message that deposes a primary may first release it from a promise, and so let it commit.
	asPrimary := n.replica.Role() == consensus.Primary || n.led
	if c.past != nil && n.ballot < n.replica.Ballot() && !asPrimary {
		c.fail("vow", "%s applies decree %d under ballot %d, which a flush would make it forget", n.name(), m.Decree, n.replica.Ballot())
	}
	n.applied = append(n.applied, m.Batch)
	c.committed(n, m.Decree, m.Batch)
	c.checkHolders(n, m.Batch)
	c.answered(n, m)
}

func (n *node) send(s *consensus.Send) {
	c := n.c
	m := envelope{from: n.id, to: index(s.To), kind: Kind(s.Message.Type), m: s.Message}
	c.checkAcknowledgement(n, &m.m)
	c.learns(n, &m.m)
	if m.m.HasChecksum && !c.finalized {
		c.fail("version", "%s sends a checksum, which an old release cannot parse", n.name())
	}
	switch named := m.m.Secondaries; { // the replica will change them; those of the register stay
	case len(named) == 0:
	case slices.Equal(named, c.reg.Secondaries):
		m.m.Secondaries = c.reg.Secondaries
	default:
		m.m.Secondaries = slices.Clone(named)
	}
	if !c.quiet {
		c.printf("%s\n", m.String())
	}
	if plantedbug.Is(consensus.EncodeLate) {
		m.raw = &s.Message
	}
	c.post(&m)
}

func (n *node) ask(a *consensus.Ask) {
	ask := *a
	if !n.c.quiet {
		n.c.printf("%s: ask %v %s %s\n", n.name(), a.Type, nodeName(a.Node), configText(&a.Config))
	}
	n.c.asked(n, &ask)
	n.c.post(&envelope{from: n.id, to: meta, kind: Ask, ask: &ask, asker: n.fate})
}

// teach handles the effects that concern learning, as a primary and as a learner.
func (n *node) teach(e *consensus.Effects) {
	c := n.c
	for _, q := range e.ReadLog {
		c.printf("%s: read log %d..%d for %s\n", n.name(), q.From, q.To, nodeName(q.Learner))
	}
	n.reads = append(n.reads, e.ReadLog...)
	for _, s := range e.SendCheckpoint {
		c.printf("%s: checkpoint for %s\n", n.name(), nodeName(s.Learner))
		n.ships, n.pinned[index(s.Learner)] = append(n.ships, s.Learner), true
	}
	for _, i := range e.Install {
		c.printf("%s: install checkpoint %d from %s\n", n.name(), i.Decree, nodeName(i.From))
	}
	if len(e.Install) > 0 {
		n.installs, n.ready = append(n.installs, e.Install...), c.beats+1<<(c.beats%4)
	}
	for _, l := range e.Release {
		c.printf("%s: release %s\n", n.name(), nodeName(l))
		n.pinned[index(l)] = false
	}
}

// missed tells a node that the process of another one is gone. It asks all others for a sign of
// life.
func (n *node) missed(who int) {
	if n.down || n.paused || who == n.id {
		return
	}
	n.leases.Died(nodeID(who), n.clock())
	n.beacon()
	n.tick()
}

func (n *node) beacon() {
	n.beacons = n.leases.Beacon(n.clock(), n.beacons[:0])
	for i := range n.beacons {
		b := &n.beacons[i]
		n.c.sendLease(n.id, index(b.To), Beacon, &b.Message)
	}
}

// tick skips a calm replica while the leases are unchanged, as drivers do. Every fourth time it
// ticks anyway, to check that the tick has no effect.
func (n *node) tick() {
	if !n.serves() {
		return
	}
	standing := n.leases.Standing(n.clock())
	spare := plantedbug.Is(consensus.SpareTicks)
	calm := (standing == n.standing || spare) && n.replica.Calm()
	n.standing = standing
	if calm && (n.c.beats%4 != 0 || spare) {
		return
	}
	n.step(&consensus.Event{Kind: consensus.EventTick})
	if calm && !n.effects.None() {
		n.c.fail("calm", "%s was calm, and a tick brought %+v", n.name(), n.effects)
	}
}

// rest closes a replica that no configuration has named for a while, in the histories that discard
// such replicas; see discard.
func (n *node) rest() {
	switch {
	case !n.c.tidy || !n.serves() || !n.claims.Unneeded(n.fate, n.replica):
		n.unneeded = 0
	case n.unneeded == 0:
		n.unneeded = n.c.now
	case n.c.now-n.unneeded > int64(timing.Grace):
		n.close()
	}
}
