package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/report"
)

// JobCommands start, watch and steer the long operations of the meta server.
func JobCommands(s *cli.Shell) []*cobra.Command {
	balance := starter(s, "rebalance [table]", "move replicas until they are spread evenly across the nodes",
		func(c *cli.Call, args []string) error {
			if len(args) == 0 {
				return c.Permit("Replicas will move until all tables are spread evenly across the nodes.")
			}
			return c.Permit("Replicas will move until table %s is spread evenly across the nodes.", args[0])
		},
		func(ctx context.Context, a admin.Admin, args []string) (admin.Job, error) {
			if len(args) == 0 {
				return a.Rebalance(ctx, "")
			}
			return a.Rebalance(ctx, args[0])
		})
	balance.ValidArgsFunction = s.CompleteTable
	drain := starter(s, "drain <node>", "move primaries off a node so that it can be restarted",
		func(c *cli.Call, args []string) error {
			return c.Permit("The primaries on node %s will move to other nodes.", args[0])
		},
		func(ctx context.Context, a admin.Admin, args []string) (admin.Job, error) {
			return a.Drain(ctx, args[0])
		})
	decommission := starter(s, "decommission <node>", "copy all replicas of a node to other nodes so that it can be removed",
		func(c *cli.Call, args []string) error {
			return c.Permit("All replicas on node %s will be copied to other nodes, and it will not receive new ones.", args[0])
		},
		func(ctx context.Context, a admin.Admin, args []string) (admin.Job, error) {
			return a.Decommission(ctx, args[0])
		})
	waitByDefault(drain)
	drain.Flags().Bool(stoppingFlag, false, "for a stop hook: wait for as long as another node is in service")
	drain.MarkFlagsMutuallyExclusive(stoppingFlag, noWait)
	back := s.Command(cli.GroupJobs, "return_node <node>", "return a drained or decommissioned node to service",
		func(c *cli.Call, args []string) error {
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.Return(ctx, args[0]); err != nil {
					return err
				}
				return c.Done("node %s is back in service", args[0])
			})
		})
	remove := s.Command(cli.GroupJobs, "remove_node <node>", "remove a dead node from the list of nodes",
		func(c *cli.Call, args []string) error {
			if err := c.Permit("The cluster will forget node %s.", args[0]); err != nil {
				return err
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.RemoveNode(ctx, args[0]); err != nil {
					return err
				}
				return c.Done("node %s is removed", args[0])
			})
		})
	for _, cmd := range []*cobra.Command{drain, decommission, back, remove} {
		cmd.ValidArgsFunction = s.CompleteNode
	}
	all := s.Command(cli.GroupJobs, "jobs", "list long operations, running and recently finished", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			jobs, err := a.Jobs(ctx)
			if err != nil {
				return err
			}
			return PrintJobs(c, jobs)
		})
	})
	one := s.Command(cli.GroupJobs, "job <id>", "show one long operation", func(c *cli.Call, args []string) error {
		id, err := jobID(args[0])
		if err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			j, err := a.Job(ctx, id)
			if err != nil {
				return err
			}
			return printJob(c, &j)
		})
	})
	one.ValidArgsFunction = func(arg0 *cobra.Command, args []string, arg2 string) ([]string, cobra.ShellCompDirective) {
		return completeJob(s, arg0, args, arg2)
	}
	return []*cobra.Command{
		drain, decommission, back, cli.Note(remove, cli.NoteDanger), clustercmd.DiscardUnknownTableCommand(s), upgradeCommand(s), finalizeCommand(s), balance, cli.Note(all, cli.NoteWatch), cli.Note(one, cli.NoteWatch),
		controlCommand(s, "pause", "pause a job; moves in progress finish"),
		controlCommand(s, "resume", "resume a paused job"),
		controlCommand(s, "cancel", "cancel a job; replicas it has moved stay where they are"),
	}
}

func jobID(arg string) (int64, error) {
	id, err := strconv.ParseInt(arg, 10, 64)
	if err != nil || id < 1 {
		return 0, cli.Usagef("job %q: want a job ID, see `jobs`", arg)
	}
	return id, nil
}

