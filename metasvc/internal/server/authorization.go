package server

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"pegasus/metasvc/core"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/proto"
)

// Authorization of callers. An RPC declares its permission with its code, a remote command or HTTP
// path in its table entry. The server that authenticated the caller does the check, so a request
// that a follower forwards to the leader is already authorized.

// The permissions of commands and HTTP paths that concern the whole cluster.
var (
	ToSee    = proto.OnCluster(proto.RightSettings)
	ToChange = proto.OnCluster(proto.RightControl)
)

// May reports whether a caller has a permission on each of the tables, or on the cluster if there
// are none.
func (s *Server) May(v *Caller, n proto.Need, tables []access.Table) bool {
	door := s.Options.Door
	if door.Unrestricted(v.Who) {
		return true
	}
	if n.On != proto.ScopeDatabase && n.On != proto.ScopeTable {
		return door.May(v.Who, n, access.Table{})
	}
	for _, t := range tables {
		if !door.May(v.Who, n, t) {
			return false
		}
	}
	return len(tables) > 0 || door.May(v.Who, proto.OnCluster(n.Right), access.Table{})
}

// VisibleTables returns the filter of the tables that a caller may see: those on which it has any
// permission, or all if it has settings on the cluster.
func (s *Server) VisibleTables(v *Caller) func(access.Table) bool {
	all := s.SeesAll(v)
	return func(t access.Table) bool { return all || s.Options.Door.Rights(v.Who, t)&proto.RightList != 0 }
}

// SeesAll reports whether a caller may see all tables.
func (s *Server) SeesAll(v *Caller) bool { return s.May(v, ToSee, nil) }

// authorize returns the refusal of an RPC request, with ErrOK if there is none. It may change args,
// see acl.Controller.Confine.
func (s *Server) authorize(v *Caller, code proto.Code, args any) state.Result {
	if s.Options.Door.Unrestricted(v.Who) {
		return state.Result{}
	}
	need, tables := code.Need(), core.Subjects(s.Core.State(), args)
	if core.Lists(args) {
		need = proto.NeedLogin // and Trim does the rest
	}
	if !s.May(v, need, tables) {
		return state.Result{Err: proto.ErrACLDeny, Hint: s.Refusal(v, code.String(), Targets(tables), need)}
	}
	if s.May(v, ToChange, nil) {
		return state.Result{}
	}
	for _, r := range s.Core.ACL().Requirements(args) {
		if !s.Options.Door.May(v.Who, r.Need, r.Table) {
			return state.Result{Err: proto.ErrACLDeny, Hint: s.Refusal(v, code.String(), cmp.Or(r.Table.Name, Targets(tables)), r.Need) + ": " + r.Reason}
		}
	}
	return s.Core.ACL().Confine(args)
}

// AuthorizeRestore returns the refusal that a restore would get, with ErrOK if there is none.
func (s *Server) AuthorizeRestore(v *Caller, r *proto.RestoreCheckRequest) state.Result {
	if r.WithCluster && !s.May(v, ToChange, nil) {
		return state.Result{Err: proto.ErrACLDeny, Hint: s.Refusal(v, proto.CodeCMStartRestore.String(), "", ToChange)}
	}
	return s.authorize(v, proto.CodeCMStartRestore, &r.Restore)
}

// Refusal counts and audits a denied request, and returns a message that names the missing
// permission.
func (s *Server) Refusal(v *Caller, action, target string, n proto.Need) string {
	s.Guests.Refused++
	s.Options.Audit.Write(audit.Record{Who: v.Who, From: v.From, Action: action, Target: target, Outcome: audit.Refused})
	switch {
	case v.Who == nil:
		return "log in first"
	case n.On == proto.ScopeMember:
		return "only servers of the cluster may do this"
	case n.Right == 0:
		return fmt.Sprintf("%s may not do this", v)
	case target != "" && (n.On == proto.ScopeDatabase || n.On == proto.ScopeTable):
		return fmt.Sprintf("%s lacks the right %q on %s", v, access.Words(n.Right)[0], proto.Printable(target))
	}
	return fmt.Sprintf("%s lacks the right %q on the cluster", v, access.Words(n.Right)[0])
}

// Targets names the tables of a request.
func Targets(tables []access.Table) string {
	var names []string
	for _, t := range tables {
		names = append(names, t.Name)
	}
	return strings.Join(names, ",")
}

// Audit writes an audit record for a change or an attempted change.
func (s *Server) Audit(v *Caller, action, target, detail, outcome string) {
	if s.Options.Audit != nil {
		s.Options.Audit.Write(audit.Record{Who: v.Who, From: v.From, Action: action, Target: target, Outcome: outcome, Detail: detail})
	}
}

// auditRPC audits an RPC and its result.
func (s *Server) auditRPC(c *Call, err proto.ErrCode, body any) {
	if s.Options.Audit == nil || c.fromMeta && c.by.Who != nil && c.by.Who.Member || core.OnlyReads(c.args) {
		return
	}
	outcome := err.String()
	if b := reflect.Indirect(reflect.ValueOf(body)); err == proto.ErrOK && b.Kind() == reflect.Struct {
		if inside := b.FieldByName("Err"); inside.IsValid() {
			outcome = fmt.Sprint(inside.Interface())
		}
	}
	switch outcome {
	case proto.ErrOK.String():
		outcome = audit.Done
	case proto.ErrForwardToOthers.String():
		return // nothing was tried here
	}
	detail, failed := json.Marshal(c.args)
	if failed != nil {
		detail = []byte(failed.Error())
	}
	s.Audit(&c.by, c.to.Code.String(), Targets(core.Subjects(s.Core.State(), c.args)), string(detail), outcome)
}

// AuditedReply wraps the reply of a command or HTTP handler that changes something, to audit it.
// The reply is JSON with the field error.
func (s *Server) AuditedReply(v *Caller, action, target string, reply func(string)) func(string) {
	if s.Options.Audit == nil {
		return reply
	}
	return func(text string) {
		var answer struct{ Error string }
		if err := json.Unmarshal([]byte(text), &answer); err != nil || answer.Error == "" {
			answer.Error = audit.Done
		}
		s.Audit(v, action, target, "", answer.Error)
		reply(text)
	}
}
