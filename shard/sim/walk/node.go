package walk

import (
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// node is a machine with its disks and its current process. A crash keeps log and the flushed part
// of files, resets replicaState, and may persist any prefix of pending. A node is never both down
// and paused. Times are values of Cluster.now.
type node struct {
	c        *Cluster
	id       int
	leases   *consensus.Leases
	effects  consensus.Effects     // These are the effects of the latest event.
	beacons  []consensus.LeaseSend // sendBeacons reuses this buffer.
	down     bool
	paused   bool
	pausedAt int64
	inbox    []envelope // These messages arrived during the pause.
	// The node's clock is ahead by clockOffset nanoseconds, and by clockDrift (-1, 0 or 1) twelfths
	// of the true time.
	clockOffset      int64
	clockDrift       int64
	processID        uint64 // It is unique in the cluster, and 0 before the first start.
	restartedAt      int64
	restarted        bool  // The current process is not the first one.
	checksumsEnabled bool  // The node knows that the cluster version allows checksums.
	closedReplica    bool  // The current process has closed a replica.
	gotFalseDeath    bool  // The current process was wrongly told that a node had died.
	lastFault        int64 // This is the time of the node's latest fault, or 0 without one.

	files
	// unmounted holds the files of a replica whose disk is missing. It is nil if no disk is.
	unmounted    *files
	mountPending bool // The missing disk returns as soon as possible.
	wal          *wal // It is nil unless Cluster.realLogs is set.
	// log is the model of the durable log, in order of decree.
	log []consensus.Mutation
	// pending holds the appended records that are not durable yet. A record with decree 0 stands
	// for a Forget, which drops all earlier records.
	pending []consensus.Mutation
	// While the node is up, recordsInWrite is the length of the prefix of pending that is being
	// written, or 0.
	recordsInWrite   int
	writeRounds      uint64 // It counts the rounds since that write began.
	discardedReplica bool   // The node has removed a replica's files at some time.
	// logMayMismatch is set if the log may belong to another replica than the store, because a disk
	// was missing or restored alone. A failure to open the replica is then no violation.
	logMayMismatch  bool
	storeGeneration int   // It counts the replacements of the store.
	scriptTimestamp int64 // This is the timestamp of a script's latest write.
	// formerPromises passes the promises of a closed replica to its successor in the same process.
	formerPromises consensus.Promises

	logStalled, ballotStalled   bool // These writes do not complete while the flag is set.
	diskFull                    bool
	failNextStep                bool // The next step of a driver task fails.
	sendsToFail, installsToFail int  // This many checkpoint transfers fail at either end.
	stepPending                 bool // The driver waits for the next step of its task.

	lastSnapshot *diskImage // RollBack restores this image, unless it is nil.
	// savedUndecided holds the mutations that were saved for an operator. They outlive the replica.
	savedUndecided []consensus.Mutation

	replicaState
	leaseStanding uint64 // This is the result of Leases.Standing at the latest tick.
}

// files are the contents of a replica's directory. The zero value means that there is none.
type files struct {
	hasFiles bool
	ballot   proto.Ballot // This is the persisted ballot; the log may have a higher one.
	// applied is the store: applied[i] is the batch of decree i+1. Only the first flushed batches
	// survive a crash, and flushed never exceeds len(applied).
	applied [][]byte
	flushed int
	// keptRecords are the log records that a closed or salvaged replica has saved beside its store.
	// They are nil once they are back in the log.
	keptRecords []consensus.Mutation
	lineage     proto.Lineage

	// rolledBack is set from a rollback until the replica is trusted again. Meanwhile the files may
	// lack acknowledged writes.
	rolledBack bool
	offBranch  bool // The history has forked, and the replica has not joined the new branch.
}

// replicaState is the volatile state of a node's replica. It is reset when the process or the
// replica ends.
type replicaState struct {
	lifecycle *driver.Life // It is nil if the process has no replica.
	claims    driver.Claims
	replica   *consensus.Replica // It is nil until the store is open.
	// lastStepAt is the node's clock at the latest event, and wasPrimary the role before that
	// event.
	lastStepAt int64
	wasPrimary bool
	// appliedAtRoundStart and couldRead are outdated values of len(applied) and of MayRead. Only
	// planted bugs use them.
	appliedAtRoundStart int
	couldRead           bool
	heardBallot         proto.Ballot  // This is the highest ballot in any received message.
	lastAsk             consensus.Ask // It lets checkAccusation recognize a repeated ask.

	// pendingBallot and pendingLineage are being written to the disk, unless the ballot is 0.
	pendingBallot       proto.Ballot
	pendingLineage      proto.Lineage
	pendingUndecided    []consensus.Mutation // These are being written to savedUndecided.
	quarantineOnClose   bool                 // The directory of a discarded replica is kept.
	discardedBeforeFork bool                 // The discard was ordered before any fork.
	deferredConfig      consensus.Config     // It arrived while the replica was closing.
	deferredInvite      *envelope            // It waits for the replica, and survives its end.
	toReappend          []consensus.Mutation // These kept records are not in the log yet.
	storeCopy           [][]byte             // A move has copied this store to another disk.
	checkpoint          [][]byte             // This fetched checkpoint will replace the store.
	uses                []storeUse
	unneededSince       int64 // This is a Cluster.now, or 0 while the replica is needed.
	scanning            bool  // A client's scanner is open, which does not count as a use.
	triedPlaceCopy      bool  // The current move has tried to put storeCopy in place.

	// Meta knows only these reports, not the state of the replica.
	reportedFailure  bool
	reportedLearners int

	pinned [MaxNodes]bool // The log is pinned for these learners.

	// The replica has requested these operations, and the node has not executed them yet. The
	// installs wait until Cluster.ticks reaches installTick.
	logReads           []consensus.ReadLog
	checkpointRequests []proto.NodeID
	installs           []consensus.Install
	installTick        int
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
		n.crashWAL(0) // a restart of a running node is a crash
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
	if !n.effects.None() { // most events have no effects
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
	switch named := m.msg.Secondaries; { // the replica reuses its slice; the register does not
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

// handleDeathNotice notifies a node that the process of a peer has ended. The node then sends
// beacons to find out which peers are alive.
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

// closeIfUnneeded closes a replica that has been unneeded for a grace period, if
// Cluster.discardUnneeded is set.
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