// starter is a command that starts a job, once sure has asked whether it shall. With --wait it
// stays until the job has ended.
func starter(s *cli.Shell, use, short string, sure func(c *cli.Call, args []string) error,
	start func(ctx context.Context, a admin.Admin, args []string) (admin.Job, error),
) *cobra.Command {
	var wait bool
	cmd := s.Command(cli.GroupJobs, use, short, func(c *cli.Call, args []string) error {
		leave, err := c.Cmd.Flags().GetBool(noWait)
		if wait && leave {
			return cli.Usagef("--wait and --%s: give only one of them", noWait)
		}
		waits := wait || err == nil && !leave && !c.Cmd.Flags().Changed("wait")
		if err := sure(c, args); err != nil {
			return err
		}
		var job admin.Job
		if err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
			job, err = start(ctx, a, args)
			return err
		}); err != nil {
			return err
		}
		if stopping, _ := c.Cmd.Flags().GetBool(stoppingFlag); stopping {
			return awaitTakeover(c, &job)
		}
		if waits {
			return Follow(c, &job, wait)
		}
		return printJob(c, &job)
	})
	cmd.Flags().BoolVarP(&wait, "wait", "w", false, "wait for the job to finish")
	return cli.Note(cmd, cli.NoteDanger)
}

// noWait is the option of a command that waits for its job without being told to.
const noWait = "no-wait"

// waitByDefault has a command that starts a job wait for it. Scripts that wait by themselves may go
// on to do so, thus a job that comes to a standstill must not hold them up for ever.
func waitByDefault(cmd *cobra.Command) {
	cmd.Flags().Lookup("wait").Usage = fmt.Sprintf("wait however long it takes; by default until there is no progress for %v", standstillTime)
	cmd.Flags().Bool(noWait, false, "only start the job")
}

// followEvery is how often a job is asked for while somebody waits for it.
const followEvery = 500 * time.Millisecond

// lookAgain asks for a job after a while.
func lookAgain(c *cli.Call, j *admin.Job) error {
	err := c.Sleep(followEvery)
	if err == nil {
		err = c.Ask(func(ctx context.Context, a admin.Admin) error {
			now, err := a.Job(ctx, j.ID)
			if err == nil {
				*j = now
			}
			return err
		})
	}
	switch {
	case errors.Is(c.Ctx.Err(), context.Canceled): // Ctrl-C
		return fmt.Errorf("job %d goes on; `job %d --watch` shows it, `cancel_job %d` ends it", j.ID, j.ID, j.ID)
	case err != nil:
		return fmt.Errorf("job %d is still running: %w", j.ID, err)
	}
	return nil
}

// toldEvery is how often the progress of a job is told where it cannot be drawn.
const toldEvery = 5 * time.Second

// Await waits for the end of a job and shows its progress meanwhile. Unless patient, it also ends
// when the job has come to a standstill.
func Await(c *cli.Call, j *admin.Job, patient bool) error {
	line, last := ProgressLine(c), standstill{}
	defer line.Erase()
	for !j.IsEnded() && (patient || !last.stopped(j, time.Now())) {
		if err := lookAgain(c, j); err != nil {
			return err
		}
		line.updateJob(time.Now(), j)
	}
	return nil
}

// standstillTime is how long a job that says what it waits for may do nothing else before
// people are told.
const standstillTime = time.Minute

// standstill is how far a job was when it last made progress.
type standstill struct {
	step string
	done int64
	at   time.Time
}

// stopped reports whether a job has waited for something else for long.
func (p *standstill) stopped(j *admin.Job, now time.Time) bool {
	if p.at.IsZero() || j.Step != p.step || j.Done != p.done || j.Waiting == "" && j.Status == "running" {
		*p = standstill{j.Step, j.Done, now}
	}
	return now.Sub(p.at) >= standstillTime
}

// Follow is await for a command that ends with it. A job that failed is an error.
func Follow(c *cli.Call, j *admin.Job, patient bool) error {
	if err := Await(c, j, patient); err != nil {
		return err
	}
	if err := printJob(c, j); err != nil {
		return err
	}
	switch {
	case !j.IsEnded():
		return fmt.Errorf("job %d makes no progress: %s; it goes on when it can, `cancel_job %d` ends it", j.ID, cmp.Or(j.Waiting, j.Reason, j.Status), j.ID)
	case j.Status != "done":
		return fmt.Errorf("job %d: %s", j.ID, OutcomeOf(j))
	}
	return nil
}

