package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"pegasus/netcore/access/audit"
	"pegasus/netcore/jsonanswer"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/datadir"
)

// Remote commands (RPC_CLI_CLI_CALL) are for people and their scripts: a name, arguments, a text as the answer. Names and forms are
// those of Apache Pegasus (spec admin 18) where it has them.

// Command is one of them. run replies, now or later, with answerText.
type Command struct {
	need  proto.Need
	about string // what it does, in one line
	usage string // the arguments, behind the name
	run   func(s *Server, home Loop, c *session.Call, args []string)
}

// What commands and pages mostly need.
var (
	settings = proto.OnCluster(proto.RightSettings)
	control  = proto.OnCluster(proto.RightControl)
)

// Need is what somebody must be allowed to do who runs the command.
func (c *Command) Need() proto.Need { return c.need }

// NeedOfCommand is that of a command by its name. Whoever is known may read the help, and is told
// that there is no such command.
func NeedOfCommand(name string) proto.Need {
	if c, ok := Commands()[name]; ok {
		return c.need
	}
	return proto.NeedLogin
}

// instant is a command whose answer is there at once.
func instant(answer func(s *Server, args []string) string) func(*Server, Loop, *session.Call, []string) {
	return func(s *Server, home Loop, c *session.Call, args []string) { answerText(home, c, answer(s, args)) }
}

func answerText(home Loop, c *session.Call, text string) {
	if l, ok := home.(auditedLoop); ok {
		l.record(audit.OutcomeOf(text))
	}
	home.Replies().Answer(c, &text)
}

// Commands are all of them. It is a function because a command may lead back to the list.
func Commands() map[string]Command {
	return map[string]Command{
		"version":     {settings, "the version and build of this server", "", instant(func(s *Server, _ []string) string { return s.Build })},
		"server-info": {settings, "Query server information", "", instant((*Server).infoText)},
		"server-stat": {settings, "what this server has done since it started", "", instant((*Server).statText)},
		"diagnostics": diagnosticsCommand,
		"flush-log":   {control, "Flush log to stderr or file", "", instant((*Server).flushLog)},
		"config-dump": {settings, "the effective configuration, as TOML", "", instant(func(s *Server, _ []string) string { return s.Text })},
		"slow-log":    {settings, "the requests that were slow, and where their time went", "[count]", instant((*Server).slowText)},
		"trace": {control, "performs one request and tells where its time went",
			slowlog.Usage(), traceCommand},
		"nfs.max_copy_rate_megabytes_per_disk": {control, "what copying replicas may move per second, both directions together, in MiB; 0 is no limit",
			"[num | DEFAULT]", instant((*Server).copyRate)},
		proto.MetaListCommand:        {proto.NeedLogin, "the meta servers that this server knows", "", instant((*Server).metasText)},
		"perf-counters":              {settings, "query perf counters, filtered by OR of POSIX basic regular expressions", "[regexp]...", perfCounters(matchExpression)},
		"perf-counters-by-substr":    {settings, "query perf counters, filtered by OR of substrs", "[substr]...", perfCounters(matchText(strings.Contains))},
		"perf-counters-by-prefix":    {settings, "query perf counters, filtered by OR of prefix strings", "[prefix]...", perfCounters(matchText(strings.HasPrefix))},
		"perf-counters-by-postfix":   {settings, "query perf counters, filtered by OR of postfix strings", "[postfix]...", perfCounters(matchText(strings.HasSuffix))},
		"replica.deny-client":        {control, "control if deny client read & write request", "<true|false>", (*Server).denyClients},
		"replica.kill_partition":     {control, "Kill partitions by (all, one app, one partition); those of one member are left alone", "[app_id [partition_index]]", (*Server).killPartitions},
		"replica.query-app-envs":     {settings, "Query app envs on the underlying storage engine", idsUsage, (*Server).queryAppEnvs},
		"replica.query-compact":      {settings, "Query full compact status on the underlying storage engine", idsUsage, (*Server).queryCompact},
		"replica.query-oversized":    {proto.NeedLogin, "the Redis requests that are too large for the spread layout, in tables that the user may read", idsUsage, (*Server).queryOversized},
		"replica.query-progress":     {settings, "Query the progress of decrees, including both local writes and duplications", idsUsage, (*Server).queryProgress},
		"replica.trigger-checkpoint": {control, "Trigger replicas to do checkpoint by app_id or app_id.partition_id", idsUsage, (*Server).triggerCheckpoints},
	}
}

