package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// Call is one execution of a command.
type Call struct {
	*Shell
	Ctx context.Context
	Out *report.Printer
	Yes bool // confirmed in advance
	Cmd *cobra.Command
}

// Groups of commands, as `help` shows them.
const (
	GroupSession = "session"
	GroupCluster = "cluster"
	GroupTables  = "tables"
	GroupAccess  = "users and rights"
	GroupNodes   = "nodes"
	GroupJobs    = "jobs"
	GroupBackup  = "backups"
	GroupDup     = "duplication"
	GroupData    = "data"
	GroupWhole   = "whole tables"
	GroupOffline = "offline"
)

var Groups = []string{GroupSession, GroupCluster, GroupTables, GroupAccess, GroupNodes, GroupJobs, GroupBackup, GroupDup, GroupData, GroupWhole, GroupOffline}

// Annotations of commands.
const (
	NoteWatch  = "watch"  // may be repeated with --watch
	NoteDanger = "danger" // asks before it begins: has --yes
	NoteNoDash = "nodash" // arguments may begin with a dash, see arrange
	NoteWrites = "writes" // what it prints is not worth a file
	NotePlain  = "plain"  // prints no document: has neither --json nor --output
	NoteLog    = "log"    // --output is a file of the command's own
	// NoteCompact has a compact form for terminals, and --wide for the other.
	NoteCompact = "compact"
	// NoteGreedy reads words like -j and # as the optional arguments, if they complete the line.
	NoteGreedy = "greedy"
	// NoteLongOptions has no options of one letter, so words like -j are always arguments.
	NoteLongOptions = "long"
)

// Command makes a command. use is its name and arguments as help shows them: <needed> [optional] and ... for more.
func (s *Shell) Command(group, use, short string, run func(c *Call, args []string) error) *cobra.Command {
	least, most := CountArgs(use)
	cmd := &cobra.Command{
		Use: use, Short: short, GroupID: group, Annotations: map[string]string{},
		DisableFlagsInUseLine: true,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < least || most >= 0 && len(args) > most {
				return Usagef("usage: %s", use)
			}
			return nil
		},
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return s.execute(cmd, args, run) }
	// admin-cli writes its commands with dashes.
	if name := cmd.Name(); strings.Contains(name, "_") {
		cmd.Aliases = []string{strings.ReplaceAll(name, "_", "-")}
	}
	return cmd
}

// CountArgs reads how many arguments a use line names; most is -1 when there is no limit. Options are not counted.
func CountArgs(use string) (least, most int) {
	for _, w := range strings.Fields(use)[1:] {
		switch {
		case strings.HasPrefix(w, "<"):
			least++
			most++
		case strings.HasSuffix(w, "...]"):
			return least, -1
		case strings.HasPrefix(w, "[") && !strings.HasPrefix(w, "[-"):
			most++
		}
	}
	return least, most
}

// Note marks a command and returns it.
func Note(cmd *cobra.Command, notes ...string) *cobra.Command {
	for _, n := range notes {
		cmd.Annotations[n] = "yes"
	}
	return cmd
}

// Finish adds the flags that commands have in common. Short forms are left out where Apache Pegasus' shell gave the
// letter to something else.
func (s *Shell) Finish(cmd *cobra.Command, session bool) {
	f := cmd.Flags()
	s.addCommonFlags(cmd, session)
	short := func(letter string) string {
		if f.ShorthandLookup(letter) != nil || cmd.Annotations[NoteLongOptions] != "" {
			return ""
		}
		return letter
	}
	f.BoolP("help", short("h"), false, "help for "+cmd.Name())
	if cmd.Annotations[NotePlain] == "" {
		if f.Lookup("json") == nil {
			f.BoolP("json", short("j"), false, "print JSON")
		}
		if f.Lookup("output") == nil {
			f.StringP("output", short("o"), "", "write the output to a file")
		}
	}
	if cmd.Annotations[NoteWatch] != "" {
		f.Duration("watch", 0, "repeat until interrupted, every 2s or at the given interval (--watch=5s)")
		f.Lookup("watch").NoOptDefVal = "2s"
	}
	if cmd.Annotations[NoteCompact] != "" {
		f.Bool("wide", false, "on a terminal, print all columns as into a pipe")
	}
	if cmd.Annotations[NoteDanger] != "" && f.Lookup("yes") == nil {
		f.BoolP("yes", short("y"), false, "do not ask for confirmation")
	}
	if f.Lookup("yes") == nil && cmd.Annotations[NoteNoDash] == "" { // scripts give it to whatever may ask one day
		f.Bool("yes", false, "nothing is asked")
		f.Lookup("yes").Hidden = true
	}
	AcceptSpellings(f)
}

