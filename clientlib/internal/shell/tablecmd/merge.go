package tablecmd

import (
	"cmp"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

func mergeCommand(s *cli.Shell) *cobra.Command {
	var to int32
	cmd := s.Command(cli.GroupTables, "merge <table>", "give a table fewer partitions: it is copied while it serves", func(c *cli.Call, args []string) error {
		r, err := newReplacement(c, args[0])
		if err != nil {
			return err
		}
		count := r.info.PartitionCount
		if r.partitions = cmp.Or(to, count/2); !isPowerOfTwo(r.partitions) || r.partitions >= count {
			return cli.Usagef("--to=%d: the table has %d partitions; want a smaller power of two", r.partitions, count)
		}
		if err := c.Permit("Writes to table %s will wait for a moment at the end.", r.table); err != nil {
			return err
		}
		if err := r.run(); err != nil {
			return err
		}
		return c.Done("table %s has %d partitions; %s", r.table, r.partitions, r.summary())
	})
	cmd.Flags().Int32Var(&to, "to", 0, "number of partitions; default: half as many as now")
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteDanger)
}

const (
	// noLayout stands for a table without proto.EnvRedisLayout.
	noLayout = "none"
	// minDefaultPartitions is the smallest default partition count of a layout other than single.
	minDefaultPartitions = 4
)

func setLayoutCommand(s *cli.Shell) *cobra.Command {
	var partitions int32
	var force bool
	cmd := s.Command(cli.GroupTables, "set_layout <table> <single|spread|slots|none>", "change the Redis layout of a table: it is copied while it serves", func(c *cli.Call, args []string) error {
		layout := args[1]
		switch {
		case layout == noLayout:
			layout = ""
		case !proto.ValidRedisLayout(layout):
			return cli.Usagef("layout %q: want %s, %s, %s or %s", layout, proto.LayoutSingle, proto.LayoutSpread, proto.LayoutSlots, noLayout)
		}
		switch given := c.Cmd.Flags().Changed("partitions"); {
		case given && !isPowerOfTwo(partitions):
			return cli.Usagef("--partitions=%d: want a power of two", partitions)
		case given && layout == proto.LayoutSingle && partitions != 1:
			return cli.Usagef("a table with %s=%s has one partition", proto.EnvRedisLayout, proto.LayoutSingle)
		}
		r, err := newReplacement(c, args[0])
		if err != nil {
			return err
		}
		if layout == r.layout {
			if partitions != 0 && partitions != r.info.PartitionCount {
				return cli.Usagef("table %s has that layout already; `split` and `merge` change its %d partitions", r.table, r.info.PartitionCount)
			}
			return c.Done("table %s has the layout %s already", r.table, args[1])
		}
		r.layout, r.partitions = layout, cmp.Or(partitions, max(r.info.PartitionCount, minDefaultPartitions))
		if layout == proto.LayoutSingle {
			r.partitions = 1
		}
		if layout != "" {
			if err := r.refuseGeoTable(); err != nil {
				return err
			}
		}
		if layout == proto.LayoutSpread && r.info.RedisLayout() == proto.LayoutSingle && !force {
			if err := r.refuseOversized(); err != nil {
				return err
			}
		}
		effect := "get other hash keys, which native clients notice"
		if sameHashKeys(r.info.RedisLayout(), layout) {
			effect = "be copied with their hash keys"
		}
		if err := c.Permit("The records of table %s will %s. Writes will wait for a moment at the end.", r.table, effect); err != nil {
			return err
		}
		if err := r.run(); err != nil {
			return err
		}
		return c.Done("table %s has the layout %s and a partition count of %d; %s", r.table, args[1], r.partitions, r.summary())
	})
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", 0, "number of partitions, a power of two; default: 1 for single, otherwise as many as now and at least 4")
	cmd.Flags().BoolVar(&force, "force", false, "change from single to spread although the table has had requests that are too large for spread")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 1 {
			return []string{proto.LayoutSingle, proto.LayoutSpread, proto.LayoutSlots, noLayout}, cobra.ShellCompDirectiveNoFileComp
		}
		return s.CompleteTable(cmd, args, prefix)
	}
	return cli.Note(cmd, cli.NoteDanger)
}

// sameHashKeys reports whether two layouts store every Redis key in the same records.
func sameHashKeys(a, b string) bool {
	byTag := func(layout string) bool { return layout == "" || layout == proto.LayoutSpread }
	return a == b || byTag(a) && byTag(b)
}

func isPowerOfTwo(n int32) bool { return n > 0 && n&(n-1) == 0 }