func (s *Server) metasText([]string) string {
	text, _ := json.Marshal(proto.MetaList{Cluster: s.Cluster().String(), Metas: s.Metas.Current()}) // strings only
	return string(text)
}

const idsUsage = "[id1,id2,...] (where id is 'app_id' or 'app_id.partition_id')"

// Run runs a remote command.
func (s *Server) Run(home Loop, c *session.Call, cmd *proto.Command) {
	switch cmd.Cmd {
	case "help", "h", "H", "Help":
		answerText(home, c, commandHelp(cmd.Arguments))
		return
	}
	command, ok := Commands()[cmd.Cmd]
	if !ok {
		answerText(home, c, fmt.Sprintf("unknown command '%s'", cmd.Cmd))
		return
	}
	if command.need.Right == proto.RightControl {
		home = auditCommand(home, c, cmd)
	}
	command.run(s, home, c, cmd.Arguments)
}

func commandHelp(args []string) string {
	all := Commands()
	if len(args) > 0 {
		one, ok := all[args[0]]
		if !ok {
			return fmt.Sprintf("cannot find command '%s'", args[0])
		}
		return fmt.Sprintf("%s - %s\n%s %s\n", args[0], one.about, args[0], one.usage)
	}
	text := "help|h|H|Help - Display help information\n"
	for _, name := range slices.Sorted(maps.Keys(all)) {
		text += name + " - " + all[name].about + "\n"
	}
	return text
}

// jsonText is how commands that set and get a value answer.
func jsonText(fields map[string]any) string {
	b, err := jsonanswer.MarshalIndent(fields, "  ")
	if err != nil {
		return err.Error()
	}
	return string(b)
}

func (s *Server) infoText([]string) string {
	b, err := jsonanswer.Marshal(map[string]string{
		"build_type": s.Build, "git_SHA": s.Commit, "start_time": s.Started.Format("2006-01-02 15:04:05"), "version": s.Version,
	})
	if err != nil {
		return err.Error()
	}
	return string(b)
}

func (s *Server) statText([]string) string {
	n := s.Stats()
	return fmt.Sprintf("gets: %d\nrange_reads: %d\nwrites: %d\nmutations: %d\nforwarded_frames: %d\ncold_reads: %d\n",
		n.Gets, n.Ranges, n.Writes, n.Mutations, n.Forwarded, n.ColdReads)
}

// flushLog syncs the daemon's log. Standard error of a terminal or a pipe cannot be synced, which loses nothing.
func (s *Server) flushLog([]string) string {
	_ = s.Logger.Sync()
	return "Flush done."
}

// copyRate gets or sets the rate of transfers.
func (s *Server) copyRate(args []string) string {
	const name = "nfs.max_copy_rate_megabytes_per_disk"
	fail := func(format string, args ...any) string {
		return jsonText(map[string]any{"error": "ERR: " + fmt.Sprintf(format, args...)})
	}
	switch {
	case len(args) == 0:
		return jsonText(map[string]any{"error": "ok", name: strconv.FormatInt(s.Copies.Stats().Rate>>20, 10)})
	case len(args) > 1:
		return fail("invalid arguments '%s', only one argument is acceptable", strings.Join(args, " "))
	case args[0] == "DEFAULT":
		s.Copies.SetRate(s.CopyRate)
		return jsonText(map[string]any{"error": "ok", name: s.CopyRate >> 20})
	}
	mb, err := strconv.ParseInt(args[0], 10, 32)
	if err != nil || mb < 0 {
		return fail("invalid argument '%s', the value is not acceptable", args[0])
	}
	s.Copies.SetRate(mb << 20)
	return jsonText(map[string]any{"error": "ok"})
}

