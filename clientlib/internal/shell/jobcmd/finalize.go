package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
)

func finalizeCommand(s *cli.Shell) *cobra.Command {
	return cli.Note(s.Command(cli.GroupJobs, "finalize_upgrade",
		"raise the cluster version after an upgrade, which enables new formats and rules out a downgrade",
		func(c *cli.Call, _ []string) error {
			if err := c.Permit("The cluster cannot be downgraded afterwards."); err != nil {
				return err
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.FinalizeUpgrade(ctx); err != nil {
					return err
				}
				v, err := a.ClusterVersion(ctx)
				if err != nil {
					return err
				}
				return c.Done("the cluster version is %d; servers need release %s or later", v.Version, v.Release)
			})
		}), cli.NoteDanger)
}
