package walk

import (
	"cmp"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// This file handles configurations from the register and messages from other members.

// newLifecycle starts opening the replica on disk, or creating an empty one.
func (n *node) newLifecycle() {
	life := driver.New()
	n.replicaState = replicaState{lifecycle: &life, claims: driver.Claims{Self: nodeID(n.id)}, deferredInvite: n.deferredInvite}
	n.claims.Restore(n.ballot)
}

// recoverReplica opens the replica that a starting process finds. Log records of a replica that was
// set aside are dropped.
func (n *node) recoverReplica() {
	switch {
	case n.hasFiles && n.diskFull:
		n.newLifecycle()
		n.lifecycle.Turn(driver.Recover)
		n.lifecycle.Suspend()
	case n.hasFiles:
		n.newLifecycle()
		n.open(n.log, n.restarted)
	case n.unmounted != nil:
		n.markMissing()
	case n.wal != nil || len(n.log) > 0: // the real log may remember a partition without holding records of it
		n.forgetLog()
	}
}

// markMissing marks a replica whose files are missing as failed. The log keeps its records.
func (n *node) markMissing() {
	n.newLifecycle()
	n.lifecycle.End("there is no data")
	n.Failed()
}

// mount brings a missing disk back. Its replica is dropped if there is a newer one by now.
func (n *node) mount() {
	old := n.unmounted
	switch {
	case old == nil || n.hasFiles:
	case n.lifecycle != nil && n.lifecycle.Busy():
		return
	case n.lifecycle == nil:
		n.files = *old
	default:
		wanted, kept := *n.claims.Wanted(), n.keptRecords
		n.files = *old
		n.newLifecycle()
		n.claims.Succeed(wanted)
		if n.keptRecords == nil {
			n.keptRecords = kept // these were saved while the disk was missing
		}
		n.lifecycle.Turn(driver.Recover)
		if n.keptRecords != nil {
			n.lifecycle.Turn(driver.Regain)
		}
		n.Do(n.lifecycle.Step())
	}
	n.unmounted, n.mountPending = nil, false
}

// handleConfig handles a configuration from the register, or a refusal.
func (n *node) handleConfig(to *consensus.Config) {
	named := to.Has(nodeID(n.id))
	switch {
	case n.down || n.paused:
		return
	case to.Ballot == 0:
		n.handleEvent(&consensus.Event{Kind: consensus.EventAskRefused})
		return
	case n.lifecycle != nil:
	case !named:
		return
	case n.hasFiles:
		n.newLifecycle()
		n.Do(n.lifecycle.Step())
	default: // an empty replica would silently lose its data
		n.markMissing()
	}
	n.updateClusterVersion()
	switch n.claims.Told(n.lifecycle, n.replica, *to) {
	case driver.Later:
		n.deferredConfig = *to
	case driver.GiveUp:
		n.beginTask(driver.SetAside)
	case driver.Act:
		n.adopt()
	}
}

// adopt passes the assigned configuration to a serving replica.
func (n *node) adopt() {
	if n.lifecycle != nil && n.isServing() {
		n.claims.Adopt(n.lifecycle, n)
	}
}

// Step passes an event from the driver to the replica.
func (n *node) Step(ev *consensus.Event) { n.handleEvent(ev) }

// WriteRecord starts writing a ballot, and holds the store meanwhile.
func (n *node) WriteRecord(b proto.Ballot) {
	n.lifecycle.Enter()
	n.pendingBallot, n.pendingLineage = b, n.claims.Lineage(n.replica, n.lineage)
}

// completeBallotWrite persists the pending ballot and its lineage, if there is one.
func (n *node) completeBallotWrite() {
	if n.pendingBallot > 0 {
		followed := n.followedBallot()
		n.ballot, n.lineage, n.pendingBallot = max(n.ballot, n.pendingBallot), n.pendingLineage, 0
		n.lineage.Followed = max(n.lineage.Followed, followed)
	}
}

// followedBallot returns the last ballot in which the replica took part, according to its disk.
func (f *files) followedBallot() proto.Ballot { return cmp.Or(f.lineage.Followed, f.ballot) }

// raiseBallotToLog raises the persisted ballot to the highest one in the log.
func (n *node) raiseBallotToLog() {
	if b := n.durableBallot(); b > n.ballot {
		n.ballot, n.lineage.Followed = b, 0
	}
}

// completeMetadataWrites completes the pending writes of ballots and of undecided mutations.
func (n *node) completeMetadataWrites() {
	if n.pendingUndecided != nil {
		n.finishUndecided()
	}
	for n.adopt(); n.pendingBallot > 0; n.adopt() {
		b := n.pendingBallot
		n.completeBallotWrite()
		n.claims.Written(b)
		n.lifecycle.Leave()
		if !n.lifecycle.Open() {
			n.lifecycle.StartReady(n)
			return
		}
	}
	if n.lifecycle != nil {
		n.lifecycle.StartReady(n)
	}
}

// receive handles a replication message.
func (n *node) receive(e *envelope) {
	if n.down || n.paused {
		return
	}
	if e.unencoded != nil {
		e.msg = *e.unencoded
	}
	n.heardBallot = max(n.heardBallot, e.msg.Ballot)
	if e.msg.Type == proto.ReplAbsent {
		n.c.nodes[e.from].lastFault = n.c.now // it may be old news
	}
	switch {
	case e.msg.Type == proto.ReplLearnInvite && (n.lifecycle == nil || !n.lifecycle.Open()):
		n.handleInvite(e)
	case n.lifecycle == nil || n.hasFailed():
		if answer, ok := consensus.Absent(&e.msg); ok && !plantedbug.Is(consensus.NeverAbsent) {
			n.send(&consensus.Send{To: nodeID(e.from), Message: answer})
		}
	case !n.lifecycle.Open(): // the sender repeats it
	case (e.msg.Type == proto.ReplPrepare || e.msg.Type == proto.ReplLearnData) && !n.logHasRoom(e.msg.Batch): // likewise
	default:
		n.handleEvent(&consensus.Event{Kind: consensus.EventMessage, Node: nodeID(e.from), Message: &e.msg})
	}
}

// handleInvite creates a replica for a primary that invites this node to learn. It keeps the
// invitation until the replica is open.
func (n *node) handleInvite(e *envelope) {
	if n.hasFailed() && !n.claims.MayRecreate(n.replica, nodeID(e.from), e.msg.Ballot) {
		n.send(&consensus.Send{To: nodeID(e.from), Message: proto.ReplMessage{Type: proto.ReplAbsent, GPID: gpid, Ballot: e.msg.Ballot}})
		return
	}
	kept := *e
	n.deferredInvite = &kept
	switch {
	case n.lifecycle == nil:
		n.newLifecycle()
		if !n.hasFiles {
			n.lifecycle.Turn(driver.Make)
		}
		n.Do(n.lifecycle.Step())
	case n.hasFailed():
		n.beginTask(driver.SetAside)
	}
}

// askForTransfer asks meta to make another member primary, when this node is the primary in the
// register but cannot serve. A replica that is opened later may be serving when the ask is granted;
// its successor has then confirmed it, and waits for its leases.
func (n *node) askForTransfer() {
	for _, m := range n.c.register.Secondaries {
		if ask, ok := driver.Transfer(nodeID(n.id), n.c.register, m); ok && n.c.nodes[nodeIndex(m)].isServing() {
			n.c.post(&envelope{from: n.id, to: meta, kind: Ask, ask: &ask})
			return
		}
	}
}
