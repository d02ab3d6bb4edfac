// Package driver controls the lifecycle of a replica on its server. It is the part of a driver of
// package consensus that can be wrong without any disk or network fault, so it is pure: servers and
// simulators report events to it and carry out its decisions.
//
// Life says who may use the store and which task gets exclusive access next. steps.go lists the
// steps of each task. Claims are the reasons to keep a replica that might be discarded.
package driver

import (
	"pegasus/consensus"
	"pegasus/netcore/invariant"
	"pegasus/netcore/plantedbug"
)

// State is the lifecycle state of a replica.
type State uint8

const (
	Opening   State = iota // its store is being created or opened, or waits for disk space
	Open                   // consensus decides what is served
	Replacing              // its store is being replaced
	Closing                // it is closing, and its files stay
	Failed                 // it serves nothing, see Reason
	Gone
)

// Task is an operation with exclusive access to the store: there are no users and no other task
// while it runs.
type Task uint8

const (
	None       Task = iota
	Load            // open the store
	Make            // create an empty store
	Recover         // open the store, which needs its records in the log
	Regain          // the same, when all those records are saved beside the store
	TakeBack        // after opening, return the saved records to the log
	SetAside        // move the directory of a failed replica aside
	Salvage         // save the log records of a failed replica beside its store
	Quarantine      // SetAside that keeps the files for ever, with the log records

	// These tasks wait until the store has no users. A later one in this list has priority.
	Move    // to another disk
	Install // replace the store with another server's checkpoint
	Close
)

// Next is what happens to a replica after it has closed.
type Next uint8

const (
	Stay      Next = iota // nothing: its files stay
	Reopen                // the register names it again
	ThrowAway             // nobody needs it
)

// Life is the lifecycle of one replica, from opening or creating its directory to its end. The
// store may be used only between Enter and Leave, and by the running task.
//
// Conflicts are resolved as follows. Close waits for the users of the store, and cancels all other
// waiting tasks. A running task is not interrupted; decisions made meanwhile apply when it ends. A
// closing replica can fail only by an error in closing or in TakeBack. A failed replica stays until
// it is set aside, because the log may hold records that its store lacks. For the same reason a
// replica that needs its log to be opened does not close.
type Life struct {
	state    State
	task     Task
	at       uint8  // index of the task's current step
	next     Next   // when it has closed
	store    bool   // the store exists and is open
	resting  bool   // the task is retried when there is disk space
	precious bool   // it may hold the only copy of some writes
	waiting  uint16 // bit set of waiting tasks
	users    int32
	reason   string
}

// New returns the lifecycle of a replica whose store is about to be opened. To create the store
// instead, see Turn.
func New() Life { return Life{task: Load} }

// State returns the lifecycle state.
func (l *Life) State() State { return l.state }

// Open reports whether the replica is in service.
func (l *Life) Open() bool { return l.state == Open }

// Failed reports whether it has failed.
func (l *Life) Failed() bool { return l.state == Failed }

// Reason is why it has failed.
func (l *Life) Reason() string { return l.reason }

// Doing is the task under way.
func (l *Life) Doing() Task { return l.task }

// Busy reports whether the store has users or a running task, which must end before the process
// does.
func (l *Life) Busy() bool { return l.users > 0 || l.task != None && !l.resting }

// Enter begins a use of the store, which stays open until Leave. It reports false if there is no
// store or the replica is closing. The store of a replica that has just failed still accepts the
// work that was in flight.
func (l *Life) Enter() bool {
	if !l.store || l.state == Closing || l.task != None && l.task != Salvage {
		return false
	}
	l.users++
	return true
}

// Leave ends a use. A task may be Ready then.
func (l *Life) Leave() {
	l.users--
	if l.users < 0 {
		invariant.Assertf(false, "the store of a replica was left once more than it was entered")
	}
}

// Want queues a Move or an Install. It reports false unless the replica is in service.
func (l *Life) Want(t Task) bool {
	if l.state == Open {
		l.waiting |= 1 << t
	}
	return l.state == Open
}

// Waits reports whether a task waits.
func (l *Life) Waits(t Task) bool { return l.waiting&(1<<t) != 0 }

// Drop cancels a task that Want has queued.
func (l *Life) Drop(t Task) { l.waiting &^= 1 << t }

