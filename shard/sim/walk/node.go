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
	c                *Cluster
	id               int
	leases           *consensus.Leases
	effects          consensus.Effects     // of its newest step
	beacons          []consensus.LeaseSend // memory for the next ones
	down             bool
	paused           bool
	pausedAt         int64      // when it was paused
	inbox            []envelope // what came since
	clockOffset      int64      // of its clock
	clockDrift       int64      // of its clock, in twelfths
	processID        uint64
	restartedAt      int64 // when it was started again
	restarted        bool  // this is not its first process
	checksumsEnabled bool  // it knows that the cluster version allows checksums
	closedReplica    bool  // this process has closed a replica
	gotFalseDeath    bool  // this process was wrongly told that a node had died
	lastFault        int64 // time of the last fault

	files                                 // of its replica
	unmounted        *files               // on a disk that is missing; nil: none is
	mountPending     bool                 // the missing disk is coming back
	wal              *wal                 // nil in most histories
	log              []consensus.Mutation // as on disk, in order of decree
	pending          []consensus.Mutation // appended, on its way to the disk; decree 0: what came before is forgotten
	recordsInWrite   int                  // so many of them belong to the write under way
	writeRounds      uint64               // rounds that it has taken
	discardedReplica bool                 // it has discarded a replica before
	logMayMismatch   bool                 // it did so while the disk of an older one was missing, which the log may not match
	storeGeneration  int                  // counts the replacements of the store
	scriptTimestamp  int64                // of scripts' writes
	formerPromises   consensus.Promises   // of the replica that the process had before

	logStalled, ballotStalled   bool // these disk operations never complete
	diskFull                    bool // it has no room
	failNextStep                bool // the next step of a task fails
	sendsToFail, installsToFail int  // so many checkpoints cannot be made, or fetched
	stepPending                 bool // the driver has asked for the next step of the task

	lastSnapshot   *diskImage           // the newest snapshot of its disks
	savedUndecided []consensus.Mutation // for an operator, outside the replica's directory

	replicaState
	leaseStanding uint64
}

// files are the contents of a replica's directory.
type files struct {
	hasFiles    bool
	ballot      proto.Ballot
	applied     [][]byte // the store, by decree from 1; what is not flushed goes with the process
	flushed     int
	keptRecords []consensus.Mutation // beside the store
	lineage     proto.Lineage

	rolledBack bool // they may lack what was acknowledged, and the replica has not made up for it
	offBranch  bool // the history forked, and the replica has not joined the new branch
}

// replicaState is a process's volatile state of its replica.
type replicaState struct {
	lifecycle           *driver.Life // nil: there is none
	claims              driver.Claims
	replica             *consensus.Replica // nil when its store is not open
	lastStepAt          int64              // time of its newest step
	wasPrimary          bool               // it was primary when that step began
	appliedAtRoundStart int                // decrees that were applied when it last did its work
	couldRead           bool               // as it was when the reads began that end now
	heardBallot         proto.Ballot       // in messages
	lastAsk             consensus.Ask      // its last request to meta

	pendingBallot       proto.Ballot         // on its way to the disk
	pendingLineage      proto.Lineage        // with it
	pendingUndecided    []consensus.Mutation // on their way to the disk
	quarantineOnClose   bool                 // its directory is to be kept when it has closed
	discardedBeforeFork bool                 // its discard was ordered before the history forked
	deferredConfig      consensus.Config     // a configuration that arrived while it was closing
	deferredInvite      *envelope            // an invitation that waits until it is open
	toReappend          []consensus.Mutation // records to append to the log again
	storeCopy           [][]byte             // the store, on another disk
	checkpoint          [][]byte             // of another node
	uses                []storeUse
	unneededSince       int64 // since when no configuration names it
	scanning            bool  // a client's scanner is open on the store, which does not count as a use
	triedPlaceCopy      bool  // the move under way has tried to put the copy in place

	// What meta has been told.
	reportedFailure  bool
	reportedLearners int

	pinned [MaxNodes]bool // learners for which the log is pinned

	logReads           []consensus.ReadLog
	checkpointRequests []proto.NodeID
	installs           []consensus.Install
	installTick        int // the beat in which the newest has arrived
}

// isServing reports whether the replica is in service.
func (n *node) isServing() bool {
	return n.lifecycle != nil && n.lifecycle.Open() && !n.down && !n.paused
}

