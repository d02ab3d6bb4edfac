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

// Do does the steps of a task at once where a script leads the cluster by hand. In a history each
// takes a round of work, so that something may happen between any two.
func (n *node) Do(s driver.Step) {
	n.due = true
	if n.byHand() {
		n.do(s)
	}
}

func (n *node) byHand() bool { return n.c.past == nil }

// do carries out a step, or comes back to it in the next round.
func (n *node) do(s driver.Step) {
	switch {
	case s == driver.Nothing:
		return
	case n.scratch && s != driver.Forget: // Forget only notifies the log, and cannot fail
		n.scratch = false
		if s == driver.PlaceCopy {
			n.placed = true
			n.done("") // it stays where it is
			return
		}
		n.done("a scratch")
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
		if err := n.takeBack(); errors.Is(err, mutlog.ErrBusy) || errors.Is(err, mutlog.ErrFull) {
			return
		} else if err != nil {
			n.done(err.Error())
			return
		}
	case driver.DropKept:
		n.kept = nil
	case driver.Forget:
		n.forget()
	case driver.Sync:
		if n.byHand() {
			n.write(len(n.pending))
			n.writing = 0
		}
		if len(n.pending) > 0 {
			return
		}
	case driver.SwapStore:
		if n.full && n.fate.Suspend() {
			return
		}
		n.swap()
	case driver.PlaceCopy:
		n.place()
	case driver.ShutStore:
		n.shut()
	case driver.PutAway:
		n.c.setsAside(n, n.fate.Doing() == driver.Quarantine)
		n.putAway()
	case driver.SaveLog:
		if n.kept == nil { // otherwise the saved records include all that the log can have
			n.kept = n.held()
		}
	}
	n.done("")
}

func (n *node) done(reason string) {
	life, task := n.fate, n.fate.Doing()
	n.due = false
	life.Done(n, reason)
	if task == driver.Salvage && reason == "" && life.Doing() == driver.None {
		n.c.released(n, "been salvaged")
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
		n.step(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: proto.Decree(n.flushed), Checksum: n.c.checksumOf(n.applied)})
	case driver.Move:
		if !n.placed {
			n.c.fail("task", "%s ends a move without having tried the other disk", n.name())
		}
		n.placed = false
		n.noteFlushed()
	case driver.TakeBack:
		if n.kept != nil {
			n.c.fail("task", "%s serves with records beside its store that its log may replace", n.name())
		}
	}
	n.adopt()
	n.accept()
}

// Gone ends a replica.
func (n *node) Gone(after driver.Task) {
	switch {
	case (after == driver.SetAside || after == driver.Quarantine) && n.there:
		n.c.fail("task", "%s has given up its replica and left the directory in place", n.name())
	case after == driver.SetAside || n.replica != nil:
		n.c.released(n, "ended")
	}
	next, again, invited := n.fate.Next(), n.again, n.invited
	if next == driver.ThrowAway && n.there {
		n.c.setsAside(n, n.quarantined)
	}
	if n.replica != nil {
		n.former, n.reopened = n.replica.Promises(), true
	}
	n.partition = partition{invited: invited}
	switch {
	case next == driver.Reopen:
		n.told(&again)
	case next == driver.ThrowAway && n.there:
		n.putAway()
	}
	n.accept()
}

// putAway removes the replica's files.
func (n *node) putAway() {
	n.files, n.reborn, n.mixed = files{}, true, n.lost != nil
	if n.wal != nil {
		n.wal.orphans = true
	}
}

// accept takes an invitation that had to wait.
func (n *node) accept() {
	if e := n.invited; e != nil {
		n.invited = nil
		n.receive(e)
	}
}

// close takes the replica out of service; its files stay.
func (n *node) close() {
	if n.fate != nil && n.fate.Close() {
		n.fate.StartReady(n)
	}
}

// give starts a task for a failed replica, if that is possible now.
func (n *node) give(t driver.Task) {
	if n.fate.Begin(t) {
		n.Do(n.fate.Step())
	}
}

// openStore creates or opens the store. The unflushed records of a closed replica are beside its
// store and not in the log; a replica that is opened late has to read the log.
func (n *node) openStore() {
	if n.fate.Doing() == driver.Recover {
		n.fate.Turn(driver.Load)
		n.open(n.held(), true)
		return
	}
	n.there = true
	n.open(nil, n.fate.Doing() != driver.Make)
}

