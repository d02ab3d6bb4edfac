package admincmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/monitor"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/jsonanswer"
	"pegasus/netcore/proto"
)

// Commands of RPC_CLI_CLI_CALL: those of Apache Pegasus' meta server that mean something here, with its names and forms of
// answer (spec admin 18), and our own. Options are kept by the whole group; what changes the cluster is done by the leader.

// command is one of them. run answers by calling reply once, now or later, on the loop.
type command struct {
	name  string
	Need  needs
	help  string // what it does
	usage string // its arguments
	// Run is nil for whoami, replaceCommand and restoreCheckCommand, which need the caller.
	Run func(s *Commands, args []string, reply func(string))
}

// needs are those of a command: without arguments, and with some.
type needs struct{ Bare, More proto.Need }

var (
	anybody  = needs{proto.NeedNothing, proto.NeedNothing}
	known    = needs{proto.NeedLogin, proto.NeedLogin}
	seeing   = needs{server.ToSee, server.ToSee}
	changing = needs{server.ToChange, server.ToChange}
	option   = needs{server.ToSee, server.ToChange} // shown without arguments, changed with some
)

func (n needs) Of(args []string) proto.Need {
	if len(args) == 0 {
		return n.Bare
	}
	return n.More
}

// ByName by name; aliases are not listed.
var ByName map[string]*command

// Order is the order of help.
var Order []string

func register(list ...command) {
	for i := range list {
		ByName[list[i].name] = &list[i]
		Order = append(Order, list[i].name)
	}
}

func init() {
	ByName = make(map[string]*command)
	register(
		command{"help", known, "Display help information", "[command]", (*Commands).cmdHelp},
		command{"config-dump", seeing, "Dump the configuration in force", "", (*Commands).cmdConfig},
		command{"server-info", seeing, "Query server information", "", (*Commands).cmdInfo},
		command{"version", seeing, "Show the version of the server", "", (*Commands).cmdVersion},
	)
	register(diagnosticsCommand, replaceCommand, restoreCheckCommand)
	register(optionCommands...)
	register(clusterCommands...)
	register(jobCommands...)
	register(backupCommands...)
	register(groupCommands...)
	register(identityCommands...)
	register(versionCommands...)
	register(accessCommands...)
	register(tokenCommands...)
	register(rangerCommands...)
	register(replayCommands...)
	slices.SortStableFunc(Order[1:], strings.Compare)
}

// HandleCommand carries out a remote command, if the visitor may use it.
func (s *Commands) HandleCommand(by *server.Caller, id proto.RequestID, c *proto.Command, reply func(string)) {
	s = &Commands{Server: s.Server, Watch: s.Watch, running: s.running, id: id}
	name := c.Cmd
	if slices.Contains([]string{"h", "H", "Help"}, name) {
		name = "help"
	}
	cmd := ByName[name]
	if cmd == nil {
		reply(fmt.Sprintf("unknown command '%s'", c.Cmd))
		return
	}
	need := cmd.Need.Of(c.Arguments)
	allowed := s.May(by, need, nil)
	var limited func(reply func(string))
	if !allowed {
		limited = s.ownerCommand(by, name, c.Arguments)
	}
	if !allowed && limited == nil {
		reply(server.Failure("%v: %s", proto.ErrACLDeny, s.Refusal(by, name, auditedArguments(name, c.Arguments), need)))
		return
	}
	if need == server.ToChange {
		reply = s.AuditedReply(by, name, auditedArguments(name, c.Arguments), reply)
	}
	if limited != nil {
		limited(reply)
		return
	}
	if name == replaceCommand.name {
		s.replaceTable(by, c.Arguments, reply)
		return
	}
	if name == restoreCheckCommand.name {
		s.checkRestore(by, c.Arguments, reply)
		return
	}
	if cmd.Run == nil {
		reply(s.whoami(by))
		return
	}
	cmd.Run(s, c.Arguments, reply)
}

func (c *command) line() string {
	name := c.name
	if name == "help" {
		name = "help|h|H|Help"
	}
	return fmt.Sprintf("%s - %s\n", name, c.help)
}

