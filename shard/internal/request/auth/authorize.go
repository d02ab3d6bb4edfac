package auth

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/engine/transaction"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/request/session"
)

// TableACL authorizes the requests to one partition of a table. It belongs to the loop.
type TableACL struct {
	Table  access.Table
	memory access.PermissionCache
	redis  redis.Inspector
}

// Describe updates the table's name and access list.
func (p *TableACL) Describe(app *proto.AppInfo) {
	p.Table = access.TableOf(app)
	p.memory.Reset()
}

// Allows reports whether a principal may make a request for the records of the partition. tables
// has the settings of the tables by their ID. env is called only for a principal that may not read.
func (p *TableACL) Allows(g *access.Guard, who *access.Principal, req *proto.Request, tables map[int32]proto.TableSettings, env func() *rrdb.Env) bool {
	need := req.Code.Need()
	if need.On != proto.ScopeTable || g.Unrestricted(who) {
		return true
	}
	rules := g.Rules()
	have := p.memory.Rights(rules, who, &p.Table)
	switch {
	case have&need.Right == 0 && req.Code == proto.CodeDuplicate:
		t := tables[req.GPID.App]
		return rules.AdmitsCluster(who, p.Table.GrantName(), t.Shared || len(t.Duplications) > 0)
	case have&need.Right == 0:
		return false
	case have&proto.RightRead != 0:
		return true
	case req.Code == proto.CodeRedisWrite:
		return !p.redis.NeedsRead(req.Args)
	case req.Code == proto.CodeTransaction:
		return !revealsData(req, env())
	}
	// With Ranger policies, Apache Pegasus asks only for WRITE for its own operations.
	return rules.ByRanger() || !revealsData(req, env())
}

// revealsData reports whether the reply to a write depends on a stored value. A comparison does,
// even if the value is not returned: repeated comparisons find it by bisection.
func revealsData(req *proto.Request, env *rrdb.Env) bool {
	switch req.Code {
	case proto.CodeIncr:
		return true
	case proto.CodeCheckAndSet:
		var r proto.CheckAndSetRequest
		return r.DecodeArgs(req.Args) != nil || r.ReturnCheckValue || r.CheckType > proto.CheckNotEmpty ||
			keyIsData(env, r.HashKey, r.CheckSortKey)
	case proto.CodeTransaction:
		var r txnwire.Request
		return r.DecodeArgs(req.Args) != nil || transaction.RevealsData(&r) || checksData(env, &r)
	case proto.CodeCheckAndMutate:
		var r proto.CheckAndMutateRequest
		return r.DecodeArgs(req.Args) != nil || r.ReturnCheckValue || r.CheckType > proto.CheckNotEmpty ||
			keyIsData(env, r.HashKey, r.CheckSortKey)
	}
	return false
}

// keyIsData reports whether the existence of a record can reveal a value. The internal records of a
// sorted set have its scores in their sort keys.
func keyIsData(env *rrdb.Env, hashKey, sortKey []byte) bool {
	role, _, _ := keystore.RoleOf(hashKey, sortKey)
	return env.RedisHeads && (role == keystore.RoleBeforeHead || role == keystore.RoleAfterHead)
}

// checksData reports whether a transaction has a condition on a record for which keyIsData holds.
func checksData(env *rrdb.Env, r *txnwire.Request) bool {
	var op txnwire.Op
	for list := r.If; list.Next(&op); {
		hashKey, sortKey, _ := engine.SplitKey(op.Key)
		if keyIsData(env, hashKey, sortKey) {
			return true
		}
	}
	return false
}

// May authorizes an RPC or remote command that concerns no table's records, and sends the denial.
func (a *Shard) May(c *session.Call, need proto.Need, action, target string) bool {
	if a.Guard == nil || a.Guard.May(c.Who, need, access.Table{}) {
		return true
	}
	a.Replies.Fail(c, proto.ErrACLDeny)
	a.AuditDenial(&c.Dest, action, target)
	return false
}

// AdmitsCommands applies the guards of the command table to a REDIS_WRITE at its primary, and sends
// the refusal. It applies without logins too.
func (a *Shard) AdmitsCommands(c *session.Call, args []byte, table string) bool {
	guarded := a.redis.Guarded(args)
	if guarded == nil {
		return true
	}
	from := redis.Sender{Server: a.Guard.May(c.Who, proto.NeedMember, access.Table{}), MayFlush: a.Flush}
	for _, cmd := range guarded {
		code := cmd.Refusal(from)
		if code != proto.ErrOK {
			a.Replies.Fail(c, code)
			a.AuditDenial(&c.Dest, cmd.Name, table)
			return false
		}
	}
	for _, cmd := range guarded {
		a.auditOnce(&c.Dest, cmd.Name, table, audit.Started)
	}
	return true
}

// repeatable identifies an audit record that retries, or the steps of one operation, would repeat.
type repeatable struct {
	who                     *access.Principal
	ref                     loop.Ref // the connection of an unauthenticated client
	shard                   proto.ShardID
	action, target, outcome string
}

const (
	// repeatInterval is the minimum interval between equal audit records.
	repeatInterval = time.Minute
	maxRepeatable  = 1 << 10
)

// AuditDenial audits a denied request.
func (a *Shard) AuditDenial(d *session.Dest, action, target string) {
	a.auditOnce(d, action, target, audit.Refused)
}

// auditOnce writes a record unless this loop has just written the same.
func (a *Shard) auditOnce(d *session.Dest, action, target, outcome string) {
	if a.Audit == nil {
		return
	}
	r, now := repeatable{who: d.Who, action: action, target: target, outcome: outcome}, a.Loop.Now()
	if d.Who == nil {
		r.ref, r.shard = d.Ref, d.Shard
	}
	at, ok := a.audited[r]
	if ok && now-at < int64(repeatInterval) {
		return
	}
	if len(a.audited) >= maxRepeatable || a.audited == nil {
		a.audited = map[repeatable]int64{}
	}
	a.audited[r] = now
	a.AuditorOf(d)(audit.Record{Action: action, Target: target, Outcome: outcome})
}

// Auditor returns the function that writes audit records for a client at an address.
func (a *Shard) Auditor(who *access.Principal, from string) func(audit.Record) {
	return func(r audit.Record) {
		r.Who, r.From = who, from
		a.Audit.Write(r)
	}
}

// sessionAuditor is Auditor for a session of this loop, which may have ended.
func (a *Shard) sessionAuditor(ref loop.Ref, who *access.Principal) func(audit.Record) {
	from := ""
	if s := a.Loop.Session(ref); s != nil {
		from = s.RemoteAddr
	}
	return a.Auditor(who, from)
}

// AuditorOf is Auditor for the client of a request, which may have come from another loop.
func (a *Shard) AuditorOf(d *session.Dest) func(audit.Record) {
	home, ref, who := a.Other(d.Shard), d.Ref, d.Who
	if home == a {
		return a.sessionAuditor(ref, who)
	}
	// Only the loop that has the session knows its address.
	return func(r audit.Record) { home.Loop.Post(func() { home.sessionAuditor(ref, who)(r) }) }
}
