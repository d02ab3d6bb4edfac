package jobcmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

const (
	// stallTime is how long an operation may make no progress before the shell looks for the cause,
	// and how often it looks again.
	stallTime = 15 * time.Second
	// causesShown bounds the problems that are given as causes.
	causesShown = 3
)

// progressLine shows the progress of an operation that a command waits for on standard error: redrawn
// on a terminal, and otherwise as a new line when it has changed.
type progressLine struct {
	c *cli.Call
	// Table is the one that the operation is about; empty for all.
	Table string
	// Quiet shows nothing until the operation has stalled.
	Quiet bool
	// findCause returns the cluster's problems that affect a table.
	findCause func(table string) string

	shown    string
	shownAt  time.Time
	progress string
	movedAt  time.Time
	cause    string
	causeAt  time.Time
}

func ProgressLine(c *cli.Call) *progressLine {
	return &progressLine{c: c, findCause: func(table string) string { return findCause(c, table) }}
}

// Update shows a state. Any change of progress counts as an advance. Reason says why the operation
// waits; without one, the cluster's problems are shown once it has stopped advancing.
func (p *progressLine) Update(now time.Time, progress, reason string) {
	if p.shownAt.IsZero() {
		p.shownAt = now
	}
	if progress != p.progress {
		p.progress, p.movedAt, p.cause, p.causeAt = progress, now, "", now
	}
	if reason == "" && now.Sub(p.causeAt) >= stallTime {
		p.cause, p.causeAt = p.findCause(p.Table), now
	}
	line := progress
	switch {
	case reason != "":
		line += " (" + reason + ")"
	case p.cause != "":
		line += " (no progress: " + p.cause + ")"
	}
	switch c := p.c; {
	case line == p.shown:
	case p.Quiet && (line == progress || now.Sub(p.movedAt) < stallTime):
		p.Erase()
	case c.Opt.ErrTerminal:
		fmt.Fprint(c.Opt.Err, "\r"+line+"\x1b[K")
		p.shown = line
	case c.Out.JSON && (line == progress || now.Sub(p.movedAt) < standstillTime):
		// A reader of JSON may merge both outputs, so only a long standstill is worth a line.
	case now.Sub(p.shownAt) >= toldEvery:
		fmt.Fprintln(c.Opt.Err, line)
		p.shown, p.shownAt = line, now
	}
}

// updateJob shows the state of a job.
func (p *progressLine) updateJob(now time.Time, j *admin.Job) {
	reason := ""
	switch {
	case j.Status == "paused":
		reason = "paused: " + j.Reason
	case j.Waiting != "":
		reason = "waiting: " + j.Waiting
	}
	p.Table = j.Table
	p.Update(now, fmt.Sprintf("%s: %s, %d of %d %s", j.Kind, j.Step, j.Done, j.Total, j.Unit), reason)
}

// Erase removes the line from a terminal.
func (p *progressLine) Erase() {
	if p.shown != "" && p.c.Opt.ErrTerminal {
		fmt.Fprint(p.c.Opt.Err, "\r\x1b[K")
		p.shown = ""
	}
}

func findCause(c *cli.Call, table string) (cause string) {
	// The operation's own request reports a cluster that does not answer.
	_ = c.Ask(func(ctx context.Context, a admin.Admin) error {
		h, err := clustercmd.Problems(c, ctx, a)
		if err == nil {
			cause = causes(h.Problems, table)
		}
		return err
	})
	return cause
}

// causes names the worst problems that can hold up an operation on a table, or on all if it is empty.
func causes(list []proto.Problem, table string) string {
	var found []string
	for i := range list {
		p := &list[i]
		elsewhere := table != "" && p.Table != "" && p.Table != table
		if p.Severity != proto.SeverityInfo && p.Name != problem.JobStuck.Name && !elsewhere && len(found) < causesShown {
			found = append(found, proto.Printable(fmt.Sprintf("%s of %s: %s", p.Name, clustercmd.Affected(p), p.Detail)))
		}
	}
	return strings.Join(found, "; ")
}
