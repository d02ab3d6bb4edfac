package shard

import (
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/access"
	"pegasus/netcore/access/audit"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/session"
)

// partitionACL holds the state for authorizing requests to a partition.
type partitionACL struct {
	table  access.Table
	memory access.PermissionCache
	redis  redis.Inspector
}

// describe updates the table's name and access list.
func (p *partitionACL) describe(app *proto.AppInfo) {
	p.table = access.TableOf(app.AppName, app.Envs)
	p.memory.Reset()
}

// allows reports whether a principal may make a request for the records of a partition.
func (p *partition) allows(g *access.Guard, who *access.Principal, req *proto.Request) bool {
	need := req.Code.Need()
	if need.On != proto.ScopeTable || g.Unrestricted(who) {
		return true
	}
	rules := g.Rules()
	have := p.permits.memory.Rights(rules, who, &p.permits.table)
	switch {
	case have&need.Right == 0 && req.Code == proto.CodeDuplicate:
		t := p.shard.tables[p.gpid.App]
		return rules.AdmitsCluster(who, p.permits.table.Name, t.Shared || len(t.Duplications) > 0)
	case have&need.Right == 0:
		return false
	case have&proto.RightRead != 0:
		return true
	case req.Code == proto.CodeRedisWrite:
		return !p.permits.redis.NeedsRead(req.Args)
	}
	// With Ranger policies, Apache Pegasus asks only for WRITE for its own operations.
	return rules.ByRanger() || !revealsData(req)
}

// revealsData reports whether the reply to a write depends on a stored value. A comparison does,
// even if the value is not returned: repeated comparisons find it by bisection.
func revealsData(req *proto.Request) bool {
	switch req.Code {
	case proto.CodeIncr:
		return true
	case proto.CodeCheckAndSet:
		var r proto.CheckAndSetRequest
		return r.DecodeArgs(req.Args) != nil || r.ReturnCheckValue || r.CheckType > proto.CheckNotEmpty
	case proto.CodeCheckAndMutate:
		var r proto.CheckAndMutateRequest
		return r.DecodeArgs(req.Args) != nil || r.ReturnCheckValue || r.CheckType > proto.CheckNotEmpty
	}
	return false
}

// refuses denies a request for a partition if its client lacks the permission. p is nil if the
// replica is not on this server: then an authenticated client gets a routing error, or the server
// that the request is relayed to decides.
func (sh *Shard) refuses(p *partition, d session.Dest, req *proto.Request) bool {
	g := sh.node.guard
	if p == nil {
		if g.Unrestricted(d.Who) || d.Who != nil {
			return false
		}
	} else if p.allows(g, d.Who, req) {
		return false
	}
	target := ""
	if p != nil {
		target = p.app.AppName
	}
	if req.Code == proto.CodeClearScanner { // there is no reply
		sh.replies.Silence(&d)
	} else {
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrACLDeny)
	}
	sh.auditDenial(&d, req.Code.String(), target)
	return true
}

// may authorizes an RPC or remote command that concerns no table's records, and sends the denial.
func (sh *Shard) may(c *session.Call, need proto.Need, action, target string) bool {
	if !sh.node.logins() || sh.node.guard.May(c.Who, need, access.Table{}) {
		return true
	}
	sh.replies.Fail(c, proto.ErrACLDeny)
	sh.auditDenial(&c.Dest, action, target)
	return false
}

// refusal identifies a denial, so that retries are audited only once.
type refusal struct {
	who            *access.Principal
	ref            loop.Ref // the connection of an unauthenticated client
	shard          proto.ShardID
	action, target string
}

const (
	// denialAuditInterval is the minimum interval between audit records of the same denial.
	denialAuditInterval = time.Minute
	maxRefused          = 1 << 10
)

// auditDenial audits a denied request. The record is written on the loop that owns the session, which
// knows the client's address.
func (sh *Shard) auditDenial(d *session.Dest, action, target string) {
	if sh.opts.Audit == nil {
		return
	}
	r, now := refusal{who: d.Who, action: action, target: target}, sh.loop.Now()
	if d.Who == nil {
		r.ref, r.shard = d.Ref, d.Shard
	}
	if at, ok := sh.refused[r]; ok && now-at < int64(denialAuditInterval) {
		return
	}
	if len(sh.refused) >= maxRefused || sh.refused == nil {
		sh.refused = map[refusal]int64{}
	}
	sh.refused[r] = now
	home, ref, who := sh.node.shards[d.Shard], d.Ref, d.Who
	home.call(func() {
		record := audit.Record{Who: who, Action: action, Target: target, Outcome: audit.Refused}
		if s := home.loop.Session(ref); s != nil {
			record.From = s.RemoteAddr
		}
		home.opts.Audit.Write(record)
	})
}