func (s *Commands) cmdHelp(args []string, reply func(string)) {
	if len(args) == 0 {
		var b strings.Builder
		for _, name := range Order {
			b.WriteString(ByName[name].line())
		}
		reply(b.String())
		return
	}
	name := args[0]
	if slices.Contains([]string{"h", "H", "Help"}, name) {
		name = "help"
	}
	if c := ByName[name]; c != nil {
		reply(c.line() + strings.TrimRight(c.name+" "+c.usage, " ") + "\n")
		return
	}
	reply(fmt.Sprintf("cannot find command '%s'", args[0]))
}

func (s *Commands) cmdVersion(_ []string, reply func(string)) {
	reply(fmt.Sprintf("%s (%s)", s.Options.Version, s.Options.Commit))
}

func (s *Commands) cmdConfig(_ []string, reply func(string)) { reply(s.Options.Config) }

func (s *Commands) cmdInfo(_ []string, reply func(string)) {
	b, _ := jsonanswer.Marshal(map[string]string{
		"version": s.Options.Version, "git_SHA": s.Options.Commit, "build_type": "Release",
		"start_time": s.Started.Format(time.DateTime),
	})
	reply(string(b))
}

// asking makes a command for a call of core that is not an RPC: parse makes its request out of the
// arguments, show the JSON of its answer.
func asking(name string, need needs, help, usage string, parse func(*Commands, []string) (any, error), show func(*core.AdminResponse) any) command {
	return command{name, need, help, usage, func(s *Commands, args []string, reply func(string)) {
		if r, err := parse(s, args); err != nil {
			reply(server.Failure("%v", err))
		} else {
			s.Ask(r, reply, show)
		}
	}}
}

var errArguments = errors.New("invalid arguments")

// withOne parses the only argument of a command, withNode that of a node, withID a number,
// withOption one that may be left out.
func withOne(what string, request func(string) any) func(*Commands, []string) (any, error) {
	return func(_ *Commands, args []string) (any, error) {
		if len(args) != 1 {
			return nil, fmt.Errorf("%w: want %s", errArguments, what)
		}
		return request(args[0]), nil
	}
}

func withNode(request func(string) any) func(*Commands, []string) (any, error) {
	return withOne("the node as host:port", request)
}

func withID(what string, request func(int64) any) func(*Commands, []string) (any, error) {
	return func(_ *Commands, args []string) (any, error) {
		if len(args) == 1 {
			if id, err := strconv.ParseInt(args[0], 10, 64); err == nil && id > 0 {
				return request(id), nil
			}
		}
		return nil, fmt.Errorf("%w: want %s", errArguments, what)
	}
}

func withOption(request func(string) any) func(*Commands, []string) (any, error) {
	return func(_ *Commands, args []string) (any, error) {
		if len(args) > 1 {
			return nil, errArguments
		}
		return request(strings.Join(args, "")), nil
	}
}

func JustDone(*core.AdminResponse) any { return map[string]string{"error": "ok"} }

// Ask passes an operator's request to the core and has its answer made into text.
func (s *Commands) Ask(args any, reply func(string), render func(*core.AdminResponse) any) {
	s.Request(args, server.Call{ID: s.id, Render: func(r *core.Reply) { reply(s.format(r, render)) }})
}

func (s *Commands) format(r *core.Reply, render func(*core.AdminResponse) any) string {
	resp, ok := r.Body.(*core.AdminResponse)
	switch {
	case !ok:
		return server.Failure("%v", r.Err)
	case resp.Err == proto.ErrForwardToOthers:
		return server.Pretty(map[string]string{"error": resp.Err.String(), "leader": s.LeaderAddress()})
	case resp.Err != proto.ErrOK && resp.Hint != "":
		return server.Failure("%v: %s", resp.Err, resp.Hint)
	case resp.Err != proto.ErrOK:
		return server.Failure("%v", resp.Err)
	}
	return server.Pretty(render(resp))
}

// Commands executes the text commands of one server.
type Commands struct {
	*server.Server
	Watch *monitor.Watcher
	// running has the callers that wait for each command of atMostOnce.
	running map[proto.RequestID][]func(string)
	// id is set in the copy that serves one command.
	id proto.RequestID
}

// New returns the commands of a server.
func New(s *server.Server, w *monitor.Watcher) *Commands {
	return &Commands{Server: s, Watch: w, running: make(map[proto.RequestID][]func(string))}
}
