package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
)

func IntegrityCommands(s *cli.Shell) []*cobra.Command {
	check := starter(s, "check_replicas <table>", "verify the files of a table, compare its replicas, and rebuild damaged ones",
		func(*cli.Call, []string) error { return nil },
		func(ctx context.Context, a admin.Admin, args []string) (admin.Job, error) {
			return a.CheckReplicas(ctx, args[0])
		})
	check.ValidArgsFunction = s.CompleteTable
	return []*cobra.Command{check, checkKeysCommand(s)}
}

func checkKeysCommand(s *cli.Shell) *cobra.Command {
	var repair bool
	cmd := starter(s, "check_keys [table]", "find Redis keys whose heads, elements and indexes disagree",
		func(c *cli.Call, args []string) error {
			switch {
			case !repair:
				return nil
			case len(args) == 0:
				return cli.Usagef("--repair needs the name of a table")
			}
			return c.Permit("Malformed Redis keys of table %s will be rewritten, and records that do not fit them deleted.", args[0])
		},
		func(ctx context.Context, a admin.Admin, args []string) (admin.Job, error) {
			switch {
			case len(args) == 0:
				return a.CheckKeys(ctx, "")
			case repair:
				return a.RepairKeys(ctx, args[0])
			}
			return a.CheckKeys(ctx, args[0])
		})
	cmd.Flags().BoolVar(&repair, "repair", false, "repair the malformed keys")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}