func (s *Shell) interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.Opt.IgnoreInterrupts {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, os.Interrupt)
}

// execute runs a command: output, interruption, repetition.
func (s *Shell) execute(cmd *cobra.Command, args []string, run func(c *Call, args []string) error) (err error) {
	if err := s.Load(); err != nil {
		return err
	}
	ctx, stop := s.interruptible(cmd.Context())
	defer stop()
	c := &Call{Shell: s, Ctx: ctx, Cmd: cmd, Out: &report.Printer{W: s.Opt.Out, Colour: s.Opt.Colour, Terminal: s.Opt.Terminal}}
	f := cmd.Flags()
	// The flags that a command lacks are false and empty, which is what GetBool and GetString return beside their error.
	c.Out.JSON, _ = f.GetBool("json")
	c.Out.JSON = c.Out.JSON || s.Start.JSON
	s.JSONErrors = c.Out.JSON
	defer s.useTableFlag(f)()
	c.Yes, _ = f.GetBool("yes")
	if name, _ := f.GetString("output"); name != "" && cmd.Annotations[NotePlain]+cmd.Annotations[NoteLog] == "" {
		file, err := os.Create(name)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, file.Close()) }()
		c.Out.W, c.Out.Colour, c.Out.Terminal = file, false, false
	}
	every, _ := f.GetDuration("watch")
	if every <= 0 {
		return run(c, args)
	}
	return c.watch(every, func() error { return run(c, args) })
}

// shortestWatch keeps a slip of the finger from flooding the servers.
const shortestWatch = 100 * time.Millisecond

// watch runs f again and again until it is interrupted. On a terminal each round begins on an empty screen, and an error
// does not end it: what is watched is often what recovers.
func (c *Call) watch(every time.Duration, f func() error) error {
	if every < shortestWatch {
		return Usagef("--watch: want at least %v", shortestWatch)
	}
	for {
		if c.Opt.Terminal && !c.Out.JSON && c.Out.W == c.Opt.Out {
			if _, err := io.WriteString(c.Out.W, "\x1b[H\x1b[2J"); err != nil {
				return err
			}
		}
		err := f()
		var usage UsageError
		switch {
		case c.Ctx.Err() != nil: // the person has seen enough
			return nil
		case err == nil:
		case !c.Opt.Terminal || errors.As(err, &usage):
			return err
		default:
			c.Say(err)
		}
		if c.Sleep(every) != nil {
			return nil
		}
	}
}

// Sleep waits for d or the end of the call.
func (c *Call) Sleep(d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-c.Ctx.Done():
		return c.Ctx.Err()
	}
}

// Compact reports whether a command with NoteCompact prints its form for terminals.
func (c *Call) Compact() bool {
	wide, err := c.Cmd.Flags().GetBool("wide")
	return err == nil && !wide && c.Out.Terminal && !c.Out.JSON
}

// Print prints a document.
func (c *Call) Print(d *report.Doc) error { return c.Out.Print(d) }

// Done says that something was done that has no result: a word for people, {"done":true} for scripts.
func (c *Call) Done(format string, args ...any) error {
	return c.Out.Object(fmt.Sprintf(format, args...), "done", true)
}

// WithTimeout bounds one exchange; what takes long by its nature does not use it.
func (c *Call) WithTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.Ctx, c.Timeout)
}

// OnTable runs f with the table in use.
func (c *Call) OnTable(f func(ctx context.Context, t *clientlib.Table) error) error {
	ctx, cancel := c.WithTimeout()
	defer cancel()
	t, err := c.Open(ctx)
	if err != nil {
		return err
	}
	return f(ctx, t)
}

// Configured asks for the partitions of the table in use.
func (c *Call) Configured(ctx context.Context, a admin.Admin) (*proto.QueryCfgResponse, error) {
	if c.Table == "" {
		return nil, UsageError{Err: ErrNoTable}
	}
	return a.Client().QueryConfig(ctx, c.Table)
}

// Ask runs f with the operators' side of the client.
func (c *Call) Ask(f func(ctx context.Context, a admin.Admin) error) error {
	a, err := c.Admin()
	if err != nil {
		return err
	}
	ctx, cancel := c.WithTimeout()
	defer cancel()
	return f(ctx, a)
}