func (n *node) hasFailed() bool { return n.lifecycle != nil && n.lifecycle.Failed() }

var timing = consensus.DefaultTiming()

// start starts a process from the state on disk.
func (n *node) start() {
	c := n.c
	c.lastProcessID++
	n.processID, n.restarted = c.lastProcessID, n.processID != 0
	n.leases = consensus.NewLeases(nodeID(n.id), c.lastProcessID, timing, n.clock())
	all := make([]proto.NodeID, 0, MaxNodes)
	c.eachNode(func(m *node) { all = append(all, nodeID(m.id)) })
	c.eachNode(func(m *node) {
		if m == n || m.leases != nil && !m.down && len(m.leases.Nodes()) != len(all)-1 {
			m.leases.Watch(all, m.clock())
		}
	})
	switch {
	case !c.realLogs:
	case n.wal == nil:
		n.formatWAL()
	case !n.down:
		n.crashWAL(0) // it is ended to start again
	}
	n.down, n.paused, n.leaseStanding, n.gotFalseDeath, n.closedReplica = false, false, 0, false, false
	n.replicaState, n.formerPromises = replicaState{}, consensus.Promises{}
	n.pending, n.recordsInWrite = n.pending[:0], 0
	n.recoverReplica()
}

func (n *node) handleEvent(ev *consensus.Event) {
	if !n.isServing() {
		return
	}
	ev.Now, n.lastStepAt, n.wasPrimary = n.clock(), n.clock(), n.replica.Role() == consensus.Primary
	if !n.effects.None() { // most steps bring nothing about
		n.effects.Reset()
	}
	n.replica.Step(ev, &n.effects)
	if !n.effects.None() {
		n.applyEffects(&n.effects)
	}
	n.c.checkBallotPersisted(n)
	if n.rolledBack && n.replica != nil && n.replica.State().Trusted {
		n.rolledBack = false
	}
}

func (n *node) applyEffects(e *consensus.Effects) {
	c := n.c
	if e.Persist > 0 {
		c.printf("%s: persist ballot %d\n", n.name(), e.Persist)
		n.claims.Promise(e.Persist)
	}
	if e.SaveLineage {
		n.claims.Amend()
	}
	if len(e.SaveUndecided) > 0 {
		n.lifecycle.Enter()
		n.pendingUndecided = e.SaveUndecided
	}
	if e.StateChanged {
		c.checkRoleChange(n)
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
			c.inFlight = append(c.inFlight, envelope{from: n.id, to: n.id, kind: LogSynced, processID: n.processID, msg: proto.ReplMessage{Ballot: m.Ballot, Decree: m.Decree}})
		}
	}
	for i := range e.Commit {
		n.commit(&e.Commit[i])
	}
	for _, r := range e.Rejects {
		if !c.quiet {
			c.printf("%s: reject%s %v\n", n.name(), tokenText(r.Tokens), r.Err)
		}
		c.noteRejected(&r)
	}
	for i := range e.Sends {
		n.send(&e.Sends[i])
	}
	for i := range e.Asks {
		n.sendAsk(&e.Asks[i])
	}
	n.applyLearningEffects(e)
	if e.StateChanged || e.LearnersChanged {
		n.reportedLearners = len(n.replica.State().Learners)
	}
	if e.StateChanged {
		if !c.quiet {
			s := n.replica.State()
			c.printf("%s: is %v of %s\n", n.name(), n.replica.Role(), configText(&s.Config))
		}
		c.checkPrimary(n)
	}
	if e.Quarantine != "" {
		c.checkQuarantine(n, e.Quarantine)
		n.lifecycle.Quarantine(e.Quarantine)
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
	asPrimary := n.replica.Role() == consensus.Primary || n.wasPrimary
	if c.configs != nil && n.ballot < n.replica.Ballot() && !asPrimary {
		c.fail("vow", "%s applies decree %d under ballot %d, which a flush would make it forget", n.name(), m.Decree, n.replica.Ballot())
	}
	n.applied = append(n.applied, m.Batch)
	c.checkCommit(n, m.Decree, m.Batch)
	c.checkHolders(n, m.Batch)
	c.noteAcknowledged(n, m)
}