// open builds the replica from the store and the records that follow it.
func (n *node) open(log []consensus.Mutation, recovered bool) {
	tail, logged, err := driver.Join(proto.Decree(n.flushed), n.kept, log[n.stored(log):])
	if err == nil {
		err = driver.CheckHistory(n.c.checksumOf(n.applied[:n.flushed]), tail)
	}
	switch {
	case n.wal != nil && n.wal.spoiled != "":
		n.done(n.wal.spoiled)
		return
	case err != nil && n.mixed:
		n.done(err.Error())
		return
	case err != nil:
		n.c.fail("hole", "%s: %v", n.name(), err)
		return
	}
	n.keepBallot() // its record knows that now, whatever becomes of the log
	n.claims.Restore(n.ballot)
	r := consensus.Restored{Promises: n.former, Ballot: n.ballot, Lineage: n.lineage, Durable: proto.Decree(n.flushed)}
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
			n.c.committed(n, tail[i].Decree, tail[i].Batch)
		}
	}
	r.Committed, r.Log = proto.Decree(len(n.applied)), tail[known:]
	r.Checksum, r.Recovered = n.c.checksumOf(n.applied), recovered
	if n.kept != nil { // committed records then need no log
		n.flushed, r.Durable = len(n.applied), r.Committed
	}
	n.replica = consensus.NewReplica(gpid, nodeID(n.id), consensus.Limits{InFlight: 64, History: 64}, r)
	if n.finalized {
		n.replica.EnableChecksums()
	}
	n.replica.Attach(n.leases, timing)
	if !plantedbug.Is(consensus.MembersUnsaid) {
		n.replica.SetMembers(n.c.want, n.c.min)
	}
	if n.kept == nil {
		n.done("")
		return
	}
	for _, m := range r.Log {
		if m.Decree > logged {
			n.tail = append(n.tail, m)
		}
	}
	n.fate.Turn(driver.TakeBack)
	n.due = true
}

// behind returns the log records that the store, which may be on a missing disk, lacks after a
// restart.
func (n *node) behind(log []consensus.Mutation) []consensus.Mutation {
	return append([]consensus.Mutation{}, log[n.stored(log):]...)
}

// stored counts the log records that the store already has.
func (n *node) stored(log []consensus.Mutation) int {
	stored := n.flushed
	if !n.there && n.lost != nil {
		stored = n.lost.flushed
	}
	at := slices.IndexFunc(log, func(m consensus.Mutation) bool { return int(m.Decree) > stored })
	if at < 0 {
		return len(log)
	}
	return at
}

// takeBack appends the saved records to the log, as far as it has room.
func (n *node) takeBack() error {
	for ; len(n.tail) > 0; n.tail = n.tail[1:] {
		if n.wal != nil {
			if err := n.wal.log.Check(gpid, len(n.tail[0].Batch)); err != nil {
				return err
			}
		}
		n.append(&n.tail[0])
	}
	return nil
}

// swap puts the checkpoint in the place of the store.
func (n *node) swap() {
	n.store++
	n.applied, n.flushed = n.checkpoint, len(n.checkpoint)
	n.c.noteCheckpoint(n)
	if len(n.behind(n.log)) > 0 {
		n.c.fail("task", "after a crash %s would replay records of its old store onto the checkpoint", n.name())
	}
	if n.fate.State() == driver.Closing { // what it had prepared went with the old store
		d := proto.Decree(n.flushed)
		n.replica = consensus.NewReplica(gpid, nodeID(n.id), consensus.Limits{}, consensus.Restored{
			Promises: n.replica.Promises(), Ballot: n.ballot, Lineage: n.replica.Lineage(), Durable: d, Committed: d,
		})
	}
}

// shut closes the store, and saves the uncommitted records beside it.
func (n *node) shut() {
	if slices.ContainsFunc(n.pending, func(m consensus.Mutation) bool { return m.Decree > 0 }) {
		n.c.fail("task", "%s reads its undecided records from the log before they are written", n.name())
	}
	n.flushed = len(n.applied)
	if tail := n.held(); len(tail) > 0 && !plantedbug.Is(consensus.KeepNoTail) {
		n.kept = tail
	}
}

// move begins to copy a secondary to another disk of its node.
func (n *node) move() {
	if n.serves() && n.replica.Role() == consensus.Secondary && n.fate.Want(driver.Move) {
		n.copied = slices.Clone(n.applied)
		n.fate.StartReady(n)
	}
}

// place replaces the store with its copy, if the log has the records that the copy lacks. Otherwise
// the replica stays where it is.
func (n *node) place() {
	n.placed = true
	log := n.log
	if n.wal != nil {
		log = n.wal.read(proto.Decree(len(n.copied)+1), proto.Decree(len(n.applied)))
	}
	for _, m := range log {
		if int(m.Decree) == len(n.copied)+1 && len(n.copied) < len(n.applied) {
			n.copied = append(n.copied, m.Batch)
		}
	}
	if len(n.copied) == len(n.applied) && !n.full {
		n.store++
		n.applied, n.flushed, n.ballot = n.copied, len(n.copied), n.claims.Durable()
		n.lineage = n.claims.Lineage(n.replica, n.lineage)
	}
}

// use is a reader or copier that holds the store for a while.
type use struct {
	until int // beat
	store int // the one that was there
}

// enter begins a use of the store, if that is allowed.
func (n *node) enter(beats int) {
	if n.fate != nil && n.fate.Enter() {
		n.uses = append(n.uses, use{n.c.beats + beats, n.store})
	}
}

// leave ends the uses that are over.
func (n *node) leave() {
	for i := 0; i < len(n.uses); {
		u := n.uses[i]
		if u.until > n.c.beats {
			i++
			continue
		}
		if u.store != n.store {
			n.c.fail("use", "%s has replaced a store that is in use", n.name())
		}
		n.uses = slices.Delete(n.uses, i, i+1)
		n.fate.Leave()
		if len(n.uses) == 0 {
			n.fate.StartReady(n)
		}
	}
}
