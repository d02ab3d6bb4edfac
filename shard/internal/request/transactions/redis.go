package transactions

import (
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/redis"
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

// redisTransaction is a Redis request across hash tags.
type redisTransaction struct {
	baseTransaction
	crosstag.Transaction
}

func (t *Primary) takeRedis(d session.Dest, req *proto.Request) {
	x := &redisTransaction{baseTransaction: t.newBaseTransaction(d, req)}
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

func (x *redisTransaction) start(v txn.Verdict) {
	if x.mayStart(v, proto.KeyHash(x.Request.HashKey), &txn.Access{Read: true}, x.start) {
		x.begin(x, txn.Options{Deadline: earlyDeadline(&x.call.Dest), MaxResults: redis.MaxCrossTagReadBytes})
	}
}

// earlyDeadline leaves the Redis port time to get a refusal. It repeats a request after that, but
// not a read that it has given up.
func earlyDeadline(d *session.Dest) int64 { return d.Until - (d.Until-d.At)/5 }

// Fail implements txn.Transaction.
func (x *redisTransaction) Fail(code proto.ErrCode) {
	x.Cancel()
	x.baseTransaction.Fail(code)
}

// Lifetime implements txn.Transaction.
func (x *redisTransaction) Lifetime() (time.Duration, bool) { return x.lifetime(x.Result.LiveUntil) }

// FreshEnv and the following methods implement crosstag.Host.
func (x *redisTransaction) FreshEnv() *rrdb.Env { return x.primary.replica.FreshEnv() }
func (x *redisTransaction) Now() int64          { return x.primary.shard.Loop.Recent() }

func (x *redisTransaction) Run(atOnce bool, work, done func()) {
	if atOnce {
		x.primary.runInLane(work, done)
	} else {
		x.primary.runWithWorker(work, done)
	}
}

func (x *redisTransaction) After(d time.Duration, fn func()) { x.primary.shard.Loop.After(d, fn) }

func (x *redisTransaction) fillResult(r *writepath.TaskResult) {
	r.Reply, r.Events, r.Lookups, r.Request = x.Result.Reply, x.Result.Events, &x.Result.Lookups, &x.Request
}

func (x *redisTransaction) end(bool) { x.release() }
