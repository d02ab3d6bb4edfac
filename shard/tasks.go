package shard

import (
	"fmt"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/storage/datadir"
)

// Package driver decides the lifecycle of a replica and the steps of each task. This file carries
// them out. Each step ends with a call of did, usually from a background job's message.

// taskRunner opens, replaces, closes and sets aside the store of a replica, and holds the state
// that only these tasks need. It implements driver.Host.
type taskRunner struct {
	p *partition

	// While it opens.
	created    bool        // a split or a restore has just made its directory
	born       func(error) // of the child of a split: called when it is open
	endRestore func()      // not nil while the data comes out of a backup

	resort *lastResort // not nil while its log is damaged

	// While it closes.
	late    apply.Rest    // the mutations that the store lacks
	again   reassignment  // meta's newest configuration
	useless proto.Discard // meta's order to discard it
}

// taskNames prefix the error of a failed task.
var taskNames = [...]string{
	driver.Load: "cannot open", driver.Make: "cannot make it", driver.Recover: "cannot open", driver.Regain: "cannot open",
	driver.TakeBack: "taking back what was not decided when it was closed",
	driver.SetAside: "moving it aside", driver.Salvage: "saving its log", driver.Move: "moving it",
	driver.Quarantine: "moving it into quarantine",
	driver.Install:    "installing a checkpoint", driver.Close: "closing failed",
}

// close takes the replica out of service, and closes its store once the last user has released it.
// Its files stay. A failed replica is left as it is: only the log may have some of its writes, so
// it must not be reopened before the next start. The same holds for a replica that is waiting for
// disk space to open.
func (p *partition) close() {
	p.settle()
	if !p.life.Close() {
		return
	}
	p.tasks.late = p.committed.Rest()
	p.tasks.abandonErrands()
	p.writes.FailQueue(proto.ErrObjectNotFound)
	p.abandonWrites()
	p.scanners.CloseAll()
	p.life.StartReady(&p.tasks)
}

// abandonErrands cancels the background work on the store, as far as it can be canceled.
func (tr *taskRunner) abandonErrands() {
	p := tr.p
	p.compact.Abort()
	p.integrity.tracked.Untrack()
	p.learners.ReleaseAll()
	p.install.fetcher.Cancel()
	p.migrating.abandon()
	tr.abandonRestore()
}

// abandonWrites fails all writes in flight. They may be in the log, so the error says that the
// outcome is unknown.
func (p *partition) abandonWrites() {
	all := p.writes.Abandon()
	for _, m := range all {
		p.failWrites(m, proto.ErrTimeout)
	}
	clear(all)
	p.committed.Clear()
	p.backlog.waiting = nil
	if p.txns != nil {
		p.txns.Suspend()
	}
}

// want schedules a task for when the store has no users. It aborts a compaction or digest, which
// could take hours.
func (tr *taskRunner) want(t driver.Task) {
	p := tr.p
	if p.life.Want(t) {
		p.compact.Abort()
		p.integrity.tracked.Interrupt()
	}
}

// Prepare readies the store for a task that needs exclusive access.
func (tr *taskRunner) Prepare(t driver.Task) bool {
	p := tr.p
	switch t {
	case driver.Install:
		p.settle()
		p.abandonWrites() // unapplied mutations are dropped with the store
	case driver.Move:
		if !p.migrating.mayStandStill() {
			return false
		}
	}
	p.scanners.CloseAll()
	return true
}

// Do carries out a step.
func (tr *taskRunner) Do(s driver.Step) {
	p := tr.p
	sh := p.shard
	switch s {
	case driver.OpenStore:
		switch p.life.Doing() {
		case driver.Make:
			if tr.resort != nil {
				tr.resort.open()
				return
			}
			tr.makeDir()
		case driver.Recover:
			tr.openWithLog()
		default:
			tr.openDir()
		}
	case driver.DropKept:
		tr.dropKept()
	case driver.Forget:
		sh.log.Forget(p.gpid)
		tr.did(nil)
	case driver.Sync:
		sh.log.WhenDurable(func(err error) {
			if err != nil {
				err = fmt.Errorf("shard log: %w", err)
			}
			tr.did(err)
		})
	case driver.SwapStore:
		p.install.swap()
	case driver.PlaceCopy:
		p.migrating.place()
	case driver.ShutStore:
		p.receipts.snapshot(tr.shutStore)
	case driver.PutAway:
		tr.putAway()
	case driver.SaveLog:
		tr.saveLog()
	}
}

// did ends a step and starts the next. A step that lacked disk space or file descriptors is
// retried.
func (tr *taskRunner) did(err error) {
	p := tr.p
	t := p.life.Doing()
	if datadir.Transient(err) && p.life.Suspend() {
		p.shard.retryLater(taskNames[t], p, err, tr.tryAgain)
		return
	}
	reason := ""
	if err != nil {
		reason = taskNames[t] + ": " + err.Error()
	}
	p.life.Done(tr, reason)
}

// tryAgain retries a step that lacked space, unless the replica has failed meanwhile.
func (tr *taskRunner) tryAgain() {
	if tr.p.life.Resume() {
		tr.Do(tr.p.life.Step())
	}
}

// Serve puts the replica into service, and handles the configurations and invitations that arrived
// meanwhile.
func (tr *taskRunner) Serve(after driver.Task) {
	p := tr.p
	p.unquiesce()
	p.tune()
	p.shared.join() // the duplicator stops while no duplicated replica is open
	switch after {
	case driver.Install:
		p.step(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: p.install.decree, Checksum: p.committed.Upkeep().AppliedChecksum()})
	case driver.Move:
		p.noteFlushed(p.committed.Upkeep().FlushedDecree())
	}
	p.assigned.adopt()
	p.assigned.askForPrimary()
	p.shard.acceptInvitation(p.gpid)
	tr.notifyCreated(nil)
}
