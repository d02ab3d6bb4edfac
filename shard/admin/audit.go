package admin

import (
	"strings"

	"pegasus/netcore/access/audit"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Auditor writes an audit record for one client, whose name and address it adds. It may be called
// from any goroutine.
type Auditor func(audit.Record)

func (record Auditor) rpc(c *session.Call, target, detail string, result proto.ErrCode) {
	outcome := audit.OutcomeOf(result.String())
	record(audit.Record{Action: c.To.Code.String(), Target: target, Detail: detail, Outcome: outcome})
}

// auditedLoop is the loop of a remote command whose reply answerText must record.
type auditedLoop struct {
	Loop
	record func(outcome string)
}

// auditCommand returns the loop on which to run a command that needs the control right.
func auditCommand(home Loop, c *session.Call, cmd *proto.Command) Loop {
	record := home.Auditor(&c.Dest)
	r := audit.Record{Action: cmd.Cmd, Target: strings.Join(cmd.Arguments, " ")}
	if cmd.Cmd == "trace" {
		// The data path sends the reply. Keys and values follow the operation and the partition.
		r.Target = strings.Join(cmd.Arguments[:min(2, len(cmd.Arguments))], " ")
		r.Outcome = audit.Started
		record(r)
		return home
	}
	return auditedLoop{home, func(outcome string) {
		r.Outcome = outcome
		record(r)
	}}
}

// AuditPage records the outcome of an HTTP request that tried to change something.
func AuditPage(record Auditor, req *httpfront.Request, response *httpfront.Response) {
	query, err := req.Query()
	if err != nil || NeedOfPage(req).Right != proto.RightControl {
		return
	}
	path, _ := req.Path() // NeedOfPage has parsed it
	r := audit.Record{Action: "/" + path, Outcome: audit.OutcomeOf(string(response.Body))}
	if response.Status >= 400 {
		r.Outcome = strings.TrimSpace(string(response.Body))
	}
	switch {
	case path == "updateConfig":
		r.Target = audit.ConfigChange(query, r.Outcome)
	case req.Method == "POST":
		r.Target = query.Encode()
	default: // the console polls the state of a hot-key detection
		return
	}
	record(r)
}
