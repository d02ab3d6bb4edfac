package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
)

// metaTable shows members of the meta group.
func metaTable(d *report.Doc, list []admin.MetaMember) {
	t := d.Table("meta_members", "address", "raft", "leader", "state")
	for i := range list {
		m := &list[i]
		state := any(cmp.Or(m.State, "unknown"))
		if m.Ill() {
			state = report.Bad(m.State)
		}
		t.Row(m.Address, m.Raft, m.Leader, state)
	}
}

// illMetas returns the members of the meta group that do not take part; none where the servers do
// not tell, as those of Apache Pegasus.
func illMetas(ctx context.Context, a admin.Admin) []admin.MetaMember {
	list, err := a.MetaMembers(ctx)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(list, func(m admin.MetaMember) bool { return !m.Ill() })
}

// needsAll says what a group of one or two members means.
func needsAll(members int) string {
	return fmt.Sprintf("the meta group has %d members and needs each of them to replace failed servers and to create tables", members)
}

// weakened says what a meta group loses without a member; "" if the loss of as many others as
// before does not stop it.
func weakened(ctx context.Context, a admin.Admin, address string) string {
	list, err := a.MetaMembers(ctx)
	switch rest := len(list) - 1; {
	case err != nil, !slices.ContainsFunc(list, func(m admin.MetaMember) bool { return m.Address == address }): // the server refuses a stranger
	case rest == 2:
		return needsAll(rest)
	case rest > 0 && rest%2 == 0:
		return fmt.Sprintf("the meta group has %d members and stands the loss of only %d", rest, (rest-1)/2)
	}
	return ""
}

// GroupCommands are about the meta group itself.
func GroupCommands(s *cli.Shell) []*cobra.Command {
	members := s.Command(cli.GroupCluster, "meta_members", "list the members of the meta group", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			list, err := a.MetaMembers(ctx)
			if err != nil {
				return err
			}
			var d report.Doc
			metaTable(&d, list)
			return c.Print(&d)
		})
	})
	add := s.Command(cli.GroupCluster, "meta_add <address> <raft_address>", "add a meta server that is waiting to join the group",
		func(c *cli.Call, args []string) error {
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.AddMeta(ctx, args[0], args[1]); err != nil {
					return err
				}
				list, _ := a.MetaMembers(ctx) // only for details: the change is stored
				if len(list) == 2 {
					fmt.Fprintf(c.Opt.Err, "warning: %s; add a third one\n", needsAll(2))
				}
				if i := slices.IndexFunc(list, func(m admin.MetaMember) bool { return m.Address == args[0] && m.Ill() }); i >= 0 {
					return c.Done("%s was added to the meta group, and votes once meta_members shows it as alive (now: %s)", args[0], list[i].State)
				}
				return c.Done("%s joined the meta group", args[0])
			})
		})
	remove := s.Command(cli.GroupCluster, "meta_remove <address>", "remove a member from the meta group", func(c *cli.Call, args []string) error {
		var warning string
		if c.Yes || c.Opt.Terminal { // else nothing will happen
			if err := c.Ask(func(ctx context.Context, a admin.Admin) error {
				warning = weakened(ctx, a, args[0])
				return nil
			}); err != nil {
				return err
			}
		}
		question := fmt.Sprintf("Meta server %s will be removed from the meta group.", args[0])
		if warning != "" {
			question += " Then " + warning + "."
		}
		if err := c.Confirm(question); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.RemoveMeta(ctx, args[0]); err != nil {
				return err
			}
			if warning != "" && c.Yes { // nobody has read it yet
				fmt.Fprintf(c.Opt.Err, "warning: %s\n", warning)
			}
			return c.Done("%s left the meta group", args[0])
		})
	})
	backup := s.Command(cli.GroupCluster, "meta_backup [name]", "back up the cluster state to a file on the meta leader",
		func(c *cli.Call, args []string) error {
			name := ""
			if len(args) > 0 {
				name = args[0]
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				file, err := a.BackupMeta(ctx, name)
				if err != nil {
					return err
				}
				return c.Out.Object("written to "+file, "file", file)
			})
		})
	return []*cobra.Command{cli.Note(members, cli.NoteWatch), add, cli.Note(remove, cli.NoteDanger), backup}
}