// Ready returns the waiting task that can Begin now, or None.
func (l *Life) Ready() Task {
	if l.waiting != 0 && l.task == None && (l.users == 0 || plantedbug.Is(consensus.ReplaceInUse)) {
		for t := Close; t >= Move; t-- {
			if l.Waits(t) {
				return t
			}
		}
	}
	return None
}

// Begin starts a task that is Ready, or a task for a failed replica without users. If it reports
// false for the latter, the caller tries again later. Closing a replica without a store makes it
// Gone at once.
func (l *Life) Begin(t Task) bool {
	switch {
	case t == SetAside || t == Salvage:
		if l.state != Failed || l.users > 0 || l.task != None {
			return false
		}
		if t == SetAside && l.precious {
			t = Quarantine
		}
	case l.Ready() != t:
		return false
	case t != Close:
		l.state = Replacing
	}
	l.Drop(t)
	if t == Close && !l.store {
		l.state = Gone
		return true
	}
	l.task, l.at = t, 0
	l.takeStore()
	return true
}

// Suspend suspends the running task, which found the disk full, and reports whether it is to be
// retried.
func (l *Life) Suspend() bool {
	l.resting = l.state == Opening || l.state == Replacing
	return l.resting
}

// SuspendClose is Suspend for a Close whose step has left the store open.
func (l *Life) SuspendClose() { l.resting = true }

// Resume continues a suspended task. It reports false if the task has ended meanwhile.
func (l *Life) Resume() bool {
	was := l.resting
	l.resting = false
	return was
}

// Turn changes the kind of a running open task, once the state of the files is known.
func (l *Life) Turn(t Task) {
	if l.task != None && l.task <= TakeBack {
		l.task, l.at, l.store = t, 0, l.store || t == TakeBack
	}
}

// End ends the running task. A non-empty reason is an error; the result then reports whether the
// replica has failed.
func (l *Life) End(reason string) (failed bool) {
	t := l.task
	l.task, l.at = None, 0
	l.store = l.store || reason == "" && (t <= TakeBack || t == Move || t == Install)
	switch {
	case t == None:
		invariant.Assertf(false, "a task of a replica ends that has not begun")
	case reason != "" && (t == Close || t == TakeBack && l.state == Closing):
		// Closing after a failed TakeBack would overwrite the saved records, which the log lacks.
		l.state, l.reason, l.waiting = Failed, reason, 0
		return true
	case t == Close, (t == SetAside || t == Quarantine) && reason == "":
		l.state = Gone
	case t == SetAside, t == Salvage, t == Quarantine:
	case reason != "":
		return l.Fail(reason)
	case l.state == Opening, l.state == Replacing:
		l.state = Open
	}
	return false
}

// Close closes the replica as soon as its store has no users. It reports false if the replica is
// already closing or has failed, or if its log records must be kept.
func (l *Life) Close() bool {
	if l.next == Reopen {
		l.next = Stay // the order to reopen is outdated
	}
	if l.state >= Closing || l.task == Recover && !plantedbug.Is(consensus.CloseWithoutLog) {
		return false
	}
	l.state, l.waiting = Closing, 1<<Close
	l.stopResting()
	return true
}

// Next returns what happens to the replica after it has closed.
func (l *Life) Next() Next { return l.next }

// Fail takes the replica out of service. It reports false if it is out of service already.
func (l *Life) Fail(reason string) bool {
	if l.state >= Closing {
		return false
	}
	l.state, l.reason, l.waiting = Failed, reason, 0
	l.stopResting()
	return true
}

// Quarantine is Fail for a replica that may hold the only copy of some writes, also for one that has
// failed already: when it is set aside, the task is Quarantine.
func (l *Life) Quarantine(reason string) bool {
	l.precious = true
	return l.Fail(reason)
}

// Remake starts Make for a failed replica that has no store open, to continue without the records
// that the log has forgotten. It reports false while a task runs.
func (l *Life) Remake() bool {
	if l.state != Failed || l.store || l.Busy() {
		return false
	}
	*l = Life{task: Make}
	return true
}

func (l *Life) stopResting() {
	if l.resting {
		l.task, l.at, l.resting = None, 0, false
	}
}

// Replaces reports whether the store is to be replaced with another server's checkpoint.
func (l *Life) Replaces() bool { return l.task == Install || l.Waits(Install) }
