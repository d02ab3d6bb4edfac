package tablecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/jobcmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// SplitCommands double the partitions of a table.
func SplitCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{
		splitCommand(s), splitStatusCommand(s),
		controlSplitCommand(s, "pause_split", "pause the split of a table, or of one partition", "paused", proto.SplitControlPause),
		controlSplitCommand(s, "restart_split", "resume a paused split", "restarted", proto.SplitControlRestart),
		cancelSplitCommand(s), mergeCommand(s), setLayoutCommand(s),
	}
}

func splitCommand(s *cli.Shell) *cobra.Command {
	var to int32
	var wait bool
	cmd := s.Command(cli.GroupTables, "split <table>", "double the partitions of a table while it serves", func(c *cli.Call, args []string) error {
		count, err := partitionCount(c, args[0])
		if err != nil {
			return err
		}
		if to == 0 {
			to = 2 * count
		}
		if to <= count || to%count != 0 || to/count&(to/count-1) != 0 {
			return cli.Usagef("--to=%d: the table has %d partitions, which can only be doubled, once or several times", to, count)
		}
		if err := c.Permit("Table %s will have %d partitions instead of %d.", args[0], to, count); err != nil {
			return err
		}
		for count < to {
			if err := c.Ask(func(ctx context.Context, a admin.Admin) error { return a.SplitTowards(ctx, args[0], 2*count, to) }); err != nil {
				return err
			}
			if count *= 2; count < to || wait {
				if err := awaitSplit(c, args[0]); err != nil {
					return err
				}
			}
		}
		if wait {
			return c.Done("table %s has %d partitions", args[0], to)
		}
		return c.Done("table %s is being split into %d partitions", args[0], to)
	})
	cmd.Flags().Int32Var(&to, "to", 0, "number of partitions to reach, by several splits if need be; default: twice as many as now")
	cmd.Flags().BoolVarP(&wait, "wait", "w", false, "wait until the last partition is split")
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteDanger)
}

func partitionCount(c *cli.Call, table string) (count int32, err error) {
	err = c.Ask(func(ctx context.Context, a admin.Admin) error {
		cfg, err := a.Client().QueryConfig(ctx, table)
		if err == nil {
			count = cfg.PartitionCount
		}
		return err
	})
	return count, err
}

// awaitSplit returns when all partitions are split. It prints a notice if the split is paused.
func awaitSplit(c *cli.Call, table string) error {
	line := jobcmd.ProgressLine(c)
	line.Table, line.Quiet = table, true
	defer line.Erase()
	for told := false; ; {
		var parents map[int32]proto.SplitStatus
		err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
			_, parents, err = a.SplitStatus(ctx, table)
			return err
		})
		if errors.Is(err, proto.ErrInvalidState) {
			return nil
		}
		if err != nil {
			return err
		}
		paused := 0
		for _, st := range parents {
			if st != proto.SplitSplitting {
				paused++
			}
		}
		if paused == len(parents) && !told {
			told = true
			c.Say(errors.New("the split is paused; `restart_split` resumes it"))
		}
		if paused < len(parents) {
			line.Update(time.Now(), fmt.Sprintf("split: %d partitions left", len(parents)), "")
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-c.Ctx.Done():
			return c.Ctx.Err()
		}
	}
}

func splitStatusCommand(s *cli.Shell) *cobra.Command {
	cmd := s.Command(cli.GroupTables, "query_split <table>", "show which partitions of a table are still to be split", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			count, parents, err := a.SplitStatus(ctx, args[0])
			if errors.Is(err, proto.ErrInvalidState) {
				return c.Done("table %s is not being split", args[0])
			}
			if err != nil {
				return err
			}
			var d report.Doc
			t := d.Table("partitions", "pidx", "split_status")
			for _, i := range slices.Sorted(maps.Keys(parents)) {
				t.Row(int(i), report.StateOf(parents[i]))
			}
			d.Fields("summary").Set("new_partition_count", int(count)).Set("to_be_split", len(parents)).Set("split", int(count)/2-len(parents))
			return c.Print(&d)
		})
	})
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

func controlSplitCommand(s *cli.Shell, name, short, done string, t proto.SplitControlType) *cobra.Command {
	var part int32
	cmd := s.Command(cli.GroupTables, name+" <table>", short, func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.ControlSplit(ctx, args[0], t, part, 0); err != nil {
				return err
			}
			return c.Done("split of table %s %s", args[0], done)
		})
	})
	cmd.Flags().Int32VarP(&part, "partition", "i", -1, "only this partition; -1: all")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

func cancelSplitCommand(s *cli.Shell) *cobra.Command {
	cmd := s.Command(cli.GroupTables, "cancel_split <table>", "cancel a split in which no partition has finished; the table stays as it was", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			count, _, err := a.SplitStatus(ctx, args[0])
			if err == nil {
				err = a.ControlSplit(ctx, args[0], proto.SplitControlCancel, -1, count/2)
			}
			if err != nil {
				return err
			}
			return c.Done("split of table %s canceled", args[0])
		})
	})
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}
