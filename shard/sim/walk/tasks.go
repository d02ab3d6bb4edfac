package walk

import (
	"errors"
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Package driver controls the lifecycle of a replica, here as on servers. This file implements its
// steps.

// Do executes the steps of a task at once in a scripted cluster. In a history each takes a round of
// work, so that a fault may occur between any two.
func (n *node) Do(s driver.Step) {
	n.stepPending = true
	if n.isScripted() {
		n.runTaskStep(s)
	}
}

func (n *node) isScripted() bool { return n.c.configs == nil }

// runTaskStep executes a step, or leaves it pending for the next round.
func (n *node) runTaskStep(s driver.Step) {
	switch {
	case s == driver.Nothing:
		return
	case n.failNextStep && s != driver.Forget: // Forget only notifies the log, and cannot fail
		n.failNextStep = false
		if s == driver.PlaceCopy {
			n.triedPlaceCopy = true
			n.finishTaskStep("") // it stays where it is
			return
		}
		n.finishTaskStep("a scratch")
		return
	}
	if n.scanning && (s == driver.SwapStore || s == driver.PlaceCopy || s == driver.ShutStore) {
		n.c.fail("use", "%s closes its store under an open scanner", n.name())
	}
	switch s {
	case driver.OpenStore:
		n.openStore()
		return
	case driver.Append:
		if err := n.reappendKept(); errors.Is(err, mutlog.ErrBusy) || errors.Is(err, mutlog.ErrFull) {
			return
		} else if err != nil {
			n.finishTaskStep(err.Error())
			return
		}
	case driver.DropKept:
		n.keptRecords = nil
	case driver.Forget:
		n.forgetLog()
	case driver.Sync:
		if n.isScripted() {
			n.persistRecords(len(n.pending))
			n.recordsInWrite = 0
		}
		if len(n.pending) > 0 {
			return
		}
	case driver.SwapStore:
		if n.diskFull && n.lifecycle.Suspend() {
			return
		}
		n.swapStore()
	case driver.PlaceCopy:
		n.placeCopy()
	case driver.ShutStore:
		n.closeStore()
	case driver.PutAway:
		n.c.checkSetAside(n, n.lifecycle.Doing() == driver.Quarantine)
		n.removeFiles()
	case driver.SaveLog:
		if n.keptRecords == nil { // otherwise the saved records include all that the log can have
			n.keptRecords = n.liveRecords()
		}
	}
	n.finishTaskStep("")
}

func (n *node) finishTaskStep(reason string) {
	life, task := n.lifecycle, n.lifecycle.Doing()
	n.stepPending = false
	life.Done(n, reason)
	if task == driver.Salvage && reason == "" && life.Doing() == driver.None {
		n.c.checkLogReleased(n, "been salvaged")
	}
}

// Prepare closes the scanners.
func (n *node) Prepare(driver.Task) bool {
	n.scanning = false
	return true
}

// Failed reports the replica to meta, which has the group go on without it.
func (n *node) Failed() { n.reportedFailure, n.scanning = true, false }

// Serve delivers the input that had to wait.
func (n *node) Serve(after driver.Task) {
	switch after {
	case driver.Install:
		n.handleEvent(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: proto.Decree(n.flushed), Checksum: n.c.checksumOf(n.applied)})
	case driver.Move:
		if !n.triedPlaceCopy {
			n.c.fail("task", "%s ends a move without having tried the other disk", n.name())
		}
		n.triedPlaceCopy = false
		n.noteFlushed()
	case driver.TakeBack:
		if n.keptRecords != nil {
			n.c.fail("task", "%s serves with records beside its store that its log may replace", n.name())
		}
	}
	n.adopt()
	n.receiveDeferredInvite()
}

// Gone resets the state of a replica that has ended, and reopens or removes it if required.
func (n *node) Gone(after driver.Task) {
	switch {
	case (after == driver.SetAside || after == driver.Quarantine) && n.hasFiles:
		n.c.fail("task", "%s has given up its replica and left the directory in place", n.name())
	case after == driver.SetAside || n.replica != nil:
		n.c.checkLogReleased(n, "ended")
	}
	next, config, invite := n.lifecycle.Next(), n.deferredConfig, n.deferredInvite
	if next == driver.ThrowAway && n.hasFiles {
		n.c.checkSetAside(n, n.quarantineOnClose)
	}
	if n.replica != nil {
		n.formerPromises, n.closedReplica = n.replica.Promises(), true
	}
	n.replicaState = replicaState{deferredInvite: invite}
	switch {
	case next == driver.Reopen:
		n.handleConfig(&config)
	case next == driver.ThrowAway && n.hasFiles:
		n.removeFiles()
	}
	n.receiveDeferredInvite()
}

