package admincmd

import (
	"math"
	"strconv"
	"strings"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

var optionCommands = []command{
	number(state.OptLivePercentage, "node live percentage threshold for update", 0, 100),
	number(state.OptAssignDelay, "control the replica_assign_delay_ms_for_dropouts config", 0, math.MaxInt32),
	number(state.OptStaleDelay, "how long a node keeps a replica that is no longer a member, in ms", 0, math.MaxInt32),
	number(state.OptAddSecondaryMax, "control the max count to add secondary for one node", 0, 1000),
	boolean(state.OptProbation, "whether writes stop waiting for servers and links with a bad network"),
	boolean(state.OptInTurn, "control whether do app balancer in turn"),
	boolean(state.OptOnlyPrimaries, "control whether do only primary balancer"),
	boolean(state.OptOnlyMovePrimary, "control whether only move primary in balancer"),
	boolean(state.OptFlowControl, "control whether enable add secondary flow control"),
	{"meta.lb.get_balance_operation_count", seeing, "Get balance operation count", "[total | move_pri | copy_pri | copy_sec | detail]", (*Commands).cmdOperations},
	{state.OptIgnoredApps, option, "Get, set or clear balancer ignored_app_list", "<get|set|clear> [app_id1,app_id2..]", (*Commands).cmdIgnored},
	{state.OptBlackList, option, "Control the assign secondary black list", "[<host:port,..>|clear]", (*Commands).cmdBlackList},
	asking("redis.databases", seeing, "List the tables that are the Redis databases", "",
		func(*Commands, []string) (any, error) { return &core.DatabasesRequest{}, nil },
		func(r *core.AdminResponse) any {
			return map[string]any{"error": "ok", "databases": append([]string{}, r.Databases...)}
		}),
	asking("redis.set_databases", changing, "Set the tables that are the Redis databases", "<table> [table...]",
		func(_ *Commands, args []string) (any, error) { return &core.SetDatabasesRequest{Tables: args}, nil }, JustDone),
}

// set stores an option and answers as all commands that set one.
func (s *Commands) set(r *core.OptionRequest, reply func(string), more map[string]any) {
	s.Ask(r, reply, func(*core.AdminResponse) any {
		out := map[string]any{"error": "ok"}
		for k, v := range more {
			out[k] = v
		}
		return out
	})
}

// number makes a command that shows and sets a number between two bounds.
func number(key, help string, lo, hi int64) command {
	run := func(s *Commands, args []string, reply func(string)) {
		switch {
		case len(args) == 0:
			value, ok := s.Core.State().Options()[key]
			if !ok {
				value = strconv.FormatInt(s.Core.Configured(key), 10)
			}
			reply(server.Pretty(map[string]string{"error": "ok", key: value}))
		case len(args) > 1:
			reply(server.Failure("ERR: invalid arguments '%s', only one argument is acceptable", strings.Join(args, " ")))
		case args[0] == "DEFAULT":
			s.set(&core.OptionRequest{Key: key, Default: true}, reply, map[string]any{key: s.Core.Configured(key)})
		default:
			v, err := strconv.ParseInt(args[0], 10, 64)
			if err != nil || v < lo || v > hi {
				reply(server.Failure("ERR: invalid argument '%s', the value is not acceptable", args[0]))
				return
			}
			s.set(&core.OptionRequest{Key: key, Value: strconv.FormatInt(v, 10)}, reply, nil)
		}
	}
	return command{key, option, help, "[num | DEFAULT]", run}
}

// boolean makes a command that shows and sets a switch.
func boolean(key, help string) command {
	run := func(s *Commands, args []string, reply func(string)) {
		switch {
		case len(args) == 0:
			value, ok := s.Core.State().Options()[key]
			if !ok {
				value = strconv.FormatBool(s.Core.Configured(key) != 0)
			}
			reply(server.Pretty(map[string]string{"error": "ok", key: value}))
		case len(args) > 1:
			reply(server.Failure("ERR: invalid arguments '%s', only one argument is acceptable", strings.Join(args, " ")))
		default:
			v := strings.ToLower(args[0])
			if v != "true" && v != "false" {
				reply(server.Failure("ERR: invalid arguments, '%s' is not a boolean", args[0]))
				return
			}
			s.set(&core.OptionRequest{Key: key, Value: v}, reply, nil)
		}
	}
	return command{key, option, help, "<true|false>", run}
}

func (s *Commands) cmdOperations(args []string, reply func(string)) {
	move, copyPri, copySec, known := s.Core.Balancer().Operations()
	counts := map[string]int{"move_pri": move, "copy_pri": copyPri, "copy_sec": copySec, "total": move + copyPri + copySec}
	if !known {
		for k := range counts {
			counts[k] = -1
		}
	}
	switch {
	case len(args) == 0:
		reply(server.Pretty(map[string]int{"total": counts["total"]}))
	case len(args) == 1 && args[0] == "detail":
		reply(server.Pretty(counts))
	case len(args) == 1:
		if n, ok := counts[args[0]]; ok {
			reply(server.Pretty(map[string]int{args[0]: n}))
			return
		}
		fallthrough
	default:
		reply(server.Failure("invalid arguments"))
	}
}

func (s *Commands) cmdIgnored(args []string, reply func(string)) {
	switch {
	case len(args) == 1 && args[0] == "get":
		list := s.Core.State().Options()[state.OptIgnoredApps]
		reply(server.Pretty(map[string]string{"ignored_app_id_list": list}))
	case len(args) == 1 && args[0] == "clear":
		s.set(&core.OptionRequest{Key: state.OptIgnoredApps, Default: true}, reply, nil)
	case len(args) == 2 && args[0] == "set":
		ids, ok := state.ParseIDs(args[1])
		if !ok || len(ids) == 0 {
			reply(server.Failure("invalid argument"))
			return
		}
		s.set(&core.OptionRequest{Key: state.OptIgnoredApps, Value: args[1]}, reply, nil)
	default:
		reply(server.Failure("invalid arguments"))
	}
}

func (s *Commands) cmdBlackList(args []string, reply func(string)) {
	switch {
	case len(args) == 0:
		list := s.Core.State().Options()[state.OptBlackList]
		reply(server.Pretty(map[string]string{"error": "ok", "assign_secondary_black_list": list}))
	case len(args) > 1:
		reply(server.Failure("invalid arguments"))
	case args[0] == "clear":
		s.set(&core.OptionRequest{Key: state.OptBlackList, Default: true}, reply, nil)
	default:
		for a := range strings.SplitSeq(args[0], ",") {
			if _, ok := proto.ParseAddress(a); !ok {
				reply(server.Failure("invalid argument, bad host:port '%s'", a))
				return
			}
		}
		s.set(&core.OptionRequest{Key: state.OptBlackList, Value: args[0]}, reply, nil)
	}
}
