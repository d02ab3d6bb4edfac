package driver

import (
	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
)

// Step is a part of a task. The host carries it out and then calls Did.
type Step uint8

const (
	Nothing   Step = iota
	OpenStore      // open or create the store
	Append         // append the records saved beside the store to the log
	DropKept       // delete the saved records
	Forget         // tell the log to forget the replica
	Sync           // wait until all earlier Append and Forget steps are durable
	SwapStore      // replace the store with the checkpoint, and open it
	PlaceCopy      // update and open the copy on the other disk, or else reopen the old store
	ShutStore      // flush committed records, save the others beside the store, and close it
	PutAway        // close the store, if any, and move its directory aside
	SaveLog        // save the replica's log records beside the store
)

// taskSteps lists the steps of each task. The process may die between any two, so records are removed
// from one place (the store, the file beside it, or the log) only after they are in another. A
// store is never followed by log records of a different history.
var taskSteps = [...][]Step{
	None:       {Nothing},
	Load:       {OpenStore},
	Make:       {Sync, OpenStore},
	Recover:    {OpenStore},
	Regain:     {Forget, OpenStore},
	TakeBack:   {Append, Sync, DropKept},
	SetAside:   {PutAway, Forget},
	Salvage:    {SaveLog, Forget},
	Quarantine: {SaveLog, PutAway, Forget},
	Move:       {PlaceCopy},
	Install:    {Forget, Sync, SwapStore},
	Close:      {Sync, ShutStore, Forget},
}

// stepsOf returns the steps of a task, reordered if a planted bug says so.
func stepsOf(t Task) []Step {
	switch {
	case plantedbug.Is(consensus.DropKeptFirst) && t == TakeBack:
		return []Step{Append, DropKept, Sync}
	case plantedbug.Is(consensus.ForgetFirst) && t == Close:
		return []Step{Sync, Forget, ShutStore}
	case plantedbug.Is(consensus.ForgetUnsaved) && t == Salvage:
		return []Step{Forget, SaveLog}
	}
	return taskSteps[t]
}

// Step returns the step to carry out now.
func (l *Life) Step() Step {
	if l.resting {
		return Nothing
	}
	return planted(l.task, stepsOf(l.task)[l.at])
}

// Did ends the current step, and after the last step the task. A non-empty reason is an error,
// which also ends the task; the result then reports whether the replica has failed.
func (l *Life) Did(reason string) (failed bool) {
	if l.at++; reason == "" && int(l.at) < len(stepsOf(l.task)) {
		l.takeStore()
		return false
	}
	return l.End(reason)
}

// takeStore marks the store as unavailable if the next step closes it.
func (l *Life) takeStore() {
	switch l.Step() {
	case SwapStore, PlaceCopy, ShutStore, PutAway:
		l.store = false
	}
}
