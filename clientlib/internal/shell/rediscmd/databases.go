package rediscmd

import (
	"context"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
)

// DatabaseCommands show and set the cluster's list of Redis databases.
func DatabaseCommands(s *cli.Shell) []*cobra.Command {
	show := s.Command(cli.GroupTables, "redis_databases", "list the tables that are the Redis databases 0, 1 and so on",
		func(c *cli.Call, _ []string) error {
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				tables, err := a.RedisDatabases(ctx)
				if err != nil {
					return err
				}
				return printDatabases(c, tables)
			})
		})
	set := s.Command(cli.GroupTables, "set_redis_databases <table> [table...]", "set the Redis databases 0, 1 and so on for all servers",
		func(c *cli.Call, args []string) error {
			if err := c.Permit("The Redis databases will be %q. Clients of a number that changes its table will see other keys.", args); err != nil {
				return err
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.SetRedisDatabases(ctx, args...); err != nil {
					return err
				}
				return printDatabases(c, args)
			})
		})
	return []*cobra.Command{show, cli.Note(set, cli.NoteDanger)}
}

func printDatabases(c *cli.Call, tables []string) error {
	var d report.Doc
	if len(tables) == 0 {
		d.Text("note", "the cluster has no list yet: each server uses its own redis.tables")
	}
	t := d.Table("databases", "number", "table")
	for number, table := range tables {
		t.Row(number, table)
	}
	return c.Print(&d)
}