// removeFiles removes the replica's files.
func (n *node) removeFiles() {
	n.files, n.discardedReplica, n.logMayMismatch = files{}, true, n.unmounted != nil
	if n.wal != nil {
		n.wal.mayHaveOrphans = true
	}
}

// receiveDeferredInvite handles an invitation that had to wait for the replica.
func (n *node) receiveDeferredInvite() {
	if e := n.deferredInvite; e != nil {
		n.deferredInvite = nil
		n.receive(e)
	}
}

// close takes the replica out of service; its files stay.
func (n *node) close() {
	if n.lifecycle != nil && n.lifecycle.Close() {
		n.lifecycle.StartReady(n)
	}
}

// beginTask starts a task for a failed replica, if that is possible now.
func (n *node) beginTask(t driver.Task) {
	if n.lifecycle.Begin(t) {
		n.Do(n.lifecycle.Step())
	}
}

// openStore creates or opens the store. The unflushed records of a closed replica are beside its
// store and not in the log; a replica that is opened late has to read the log.
func (n *node) openStore() {
	if n.lifecycle.Doing() == driver.Recover {
		n.lifecycle.Turn(driver.Load)
		n.open(n.liveRecords(), true)
		return
	}
	n.hasFiles = true
	n.open(nil, n.lifecycle.Doing() != driver.Make)
}

// open builds the replica from the store and the records that follow it.
func (n *node) open(log []consensus.Mutation, recovered bool) {
	tail, logged, err := driver.Join(proto.Decree(n.flushed), n.keptRecords, log[n.countFlushed(log):])
	if err == nil {
		err = driver.CheckHistory(n.c.checksumOf(n.applied[:n.flushed]), tail)
	}
	switch {
	case n.wal != nil && n.wal.spoiled != "":
		n.finishTaskStep(n.wal.spoiled)
		return
	case err != nil && n.logMayMismatch:
		n.finishTaskStep(err.Error())
		return
	case err != nil:
		n.c.fail("hole", "%s: %v", n.name(), err)
		return
	}
	n.raiseBallotToLog() // the ballot must survive a Forget of the log
	n.claims.Restore(n.ballot)
	r := consensus.Restored{Promises: n.formerPromises, Ballot: n.ballot, Lineage: n.lineage, Durable: proto.Decree(n.flushed)}
	if plantedbug.Is(consensus.ForgetBallot) {
		n.ballot, r.Ballot = 0, 0
	}
	known := driver.Decided(tail)
	if plantedbug.Is(consensus.ApplyTail) {
		known = len(tail)
	}
	n.applied = n.applied[:n.flushed]
	for i := range tail {
		r.Timestamp = max(r.Timestamp, tail[i].Timestamp)
		if i < known {
			n.applied = append(n.applied, tail[i].Batch)
			n.c.checkCommit(n, tail[i].Decree, tail[i].Batch)
		}
	}
	r.Committed, r.Log = proto.Decree(len(n.applied)), tail[known:]
	r.Checksum, r.Recovered = n.c.checksumOf(n.applied), recovered
	if n.keptRecords != nil { // committed records then need no log
		n.flushed, r.Durable = len(n.applied), r.Committed
	}
	n.replica = consensus.NewReplica(gpid, nodeID(n.id), consensus.Limits{InFlight: 64, History: 64}, r)
	if n.checksumsEnabled {
		n.replica.EnableChecksums()
	}
	n.replica.Attach(n.leases, timing)
	if !plantedbug.Is(consensus.MembersUnsaid) {
		n.replica.SetMembers(n.c.wantMembers, n.c.minMembers)
	}
	if n.keptRecords == nil {
		n.finishTaskStep("")
		return
	}
	for _, m := range r.Log {
		if m.Decree > logged {
			n.toReappend = append(n.toReappend, m)
		}
	}
	n.lifecycle.Turn(driver.TakeBack)
	n.stepPending = true
}

// unflushedRecords returns the log records that the store, which may be on a missing disk, lacks
// after a restart.
func (n *node) unflushedRecords(log []consensus.Mutation) []consensus.Mutation {
	return append([]consensus.Mutation{}, log[n.countFlushed(log):]...)
}

