package shell

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/shell/cli"
)

// overview is the help of the program. It fits a terminal of 80 by 24 characters.
const overview = `Usage: pegasus-shell [-c CLUSTER] [-t TABLE] [--json] [COMMAND]
Without a command it starts a session, in which ` + "`use TABLE`" + ` selects the table.

  ls                                  list the tables
  create TABLE                        create a table; ` + "`drop`" + ` removes it
  app TABLE                           describe a table
  set HASH_KEY SORT_KEY VALUE         write a record; --ttl 60 makes it expire
  get HASH_KEY SORT_KEY               read a record
  del HASH_KEY SORT_KEY               delete a record
  expire HASH_KEY SORT_KEY TTL        give a record a new time to live
  multi_get HASH_KEY                  read the records of a hash key
  full_scan                           print the records of the table
  HGETALL KEY, SET KEY VALUE, ...     run a Redis command
  import FILE                         load a file; ` + "`export`" + ` writes one
  health                              check the cluster

help COMMAND    its options and an example
help GROUP      data, bulk, tables, cluster, nodes, jobs, backups, duplication,
                users, offline or session
help options    the options before the command, and the exit codes
help all        everything
`

const conventions = `Keys and values use C escapes (\n \r \t \" \' \\ \xHH) unless another encoding is chosen.
Options may be written with dashes or underscores.

Exit codes: 0 success, 1 refused or failed, 2 usage error, 3 record not found, 4 timeout,
5 imported but for some rows.
`

// groupTopics are the names of the groups whose IDs are not single words.
var groupTopics = map[string]string{"users": cli.GroupAccess, "bulk": cli.GroupWhole}

// groupNamed returns the group that `help` knows by a name, or nil.
func groupNamed(root *cobra.Command, name string) *cobra.Group {
	for _, g := range root.Groups() {
		if g.ID == name || g.ID == groupTopics[name] {
			return g
		}
	}
	return nil
}

// addHelp replaces cobra's help, which lists all commands at once and accepts unknown topics.
func addHelp(s *cli.Shell, root *cobra.Command) {
	ofCommand := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd != root {
			ofCommand(cmd, args)
			return
		}
		fmt.Fprint(root.OutOrStdout(), overview)
		if !s.Opt.Terminal { // pagers, grep and scripts expect the whole list
			printEverything(root)
		}
	})
	root.InitDefaultHelpCmd()
	help := root.Commands()[slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == "help" })]
	help.Use, help.Short, help.Long = "help [command|group]", "show the everyday commands, a group of commands, or the options of one", ""
	help.Run, help.RunE = nil, func(_ *cobra.Command, args []string) error {
		cmd, rest, err := root.Find(args)
		topic, out := strings.Join(args, " "), root.OutOrStdout()
		switch group := groupNamed(root, topic); {
		case topic == "all":
			fmt.Fprint(out, overview)
			printEverything(root)
		case topic == "options":
			printOptions(out, root)
		case group != nil:
			if cmd.Name() == topic { // nodes and jobs are also commands
				ofCommand(cmd, nil)
				fmt.Fprintln(out)
			}
			printGroup(out, root, group)
		case err != nil || cmd == root && len(rest) > 0:
			return root.Args(root, rest)
		default:
			cmd.InitDefaultHelpFlag()
			return cmd.Help()
		}
		return nil
	}
}

func printEverything(root *cobra.Command) {
	out := root.OutOrStdout()
	for _, g := range root.Groups() {
		fmt.Fprintln(out)
		printGroup(out, root, g)
	}
	fmt.Fprintln(out)
	printOptions(out, root)
}

func printGroup(out io.Writer, root *cobra.Command, g *cobra.Group) {
	commands := slices.DeleteFunc(slices.Clone(root.Commands()), func(c *cobra.Command) bool { return c.GroupID != g.ID || c.Hidden })
	width := 0
	for _, c := range commands {
		width = max(width, len(c.Name()))
	}
	fmt.Fprintln(out, g.Title)
	for _, c := range commands {
		fmt.Fprintf(out, "  %-*s  %s\n", width, c.Name(), c.Short)
	}
}

func printOptions(out io.Writer, root *cobra.Command) {
	root.InitDefaultVersionFlag()
	if root.Flags().Lookup("cluster") != nil { // a session has none
		fmt.Fprintf(out, "Options before the command:\n%s\n", root.Flags().FlagUsages())
	}
	fmt.Fprint(out, conventions)
}

// Words that users of other databases try first. An alias runs the command; a word with several
// plausible meanings only suggests them.
var (
	aliases     = map[string][]string{"ls": {"tables"}, "app": {"describe"}, "health": {"status"}}
	suggestions = map[string][]string{
		"full_scan": {"scan"}, "hash_scan": {"scan"}, "del": {"delete", "remove"}, "drop": {"delete", "remove"},
		"set": {"put"}, "exit": {"quit"},
	}
)
