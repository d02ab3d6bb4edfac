package admincmd

import (
	"strconv"
	"strings"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// replaceCommand is run by replaceTable, because its permissions depend on its arguments.
var replaceCommand = command{
	name: "table.replace", Need: known, help: "Carry out a step of the shell's merge or set_layout",
	usage: "<step> <app_id> <app_id of the copy> <lease>",
}

// replaceTable needs the permissions to rename and drop the tables. The derived names need none.
func (s *Commands) replaceTable(by *server.Caller, args []string, reply func(string)) {
	r, ok := parseReplace(args)
	if !ok {
		reply(server.Failure("%v: want %s", errArguments, replaceCommand.usage))
		return
	}
	st, target := s.Core.State(), strings.Join(args, " ")
	table := st.AccessToID(r.Table)
	tables := []access.Table{table}
	if r.Copy != 0 {
		tables = append(tables, st.AccessToID(r.Copy))
	}
	for _, need := range []proto.Need{proto.CodeCMRenameApp.Need(), proto.CodeCMDropApp.Need()} {
		if !s.May(by, need, tables) {
			reply(server.Failure("%v: %s", proto.ErrACLDeny, s.Refusal(by, replaceCommand.name, server.Targets(tables), need)))
			return
		}
	}
	if r.Step != proto.ReplaceRenew {
		reply = s.AuditedReply(by, replaceCommand.name, table.Name+": "+target, reply)
	}
	s.Ask(r, reply, func(answer *core.AdminResponse) any {
		lease, _ := strconv.ParseInt(answer.Hint, 10, 64) // 0 unless the step begins a lease
		return map[string]any{"error": "ok", "lease": lease}
	})
}

func parseReplace(args []string) (r *proto.ReplaceRequest, ok bool) {
	if len(args) != 4 {
		return nil, false
	}
	table, err1 := strconv.ParseInt(args[1], 10, 32)
	replacement, err2 := strconv.ParseInt(args[2], 10, 32)
	lease, err3 := strconv.ParseInt(args[3], 10, 64)
	r = &proto.ReplaceRequest{Step: proto.ReplaceStep(args[0]), Table: int32(table), Copy: int32(replacement), Lease: lease}
	return r, err1 == nil && err2 == nil && err3 == nil && (r.Step != proto.ReplacePrepare || r.Copy == 0)
}
