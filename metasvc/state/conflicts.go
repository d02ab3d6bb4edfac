package state

import (
	"fmt"
	"strconv"

	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// This file enforces the verdicts of package conflict. Commands check them when they are applied,
// so the order of the journal decides between two operations that start at the same time.

// enforcesConflicts reports whether the checks that release 1.5.0 lacks are in force.
func (s *State) enforcesConflicts() bool {
	return s.ClusterVersion() >= clusterversion.OperationConflicts
}

// Refusal returns the refusal of an operation that a running one excludes.
func (s *State) Refusal(a *App, next conflict.Operation) (res Result, refused bool) {
	return s.obstacle(a, next, func(running conflict.Operation) bool { return conflict.Between(running, next) == conflict.Refused })
}

// WaitReason names the running operation that another one has to wait for, or returns "".
func (s *State) WaitReason(a *App, next conflict.Operation) string {
	res, _ := s.obstacle(a, next, func(running conflict.Operation) bool { return conflict.Between(running, next) == conflict.Waits })
	return res.Hint
}

// obstacle describes the first of the selected operations that is running on a table.
func (s *State) obstacle(a *App, next conflict.Operation, selects func(running conflict.Operation) bool) (Result, bool) {
	for running := range conflict.Count {
		if !selects(running) {
			continue
		}
		if res, found := s.busyTable(a, running, running == next); found {
			res.Err = refusalCode(running, next)
			return res, true
		}
	}
	return Result{}, false
}

// refusalCode returns the code that Apache's tools and released shells expect.
func refusalCode(running, next conflict.Operation) proto.ErrCode {
	switch {
	case next == conflict.Drop:
		return proto.ErrSplitting
	case running.Replaces():
		return proto.ErrTryAgain
	case next.Replaces(), next == conflict.Backup:
		return proto.ErrInvalidState
	}
	return proto.ErrBusy
}

// busyTable reports whether an operation is running on a table, and describes it. again says that
// the same operation is requested.
func (s *State) busyTable(a *App, op conflict.Operation, again bool) (res Result, running bool) {
	name, is := a.Info.AppName, "is"
	if again {
		is = "is already"
	}
	switch op {
	case conflict.Backup:
		for _, j := range s.jobs {
			// Automatic backups do not exclude other backups.
			if b := s.Backup(j.Since); j.Active() && j.Kind == JobBackup && b != nil && b.Has(a.Info.AppID) && !(again && j.Auto) {
				return s.busyWith(fmt.Sprintf("table %s %s being backed up", name, is), j), true
			}
		}
	case conflict.Restore:
		for _, j := range s.jobs {
			if j.Active() && j.Kind == JobRestore && j.App == a.Info.AppID {
				return s.busyWith(fmt.Sprintf("table %s is being restored", name), j), true
			}
		}
	case conflict.Split:
		if a.Splitting {
			return busySplitting(a, is+" executing partition split"), true
		}
	case conflict.Merge, conflict.LayoutChange:
		if c := s.CopyOf(a); c != nil {
			return busyReplacing(a, c), true
		}
	case conflict.Duplication:
		if len(a.Duplications) > 0 {
			return busyDuplicating(a), true
		}
	case conflict.BulkLoad:
		if a.Loading() {
			return s.busyWith(fmt.Sprintf("app(%s) %s executing bulk load", name, is), s.Job(a.Load.Job)), true
		}
	}
	return Result{}, false
}

// CopyOf returns the unfinished copy of a table, or nil. Only the leader knows whether a shell is
// still filling it. The table may have been renamed since the copy was named.
func (s *State) CopyOf(a *App) *App {
	id := strconv.Itoa(int(a.Info.AppID))
	for _, c := range s.apps {
		if c.IsCopy() && c.Info.Envs[proto.EnvCopyOf] == id {
			return c
		}
	}
	return nil
}
