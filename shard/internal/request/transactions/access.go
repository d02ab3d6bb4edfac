package transactions

import (
	"bytes"
	"hash/maphash"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/loop"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Holds takes over an admitted read or write that must wait for transactions, and reports whether
// it did. The request returns through Shard.Admit.
func (t *Primary) Holds(d session.Dest, req *proto.Request) bool {
	return !t.Idle() && t.holdIfBlocked(d, req)
}

func (t *Primary) holdIfBlocked(d session.Dest, req *proto.Request) bool {
	switch req.Code {
	case proto.CodeTransaction, proto.CodeTransactionRead, proto.CodeScan, proto.CodeClearScanner:
		return false // Take waits by itself, and a scan goes on in its snapshot
	}
	if req.Backup && req.Code.IsRead() || t.grantedRequest == req || IsCrossTag(req, t.replica.FreshEnv()) || !t.Refresh() {
		return false
	}
	var one [1]txn.Lock
	if a, _ := t.accessOf(&d, req, one[:0]); t.state.Admits(&a) {
		return false
	}
	a, filter := t.accessOf(&d, req, nil) // only a request that waits needs a copy on the heap
	size := len(req.Args) + requestOverhead + txn.LockBytes*len(a.Locks)
	if !t.memory.Reserve(size) {
		t.refuse(d, req)
		return true
	}
	copied := *req
	copied.Args, copied.Name, copied.Header, copied.User = largebuf.Keep(req.Args), bytes.Clone(req.Name), bytes.Clone(req.Header), nil
	t.waitAndReadmit(&a, filter, d, &copied, size)
	return true
}

func (t *Primary) waitAndReadmit(a *txn.Access, filter keyFilter, d session.Dest, req *proto.Request, size int) {
	deadline := d.Until
	walks := Walks(req)
	if walks {
		deadline = t.walkDeadline(&d, a)
	}
	t.state.Wait(a, deadline, func(v txn.Verdict) {
		t.memory.Release(size)
		switch v {
		case txn.GiveUp:
			if !walks || !t.explainDoubt(d, req, a, filter) {
				t.refuse(d, req)
			}
		case txn.Proceed:
			t.grantedRequest = req
			t.shard.Admit(d, req)
			t.grantedRequest = nil
		default:
			t.shard.Admit(d, req)
		}
	})
}

// refuse sheds a request, and with it the later writes of its Redis connection.
func (t *Primary) refuse(d session.Dest, req *proto.Request) {
	t.replica.Writer().Throttled(d, req, 0)
	t.shard.Replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
}

var clientSeed = maphash.MakeSeed()

// redisConnection identifies a client of a Redis port.
type redisConnection struct {
	ref    loop.Ref
	shard  proto.ShardID
	number int64
}

// accessOf describes a request. It derives the hashes from the keys, because old clients send none.
func (t *Primary) accessOf(d *session.Dest, req *proto.Request, locks []txn.Lock) (a txn.Access, filter keyFilter) {
	a = txn.Access{Read: req.Code.IsRead(), Client: req.ID.Client, Follows: req.ID.After != 0}
	switch req.Code {
	case proto.CodeBatchGet:
		a.Locks = batchLocks(req.Args)
		a.Read = len(a.Locks) <= 1
	case proto.CodeDuplicate:
		a.Locks = recordLocks(rrdb.ReadIncomings(t.shard.Unpack(req.Args)))
		a.NoKeys = len(a.Locks) == 0
	case proto.CodeBulkLoad: // an ingestion of files has no records, and locks the whole partition
		a.Locks = recordLocks(rrdb.ReadSeveral(req.Code, req.Args))
	case proto.CodeGetScanner:
		var m proto.GetScannerRequest
		if m.DecodeArgs(req.Args) != nil {
			break
		}
		hashKey, _, _ := engine.SplitKey(m.Start)
		if rrdb.WholePartition(&m) {
			filter = rrdb.ScanCovers(&m)
		} else {
			a.Locks = append(locks, txn.Lock{Hash: proto.KeyHash(hashKey)})
		}
	case proto.CodeRedisRead, proto.CodeRedisWrite:
		var m proto.RedisRequest
		_ = m.DecodeArgs(req.Args) // invalid arguments belong to connection 0, and have no commands
		if !a.Read {
			a.Client, a.Follows = maphash.Comparable(clientSeed, redisConnection{d.Ref, d.Shard, m.Connection})|1, true
		}
		switch scope := redis.ScopeOf(&m); {
		case scope == redis.NoRecords:
			a.NoKeys = !plantedbug.Is(txn.PublishNeedsIdle)
		case scope == redis.WholePartition, t.replica.FreshEnv().RedisSingle:
			// In the single layout, a script may use any key.
			filter = redis.Lists(&m)
		default:
			a.Locks = append(locks, txn.Lock{Hash: proto.KeyHash(m.HashKey), Write: !a.Read})
		}
	default:
		if hash, known := rrdb.RequestHash(req.Code, req.Args); known {
			a.Locks = append(locks, txn.Lock{Hash: hash, Write: !a.Read})
		}
	}
	if filter != nil {
		a.Needs = filter.needs
	}
	return a, filter
}

// recordLocks returns the locks of the records of a DUPLICATE or a BULK_LOAD.
func recordLocks(r rrdb.Incomings) (locks []txn.Lock) {
	for r.Next() {
		locks = append(locks, txn.Lock{Hash: proto.RawKeyHash(r.Record().Key), Write: true})
	}
	return txn.Distinct(locks)
}

// intentsTimeout bounds the wait of AfterIntents.
const intentsTimeout = int64(500 * time.Millisecond)

// AfterIntents calls done once the transactions that are prepared now have ended here, or with
// false if that takes too long.
func (t *Primary) AfterIntents(done func(ok bool)) {
	if a := (&txn.Access{Read: true}); t.state.Admits(a) {
		done(true)
	} else {
		t.state.Wait(a, t.shard.Loop.Recent()+intentsTimeout, func(v txn.Verdict) { done(v == txn.Proceed) })
	}
}
