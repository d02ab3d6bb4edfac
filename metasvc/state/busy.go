package state

import (
	"fmt"

	"pegasus/netcore/proto"
)

// This file words the refusals that a job or a split in progress causes. Each names the obstacle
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
	return Result{Err: proto.ErrBusy, Hint: fmt.Sprintf("app(%s) %s; `query_split %[1]s` shows the progress", a.Info.AppName, reason)}
}

func tooManyJobs() Result {
	return Result{Err: proto.ErrBusy, Hint: "too many active jobs; `jobs` lists them, `cancel_job ID` ends one"}
}