func traceCommand(_ *Server, home Loop, c *session.Call, args []string) {
	if err := home.Trace(c, args); err != nil {
		answerText(home, c, "ERR: "+err.Error()+"\n")
	}
}

// denyClients makes the whole server silent to clients, or ends that.
func (s *Server) denyClients(home Loop, c *session.Call, args []string) {
	deny := len(args) == 1 && strings.EqualFold(args[0], "true")
	switch {
	case len(args) == 0:
		answerText(home, c, jsonText(map[string]any{"error": "ok", "replica.deny-client": strconv.FormatBool(home.Denies())}))
		return
	case len(args) > 1:
		answerText(home, c, jsonText(map[string]any{
			"error": fmt.Sprintf("ERR: invalid arguments '%s', only one argument is acceptable", strings.Join(args, " ")),
		}))
		return
	case !deny && !strings.EqualFold(args[0], "false"):
		answerText(home, c, jsonText(map[string]any{"error": fmt.Sprintf("ERR: invalid arguments, '%s' is not a boolean", args[0])}))
		return
	}
	call := *c
	s.AskAll(home, func(_ int, l Loop) { l.Deny(deny) }, func() {
		answerText(home, &call, jsonText(map[string]any{"error": "ok"}))
	})
}

// killPartitions gives replicas up as if their store had failed, so that they learn anew.
func (s *Server) killPartitions(home Loop, c *session.Call, args []string) {
	var which [2]int32 // app and partition; -1 = all
	which[0], which[1] = -1, -1
	for i, a := range args {
		v, err := strconv.ParseInt(a, 10, 32)
		if err != nil || v < 0 || i > 1 {
			answerText(home, c, "invalid arguments: kill_partition [app_id [partition_index]]")
			return
		}
		which[i] = int32(v)
	}
	var killed, spared atomic.Int64
	call := *c
	s.AskAll(home, func(_ int, l Loop) {
		l.Each(func(r Replica) {
			g := r.Info().PID
			switch {
			case which[0] >= 0 && g.App != which[0], which[1] >= 0 && g.Part != which[1], !r.Open():
			case r.Alone():
				spared.Add(1)
			default:
				r.Quarantine("killed by remote command")
				killed.Add(1)
			}
		})
	}, func() {
		answerText(home, &call, fmt.Sprintf("killed %d partitions, left %d of one member alone", killed.Load(), spared.Load()))
	})
}

// replicaSet says which replicas a command is for.
type replicaSet struct {
	all      bool
	apps     map[int32]bool
	replicas map[proto.GPID]bool
}

func parseReplicaSet(args []string) (s replicaSet, ok bool) {
	s = replicaSet{all: len(args) == 0, apps: map[int32]bool{}, replicas: map[proto.GPID]bool{}}
	for _, id := range strings.FieldsFunc(strings.Join(args, ","), func(r rune) bool { return r == ',' || r == ' ' }) {
		if g, ok := datadir.ParseGPID(id); ok {
			s.replicas[g] = true
		} else if app, err := strconv.ParseInt(id, 10, 32); err == nil && app > 0 {
			s.apps[int32(app)] = true
		} else {
			return s, false
		}
	}
	return s, true
}

func (s *replicaSet) has(g proto.GPID) bool { return s.all || s.apps[g.App] || s.replicas[g] }