// countFlushed counts the log records that the store already has.
func (n *node) countFlushed(log []consensus.Mutation) int {
	stored := n.flushed
	if !n.hasFiles && n.unmounted != nil {
		stored = n.unmounted.flushed
	}
	at := slices.IndexFunc(log, func(m consensus.Mutation) bool { return int(m.Decree) > stored })
	if at < 0 {
		return len(log)
	}
	return at
}

// reappendKept appends the kept records to the log, as far as it has room.
func (n *node) reappendKept() error {
	for ; len(n.toReappend) > 0; n.toReappend = n.toReappend[1:] {
		if n.wal != nil {
			if err := n.wal.log.Check(gpid, len(n.toReappend[0].Batch)); err != nil {
				return err
			}
		}
		n.append(&n.toReappend[0])
	}
	return nil
}

// swapStore replaces the store with the checkpoint.
func (n *node) swapStore() {
	n.storeGeneration++
	n.applied, n.flushed = n.checkpoint, len(n.checkpoint)
	n.c.noteCheckpoint(n)
	if len(n.unflushedRecords(n.log)) > 0 {
		n.c.fail("task", "after a crash %s would replay records of its old store onto the checkpoint", n.name())
	}
	if n.lifecycle.State() == driver.Closing { // its prepared mutations belong to the old store
		d := proto.Decree(n.flushed)
		n.replica = consensus.NewReplica(gpid, nodeID(n.id), consensus.Limits{}, consensus.Restored{
			Promises: n.replica.Promises(), Ballot: n.ballot, Lineage: n.replica.Lineage(), Durable: d, Committed: d,
		})
	}
}

// closeStore closes the store, and saves the uncommitted records beside it.
func (n *node) closeStore() {
	if slices.ContainsFunc(n.pending, func(m consensus.Mutation) bool { return m.Decree > 0 }) {
		n.c.fail("task", "%s reads its undecided records from the log before they are written", n.name())
	}
	n.flushed = len(n.applied)
	if tail := n.liveRecords(); len(tail) > 0 && !plantedbug.Is(consensus.KeepNoTail) {
		n.keptRecords = tail
	}
}

// beginMove begins to copy a secondary to another disk of its node.
func (n *node) beginMove() {
	if n.isServing() && n.replica.Role() == consensus.Secondary && n.lifecycle.Want(driver.Move) {
		n.storeCopy = slices.Clone(n.applied)
		n.lifecycle.StartReady(n)
	}
}

// placeCopy replaces the store with its copy, if the log has the records that the copy lacks.
// Otherwise the replica stays where it is.
func (n *node) placeCopy() {
	n.triedPlaceCopy = true
	log := n.log
	if n.wal != nil {
		log = n.wal.read(proto.Decree(len(n.storeCopy)+1), proto.Decree(len(n.applied)))
	}
	for _, m := range log {
		if int(m.Decree) == len(n.storeCopy)+1 && len(n.storeCopy) < len(n.applied) {
			n.storeCopy = append(n.storeCopy, m.Batch)
		}
	}
	if len(n.storeCopy) == len(n.applied) && !n.diskFull {
		n.storeGeneration++
		n.applied, n.flushed, n.ballot = n.storeCopy, len(n.storeCopy), n.claims.Durable()
		n.lineage = n.claims.Lineage(n.replica, n.lineage)
	}
}

// storeUse is a reader or copier that holds the store for a while.
type storeUse struct {
	endTick    int // The use ends when Cluster.ticks reaches this value.
	generation int // node.storeGeneration must keep this value until then.
}

// beginUse begins a use of the store, if that is allowed.
func (n *node) beginUse(beats int) {
	if n.lifecycle != nil && n.lifecycle.Enter() {
		n.uses = append(n.uses, storeUse{n.c.ticks + beats, n.storeGeneration})
	}
}

// endExpiredUses ends the uses whose time is over, and checks that they kept their store.
func (n *node) endExpiredUses() {
	for i := 0; i < len(n.uses); {
		u := n.uses[i]
		if u.endTick > n.c.ticks {
			i++
			continue
		}
		if u.generation != n.storeGeneration {
			n.c.fail("use", "%s has replaced a store that is in use", n.name())
		}
		n.uses = slices.Delete(n.uses, i, i+1)
		n.lifecycle.Leave()
		if len(n.uses) == 0 {
			n.lifecycle.StartReady(n)
		}
	}
}
