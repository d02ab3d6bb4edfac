package shell

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pegasus/clientlib/internal/shell/accesscmd"
	"pegasus/clientlib/internal/shell/backupcmd"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/dupcmd"
	"pegasus/clientlib/internal/shell/filecmd"
	"pegasus/clientlib/internal/shell/jobcmd"
	"pegasus/clientlib/internal/shell/rediscmd"
	"pegasus/clientlib/internal/shell/tablecmd"
	"pegasus/clientlib/notation"
	"pegasus/netcore/units"
)

// leadingTable matches an example that selects its table before the command, which a session cannot.
var leadingTable = regexp.MustCompile(`^-t (\S+) (.*)`)

// root makes the tree of all commands. In front of a command line stand the flags that choose the cluster; a line of a
// running session has none of them, and the commands of a session besides.
func root(s *cli.Shell, front bool) *cobra.Command {
	root := &cobra.Command{
		Use:           "pegasus-shell",
		Short:         "Administers and queries Pegasus clusters.",
		SilenceErrors: true, SilenceUsage: true, TraverseChildren: true, SuggestionsMinimumDistance: 2,
	}
	if front {
		root.Version = s.Opt.Version
		root.SetVersionTemplate("pegasus-shell {{.Version}}\n")
	}
	for _, g := range cli.Groups {
		root.AddGroup(&cobra.Group{ID: g, Title: strings.ToUpper(g[:1]) + g[1:] + ":"})
	}
	root.Args = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return cli.Usagef("unknown command %q%s (`help all` lists the commands)", args[0], cli.Meant(root, args[0]))
	}
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if !front {
			return nil
		}
		s.Waiting.During(false) // each line is a command of its own
		return session(s, cmd.Context())
	}
	for _, more := range [][]*cobra.Command{
		sessionCommands(s, front), clustercmd.ClusterCommands(s), tablecmd.TableCommands(s), tablecmd.EnvCommands(s), rediscmd.DatabaseCommands(s), clustercmd.NodeCommands(s),
		datacmd.DataCommands(s), datacmd.RangeCommands(s), datacmd.CheckCommands(s), {rediscmd.RunCommand(s)}, wholeCommands(s), jobcmd.JobCommands(s), jobcmd.IntegrityCommands(s), backupcmd.BackupCommands(s), filecmd.BulkLoadCommands(s), dupcmd.DuplicationCommands(s), tablecmd.SplitCommands(s), clustercmd.StatCommands(s),
		datacmd.ConvertCommands(s), clustercmd.OfflineCommands(s), clustercmd.GroupCommands(s), accesscmd.AccessCommands(s), traceCommands(s), clustercmd.SupportCommands(s),
	} {
		root.AddCommand(more...)
	}
	root.SetHelpCommandGroupID(cli.GroupSession)
	addHelp(s, root)
	root.SetCompletionCommandGroupID(cli.GroupSession)
	root.CompletionOptions.DisableDefaultCmd = !front
	root.SetOut(s.Opt.Out) // the completion command keeps the writer that it finds
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		c.Aliases, c.SuggestFor = append(c.Aliases, aliases[c.Name()]...), suggestions[c.Name()]
		if example := examples[c.Name()]; front && example != "" {
			c.Example = "  pegasus-shell " + example
		} else if example != "" {
			c.Example = "  " + leadingTable.ReplaceAllString(example, "$2 --table $1")
		}
		if c.Name() != "completion" {
			s.Finish(c, !front)
			c.Flags().VisitAll(acceptTimeUnits)
		}
	}
	if front {
		f := root.Flags()
		f.StringVarP(&s.Start.Cluster, "cluster", "c", "", "cluster, by its name in the configuration or the addresses of its meta servers")
		f.StringVar(&s.Start.Config, "config", "", "configuration file")
		f.StringVarP(&s.Start.Table, "table", "t", "", "table for data commands")
		f.StringVar(&s.Start.Encoding, "encoding", "", "encoding of keys and values, such as hashkey=int32,value=utf8; one of "+strings.Join(notation.Names(), ", "))
		f.StringVar(&s.Start.Compression, "compression", "", "compression of values: no or zstd")
		f.Var((*timeoutValue)(&s.Start.Timeout), "timeout", "timeout of one operation, such as 5s or 5000 (milliseconds)")
		f.BoolVarP(&s.Start.JSON, "json", "j", false, "print results and errors as JSON")
		s.Start.TLS.Add(f)
		s.Start.Login.Add(f)
		cli.AcceptSpellings(f)
		cli.Complete(root.RegisterFlagCompletionFunc("cluster", s.CompleteClusters))
		cli.Complete(root.RegisterFlagCompletionFunc("table", s.CompleteTables))
		cli.Complete(root.RegisterFlagCompletionFunc("compression", cli.Choice("no", "zstd")))
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd == root {
			return cli.Usagef("%v (`help options` lists them)", err)
		}
		return cli.Usagef("%s: %v (`help %s` shows its options)", cmd.Name(), err, cmd.Name())
	})
	root.SetErr(s.Opt.Err)
	root.SetIn(s.Opt.In)
	return root
}

