package state

import (
	"fmt"
	"slices"

	"pegasus/netcore/proto"
)

// This file words the refusals that a long operation in progress causes. Each names the obstacle
// and the shell commands that show and end it.

// busyWith returns the refusal for a job that is in the way. j is nil if it has been forgotten.
func (s *State) busyWith(reason string, j *Job) Result {
	if j == nil {
		return Result{Err: proto.ErrBusy, Hint: reason}
	}
	about := j.Kind.String()
	switch {
	case j.App != 0:
		about += " of table " + s.appName(j.App)
	case !j.Node.IsZero() && j.Kind != JobUpgrade:
		about += " of " + s.NodeName(j.Node)
	}
	commands := fmt.Sprintf("`job %d` shows it, `cancel_job %[1]d` ends it", j.ID)
	switch {
	case !j.Active():
		commands = "it has ended, and the servers are still cleaning up"
	case j.Status == JobPaused:
		commands = fmt.Sprintf("it is paused: `resume_job %d` continues it, `cancel_job %[1]d` ends it", j.ID)
	}
	return Result{Err: proto.ErrBusy, Job: j.ID, Hint: fmt.Sprintf("%s: job %d, %s; %s", reason, j.ID, about, commands)}
}

// busySplitting returns the refusal for a table whose split is in the way.
func busySplitting(a *App, reason string) Result {
	hint := fmt.Sprintf("app(%s) %s; `query_split %[1]s` shows the progress", a.Info.AppName, reason)
	if slices.ContainsFunc(a.Partitions, func(p Partition) bool { return p.Split == proto.SplitPaused }) {
		hint += fmt.Sprintf("; it is paused: `restart_split %s` continues it", a.Info.AppName)
	}
	return Result{Err: proto.ErrBusy, Hint: hint}
}

func busyReplacing(a, replacement *App) Result {
	return Result{Err: proto.ErrBusy, Hint: fmt.Sprintf("another merge or layout change of table %s is running; `app %s` shows its copy, interrupting its shell ends it",
		a.Info.AppName, replacement.Info.AppName)}
}

func busyDuplicating(a *App) Result {
	return Result{Err: proto.ErrBusy, Hint: fmt.Sprintf("table %s is duplicated to other clusters: remove the duplication first, and add it again afterwards; "+
		"`query_dup %[1]s` shows it, `remove_dup %[1]s %[2]d` ends it", a.Info.AppName, a.Duplications[0].ID)}
}

func tooManyJobs() Result {
	return Result{Err: proto.ErrBusy, Hint: "too many active jobs; `jobs` lists them, `cancel_job ID` ends one"}
}
