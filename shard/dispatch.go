package shard

import (
	"pegasus/netcore/proto"
	"pegasus/shard/admin"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
)

// serve handles a request for a partition of this shard. The request's views die when serve returns.
func (sh *Shard) serve(d session.Dest, req *proto.Request) {
	d.Until = fairshare.Deadline(d.At, sh.opts.Limits.Time.Timeout(req.TimeoutMS))
	sh.admit(d, req, false)
}

// admit checks a request and serves it. A request that was delayed by a throttle comes here again, and is not counted again.
func (sh *Shard) admit(d session.Dest, req *proto.Request, delayed bool) {
	if sh.denying {
		sh.replies.Silence(&d)
		return
	}
	sh.lag.Table(req.GPID.App)
	p := sh.partitions[req.GPID]
	if sh.node.logins() && sh.refuses(p, d, req) {
		return
	}
	if p == nil {
		if admin.OfReplica(req.Code) {
			sh.administer(d, req)
		} else if !sh.relay(d, req) {
			sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrObjectNotFound)
		}
		return
	}
	switch {
	case req.ID.Repeat && p.mayWrite() && p.writes.AnswerRepeat(&session.Call{Dest: d, To: req.ReplyTo()}, &req.ID):
	case req.Code.IsWrite():
		if p.admitted(d, req, p.keepRedisOrder(req, p.admitWrite(req, delayed), delayed)) && (p.txns == nil || !p.txns.Holds(d, req)) {
			p.write(d, req)
		}
	case req.Local && req.Code.IsRead() && !req.Backup && !p.mayWrite():
		p.readAtSecondary(d, req, delayed)
	case req.Code.IsRead():
		req.Local = false
		// Closing a scanner frees resources and has no reply, so it is never shed.
		if p.admitted(d, req, p.admitRead(req, delayed)) && (p.txns == nil || !p.txns.Holds(d, req)) &&
			(req.Code == proto.CodeClearScanner || sh.queues.Admit(&p.account.Reads, &d, req)) {
			p.read(d, req)
		}
	case req.Code == proto.CodeTransactionStep:
		if c := (session.Call{Dest: d, To: req.ReplyTo()}); sh.auth.May(&c, req.Code.Need(), req.Code.String(), "") {
			sh.transactions.Serve(c, req)
		}
	case req.Code == proto.CodeChanges:
		sh.changes.Serve(featureReplica{p}, d, req)
	case req.Code == proto.CodeRedisWait:
		serveRedisWait(p, d, req)
	case req.Code == proto.CodeRedisTrack:
		serveRedisTrack(p, d, req)
	case admin.OfReplica(req.Code):
		sh.administer(d, req)
	default:
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrHandlerNotFound)
	}
}

// admitted carries out a verdict and reports whether to go on.
func (p *partition) admitted(d session.Dest, req *proto.Request, v throttleVerdict) bool {
	if v.Err == proto.ErrBusy {
		p.writes.Throttled(d, req, v.After)
	}
	switch {
	case v.After > 0:
		p.shard.delay(d, req, v)
		return false
	case v.Err == proto.ErrOK:
		return true
	case v.Silent:
		p.shard.replies.Silence(&d)
	case v.Err == proto.ErrInvalidState && !p.denies(req) && p.shard.relay(d, req):
	case v.Err == proto.ErrParentPartitionMisused && p.relayToChild(d, req):
	default:
		p.shard.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, v.Err)
	}
	return false
}

func (p *partition) read(d session.Dest, req *proto.Request) {
	if p.local != nil && p.local.holdsRead(&d, req) {
		return
	}
	switch req.Code {
	case proto.CodeGet, proto.CodeTTL:
		if !p.writes.MayHoldReads() || !p.holdsRead(&d, req) {
			p.get(d, req)
		}
	case proto.CodeClearScanner: // there is no reply, also when there is no such scan
		p.scanners.Clear(req.Args)
		p.shard.replies.Silence(&d)
	case proto.CodeTransactionRead:
		p.takeTransaction(d, req)
	default:
		if transactions.IsCrossTag(req, &p.env) {
			p.takeTransaction(d, req)
		} else if !p.writes.MayHoldReads() || !p.holdsRead(&d, req) {
			p.rangeRead(d, req, 0)
		}
	}
}

// serveByName handles a request that is for no partition.
func (sh *Shard) serveByName(d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	switch {
	case req.Code == proto.CodeNegotiation:
		sh.auth.Negotiate(d, req)
	case req.Code == proto.CodeRedisPubSub:
		sh.pubsub.Serve(c, req.Args)
	case req.Code == proto.CodeCancel:
		if sh.auth.May(&c, req.Code.Need(), req.Code.String(), "") {
			sh.replies.Cancel(&c)
		}
	case req.Code == proto.CodeCLICall:
		var cmd proto.Command
		if err := proto.UnmarshalArgs(req.Args, &cmd); err != nil {
			sh.replies.Fail(&c, proto.ErrInvalidParameters)
			return
		}
		if sh.auth.May(&c, admin.NeedOfCommand(cmd.Cmd), req.Code.String(), cmd.Cmd) {
			sh.node.admin.Run(adminLoop{sh}, &c, &cmd)
		}
	default:
		sh.administer(d, req)
	}
}

// administer handles an RPC of the admin plane.
func (sh *Shard) administer(d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	if sh.auth.May(&c, req.Code.Need(), req.Code.String(), "") {
		sh.node.admin.Serve(adminLoop{sh}, &c, req.Args)
	}
}