// timeoutValue is a duration that may be written as one, or in milliseconds.
type timeoutValue time.Duration

func (t *timeoutValue) String() string {
	if *t == 0 {
		return "" // so that help shows no default
	}
	return time.Duration(*t).String()
}

func (*timeoutValue) Type() string { return "duration" }

func (t *timeoutValue) Set(text string) error {
	if len(text) < 3 && strings.Trim(text, "0123456789") == "" { // who writes 5 does not mean 5 ms
		return errTimeout
	}
	d, err := parseTimeout(text)
	*t = timeoutValue(d)
	return err
}

var errTimeout = errors.New("want a time such as 5s, or milliseconds such as 5000")

// parseTimeout reads 5s, and 5000 for the same.
func parseTimeout(text string) (time.Duration, error) {
	if ms, err := strconv.ParseInt(text, 10, 32); err == nil && ms > 0 {
		return time.Duration(ms) * time.Millisecond, nil
	}
	if d, err := units.ParseDuration(text); err == nil && d > 0 {
		return d, nil
	}
	return 0, errTimeout
}

// Run executes one command line with the flags that may stand in front of the command; without a command it reads
// commands from Options.In.
func Run(s *cli.Shell, ctx context.Context, args []string) error {
	return run(s, ctx, root(s, true), args)
}

// Line executes one line of a session.
func Line(s *cli.Shell, ctx context.Context, words []string) error {
	if len(words) == 0 {
		return nil
	}
	return run(s, ctx, root(s, false), words)
}

func run(s *cli.Shell, ctx context.Context, root *cobra.Command, args []string) error {
	arranged, err := arrange(root, args)
	s.JSONErrors = s.Start.JSON || asksForJSON(arranged)
	if err != nil && err != errMalformed {
		return err
	}
	root.SetArgs(arranged)
	err = root.ExecuteContext(s.ReportWaits(ctx))
	s.Waiting.During(false)
	var value *pflag.InvalidValueError
	var unknown *pflag.NotExistError
	var missing *pflag.ValueRequiredError
	if errors.As(err, &value) || errors.As(err, &unknown) || errors.As(err, &missing) {
		return cli.UsageError{Err: err} // of a flag in front of the command
	}
	return err
}

// asksForJSON looks for --json without parsing the line, whose errors must be JSON too.
func asksForJSON(line []string) bool {
	if end := slices.Index(line, "--"); end >= 0 {
		line = line[:end]
	}
	return slices.ContainsFunc(line, func(w string) bool { return w == "--json" || w == "--json=true" || w == "-j" })
}

// wholeCommands go through whole tables, several partitions at a time.
func wholeCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{datacmd.ChangesCommand(s), datacmd.FullScanCommand(s), datacmd.CountDataCommand(s), datacmd.CopyDataCommand(s), datacmd.ClearDataCommand(s), filecmd.ImportCommand(s), filecmd.ExportCommand(s),
		rediscmd.RedisExportCommand(s), rediscmd.RedisImportCommand(s), rediscmd.RedisRepairCommand(s)}
}