// OutcomeOf is how a job ended, and why.
func OutcomeOf(j *admin.Job) string {
	if j.Reason == "" {
		return j.Status
	}
	return j.Status + ": " + j.Reason
}

func controlCommand(s *cli.Shell, action, short string) *cobra.Command {
	cmd := s.Command(cli.GroupJobs, action+"_job <id>", short, func(c *cli.Call, args []string) error {
		id, err := jobID(args[0])
		if err != nil {
			return err
		}
		if action == "cancel" {
			if err := permitCancel(c, id); err != nil {
				return err
			}
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			j, err := a.ControlJob(ctx, id, action)
			if err != nil {
				return err
			}
			return printJob(c, &j)
		})
	})
	cmd.ValidArgsFunction = func(arg0 *cobra.Command, args []string, arg2 string) ([]string, cobra.ShellCompDirective) {
		return completeJob(s, arg0, args, arg2)
	}
	if action == "cancel" {
		cli.Note(cmd, cli.NoteDanger)
	}
	return cmd
}

// permitCancel asks before the end of a job takes something away.
func permitCancel(c *cli.Call, id int64) error {
	if c.Yes || !c.Opt.Terminal {
		return nil
	}
	var j admin.Job
	if err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		j, err = a.Job(ctx, id)
		return err
	}); err != nil || j.IsEnded() || j.Kind != "restore" {
		return err
	}
	return c.Permit("Table %s is not restored yet and will be dropped.", j.Table)
}

// completeJob completes the first argument as a job that has not ended.
func completeJob(s *cli.Shell, _ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return s.Listed(func(ctx context.Context, a admin.Admin) (names []string, err error) {
		jobs, err := a.Jobs(ctx)
		for i := range jobs {
			if !jobs[i].IsEnded() {
				names = append(names, fmt.Sprintf("%d\t%s %s%s", jobs[i].ID, jobs[i].Kind, jobs[i].Node, jobs[i].Table))
			}
		}
		return names, err
	})
}

func jobMark(status string) report.Mark {
	return report.Mark{Text: status, Bad: status == "failed" || status == "paused" || status == "canceled"}
}

func about(j *admin.Job) any {
	if what := strings.TrimSpace(j.Node + " " + j.Table); what != "" {
		return what
	}
	return nil
}

func PrintJobs(c *cli.Call, jobs []admin.Job) error {
	var d report.Doc
	t := d.Table("jobs", "id", "kind", "about", "status", "step", "done", "total", "unit", "started", "waiting_or_reason")
	for i := range jobs {
		j := &jobs[i]
		why := j.Waiting
		if why == "" {
			why = j.Reason
		}
		t.Row(j.ID, j.Kind, about(j), jobMark(j.Status), cli.OrNil(j.Step), j.Done, j.Total, cli.OrNil(j.Unit), cli.Second(j.Started), cli.OrNil(why))
	}
	return c.Print(&d)
}

func printJob(c *cli.Call, j *admin.Job) error {
	var d report.Doc
	f := d.Fields("job").Set("id", j.ID).Set("kind", j.Kind).Set("node", cli.OrNil(j.Node)).Set("table", cli.OrNil(j.Table)).
		Set("status", jobMark(j.Status)).Set("step", cli.OrNil(j.Step)).Set("steps", strings.Join(j.Steps, ", ")).
		Set("done", j.Done).Set("total", j.Total).Set("unit", cli.OrNil(j.Unit)).Set("waiting", cli.OrNil(j.Waiting)).
		Set("reason", cli.OrNil(j.Reason)).Set("started", cli.Second(j.Started)).Set("changed", cli.Second(j.Changed)).Set("ended", cli.Second(j.Ended))
	if j.Version != "" {
		f.Set("version", j.Version)
	}
	if j.Repair {
		f.Set("repair", true)
	}
	return c.Print(&d)
}
