package redisserver

import (
	"strings"

	"pegasus/netcore/resp"
)

// auditingHost is a Host that keeps an audit log. The outcomes are those of package audit.
type auditingHost interface {
	Audit(command, table, outcome string)
}

// refusalReply returns the reply for a verdict, and audits it if it denies a permission. Every
// refusal that the port decides passes here, so a new one needs only the right error code.
// Primaries and logins audit theirs.
func (c *Conn) refusalReply(cmd *command, v verdict) []byte {
	a, audits := c.host.(auditingHost)
	if audits && v.isPermissionDenial() {
		action, targets := c.auditRecord(cmd)
		for _, target := range targets {
			a.Audit(action, target, "refused")
		}
	}
	var w resp.Writer
	w.Error(string(v))
	return w.B
}

func (v verdict) isPermissionDenial() bool {
	return strings.HasPrefix(string(v), "NOPERM ") || strings.HasPrefix(string(v), "NOAUTH ") || v == flushDisabled
}

// auditRecord describes a command for the audit log. It leaves out all words that may be data or a
// password, and those of a client that has yet to authenticate.
func (c *Conn) auditRecord(cmd *command) (action string, targets []string) {
	if cmd.Command == nil {
		return "unknown command", []string{""}
	}
	action, target := strings.ToUpper(cmd.Name), c.db.table.Name
	switch {
	case c.host.NeedsLogin():
		target = ""
	case cmd.Name == "flushall":
		for _, t := range numberedTables(c) {
			targets = append(targets, t.Name)
		}
		return "FLUSHDB", targets
	case cmd.Name == "client" && isSubcommand(cmd.words, "kill"):
		action, target = "CLIENT KILL", strings.Join(toStrings(cmd.words[2:]), " ")
	case cmd.Name == "config", cmd.Name == "latency":
		action += " " + strings.ToUpper(string(cmd.words[1]))
	}
	return action, []string{target}
}
