package transactions

import (
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/crosstag"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// IsCrossTag reports whether a request has Redis commands across hash tags, which its table allows.
func IsCrossTag(req *proto.Request, env *rrdb.Env) bool {
	return env.RedisSpread && (req.Code == proto.CodeRedisWrite || req.Code == proto.CodeRedisRead) && proto.IsCrossTag(req.Args)
}

// commands is a Redis request across hash tags.
type commands struct {
	client
	crosstag.Transaction
}

func (t *Primary) takeCommands(d session.Dest, req *proto.Request) {
	x := &commands{client: t.newClient(d, req)}
	x.Host, x.Write, x.ReplyRoom = x, req.Code == proto.CodeRedisWrite, &x.room
	x.Workers, x.Account = &t.shard.Workers.scripts, t.account
	switch {
	case x.Request.DecodeArgs(largebuf.Keep(req.Args)) != nil:
		x.Fail(proto.ErrInvalidData)
	case !x.Reserve(x.Bytes()):
		x.Fail(proto.ErrBusy)
	default:
		x.start(txn.AskAgain)
	}
}

func (x *commands) start(v txn.Verdict) {
	if x.mayStart(v, proto.KeyHash(x.Request.HashKey), &txn.Access{Read: true}, x.start) {
		x.begin(x, txn.Options{Deadline: earlyDeadline(&x.call.Dest), MaxResults: crosstag.MaxReadBytes})
	}
}

// earlyDeadline leaves the Redis port time to get a refusal. It repeats a request after that, but
// not a read that it has given up.
func earlyDeadline(d *session.Dest) int64 { return d.Until - (d.Until-d.At)/5 }

// Fail implements txn.Transaction.
func (x *commands) Fail(code proto.ErrCode) {
	x.Cancel()
	x.client.Fail(code)
}

// Lifetime implements txn.Transaction.
func (x *commands) Lifetime() (time.Duration, bool) { return x.lifetime(x.Result.LiveUntil) }

// FreshEnv and the following methods implement crosstag.Host.
func (x *commands) FreshEnv() *rrdb.Env { return x.t.replica.FreshEnv() }
func (x *commands) Now() int64          { return x.t.shard.Loop.Recent() }

func (x *commands) Run(atOnce bool, work, done func()) {
	if atOnce {
		x.t.runInLane(work, done)
	} else {
		x.t.runInTurn(work, done)
	}
}

func (x *commands) After(d time.Duration, fn func()) { x.t.shard.Loop.After(d, fn) }

func (x *commands) complete(r *writepath.TaskResult) {
	r.Reply, r.Events, r.Lookups, r.Request = x.Result.Reply, x.Result.Events, &x.Result.Lookups, &x.Request
}

func (x *commands) end(bool) { x.release() }