func (n *node) send(s *consensus.Send) {
	c := n.c
	m := envelope{from: n.id, to: nodeIndex(s.To), kind: Kind(s.Message.Type), msg: s.Message}
	c.checkAcknowledgement(n, &m.msg)
	c.checkLearnRequest(n, &m.msg)
	if m.msg.HasChecksum && !c.checksumsAllowed {
		c.fail("version", "%s sends a checksum, which an old release cannot parse", n.name())
	}
	switch named := m.msg.Secondaries; { // the replica will change them; those of the register stay
	case len(named) == 0:
	case slices.Equal(named, c.register.Secondaries):
		m.msg.Secondaries = c.register.Secondaries
	default:
		m.msg.Secondaries = slices.Clone(named)
	}
	if !c.quiet {
		c.printf("%s\n", m.String())
	}
	if plantedbug.Is(consensus.EncodeLate) {
		m.unencoded = &s.Message
	}
	c.post(&m)
}

func (n *node) sendAsk(a *consensus.Ask) {
	ask := *a
	if !n.c.quiet {
		n.c.printf("%s: ask %v %s %s\n", n.name(), a.Type, nodeName(a.Node), configText(&a.Config))
	}
	n.c.checkAsk(n, &ask)
	n.c.post(&envelope{from: n.id, to: meta, kind: Ask, ask: &ask, asker: n.lifecycle})
}

// applyLearningEffects handles the effects that concern learning, as a primary and as a learner.
func (n *node) applyLearningEffects(e *consensus.Effects) {
	c := n.c
	for _, q := range e.ReadLog {
		c.printf("%s: read log %d..%d for %s\n", n.name(), q.From, q.To, nodeName(q.Learner))
	}
	n.logReads = append(n.logReads, e.ReadLog...)
	for _, s := range e.SendCheckpoint {
		c.printf("%s: checkpoint for %s\n", n.name(), nodeName(s.Learner))
		n.checkpointRequests, n.pinned[nodeIndex(s.Learner)] = append(n.checkpointRequests, s.Learner), true
	}
	for _, i := range e.Install {
		c.printf("%s: install checkpoint %d from %s\n", n.name(), i.Decree, nodeName(i.From))
	}
	if len(e.Install) > 0 {
		n.installs, n.installTick = append(n.installs, e.Install...), c.ticks+1<<(c.ticks%4)
	}
	for _, l := range e.Release {
		c.printf("%s: release %s\n", n.name(), nodeName(l))
		n.pinned[nodeIndex(l)] = false
	}
}

// handleDeathNotice tells a node that the process of another one is gone. It asks all others for a sign of
// life.
func (n *node) handleDeathNotice(peer int) {
	if n.down || n.paused || peer == n.id {
		return
	}
	n.leases.Died(nodeID(peer), n.clock())
	n.sendBeacons()
	n.tick()
}

func (n *node) sendBeacons() {
	n.beacons = n.leases.Beacon(n.clock(), n.beacons[:0])
	for i := range n.beacons {
		b := &n.beacons[i]
		n.c.sendLease(n.id, nodeIndex(b.To), Beacon, &b.Message)
	}
}

// tick skips a calm replica while the leases are unchanged, as drivers do. Every fourth time it
// ticks anyway, to check that the tick has no effect.
func (n *node) tick() {
	if !n.isServing() {
		return
	}
	standing := n.leases.Standing(n.clock())
	spare := plantedbug.Is(consensus.SpareTicks)
	calm := (standing == n.leaseStanding || spare) && n.replica.Calm()
	n.leaseStanding = standing
	if calm && (n.c.ticks%4 != 0 || spare) {
		return
	}
	n.handleEvent(&consensus.Event{Kind: consensus.EventTick})
	if calm && !n.effects.None() {
		n.c.fail("calm", "%s was calm, and a tick brought %+v", n.name(), n.effects)
	}
}

// closeIfUnneeded closes a replica that no configuration has named for a while, in the histories that discard
// such replicas; see discard.
func (n *node) closeIfUnneeded() {
	switch {
	case !n.c.discardUnneeded || !n.isServing() || !n.claims.Unneeded(n.lifecycle, n.replica):
		n.unneededSince = 0
	case n.unneededSince == 0:
		n.unneededSince = n.c.now
	case n.c.now-n.unneededSince > int64(timing.Grace):
		n.close()
	}
}
