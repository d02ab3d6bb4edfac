package clustercmd

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/health/problem/assess"
	"pegasus/netcore/proto"
)

// identityProblems asks the meta leader for refused servers and for unknown and quarantined
// replicas. Meta servers that do not answer the command, like those of Apache Pegasus, have none.
func identityProblems(ctx context.Context, a admin.Admin) ([]proto.IdentityProblem, error) {
	id, err := a.Identity(ctx)
	if errors.Is(err, clientlib.ErrRefused) || errors.Is(err, proto.ErrHandlerNotFound) {
		return nil, nil
	}
	return id.Problems, err
}

// showIdentity repeats the identity problems of the list under their kinds.
func showIdentity(d *report.Doc, list []proto.Problem) {
	var t *report.Table
	for i := range list {
		for kind, k := range assess.IdentityKinds {
			if k.Name != list[i].Name {
				continue
			}
			if t == nil {
				t = d.Table("identity_problems", "node", "problem", "detail")
			}
			t.Row(list[i].Server, report.Bad(kind), list[i].Detail)
		}
	}
}

func DiscardUnknownTableCommand(s *cli.Shell) *cobra.Command {
	return cli.Note(s.Command(cli.GroupJobs, "discard_unknown_table <table_id>",
		"discard the replicas of a table that health reports as unknown to the meta servers",
		func(c *cli.Call, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			if err != nil || id < 1 {
				return cli.Usagef("table %q: want a table ID, see `health`", args[0])
			}
			if err := c.Permit("All replicas of unknown table %d will be discarded.", id); err != nil {
				return err
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.DiscardUnknownTable(ctx, int32(id)); err != nil {
					return err
				}
				return c.Done("the replicas of table %d will be discarded", id)
			})
		}), cli.NoteDanger)
}