// eachReplica asks every replica of a set for a line and answers with all of them, as Apache Pegasus words it.
func (s *Server) eachReplica(home Loop, c *session.Call, args []string, line func(r Replica) string) {
	set, ok := parseReplicaSet(args)
	if !ok {
		answerText(home, c, "invalid arguments")
		return
	}
	type entry struct {
		gpid proto.GPID
		text string
	}
	parts, call := make([][]entry, len(s.Loops)), *c
	s.AskAll(home, func(i int, l Loop) {
		l.Each(func(r Replica) {
			info := r.Info()
			if !set.has(info.PID) || !r.Open() || !r.VisibleTo(call.Who) {
				return
			}
			role := map[proto.PartitionStatus]string{proto.PSPrimary: "P", proto.PSSecondary: "S"}[info.Status]
			if role != "" {
				role = "@" + role
			}
			parts[i] = append(parts[i], entry{info.PID, fmt.Sprintf("\n    %v@%s%s : %s", info.PID, s.Address, role, line(r))})
		})
	}, func() {
		all := slices.Concat(parts...)
		found := len(all)
		for g := range set.replicas { // a table without replicas here does not count as missing
			if !slices.ContainsFunc(all[:found], func(e entry) bool { return e.gpid == g }) {
				all = append(all, entry{g, fmt.Sprintf("\n    %v@%s : not found", g, s.Address)})
			}
		}
		slices.SortFunc(all, func(a, b entry) int {
			return cmp.Or(cmp.Compare(a.gpid.App, b.gpid.App), cmp.Compare(a.gpid.Part, b.gpid.Part))
		})
		text := fmt.Sprintf("%d processed, %d not found", found, len(all)-found)
		for _, e := range all {
			text += e.text
		}
		answerText(home, &call, text)
	})
}

func (s *Server) queryAppEnvs(home Loop, c *session.Call, args []string) {
	s.eachReplica(home, c, args, func(r Replica) string {
		var list []string
		for _, k := range slices.Sorted(maps.Keys(r.App().Envs)) {
			list = append(list, k+"="+r.App().Envs[k])
		}
		return strings.Join(list, ",")
	})
}

// queryCompact answers in the form that the script of Apache Pegasus for manual compactions reads.
func (s *Server) queryCompact(home Loop, c *session.Call, args []string) {
	at := func(ms int64) string {
		if ms == 0 {
			return "-"
		}
		return time.UnixMilli(ms).Format(time.DateTime)
	}
	s.eachReplica(home, c, args, func(r Replica) string {
		took, h := "-", r.Compactions()
		if h.Took > 0 {
			took = strconv.FormatInt(h.Took, 10)
		}
		text, err := jsonanswer.Marshal(struct {
			Finished string `json:"last_finish"`
			Took     string `json:"last_used_ms"`
			Enqueued string `json:"recent_enqueue_at"`
			Began    string `json:"recent_start_at"`
		}{at(h.Ended), took, at(h.Enqueued), at(h.Began)})
		if err != nil {
			return err.Error()
		}
		return string(text)
	})
}

func (s *Server) queryOversized(home Loop, c *session.Call, args []string) {
	s.eachReplica(home, c, args, Replica.Oversized)
}

func (s *Server) triggerCheckpoints(home Loop, c *session.Call, args []string) {
	s.eachReplica(home, c, args, func(r Replica) string {
		if !r.KeepCheckpoint() {
			return "a checkpoint is being made already"
		}
		return "triggered"
	})
}

// The formats of times in the slow log's text and pages.
const (
	textTime = "2006-01-02 15:04:05.000"
	pageTime = "2006-01-02T15:04:05.000Z07:00"
)

// slowText is the answer to the remote command slow-log.
func (s *Server) slowText(args []string) string {
	count := 20
	if len(args) > 0 {
		v, err := strconv.Atoi(args[0])
		if err != nil || v < 1 || len(args) > 1 {
			return fmt.Sprintf("ERR: invalid arguments '%s', want how many to show", strings.Join(args, " "))
		}
		count = v
	}
	entries, total := s.Slow.Newest(count)
	var b strings.Builder
	fmt.Fprintf(&b, "%d of %d requests explained since the start, the newest first\n", len(entries), total)
	for i := range entries {
		e := &entries[i]
		kind := ""
		if e.Traced {
			kind = " (traced)"
		}
		fmt.Fprintf(&b, "%s %v %s%s %s\n", e.At.Format(textTime), e.GPID, e.Table, kind, e.String())
	}
	s.writeStalls(&b, count)
	return b.String()
}
