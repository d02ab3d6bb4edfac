package transactions

import (
	"bytes"
	"hash/maphash"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// A write of unknown keys holds back all later transactions of its partition, so its wait is short.
const (
	unknownKeysWait = int64(500 * time.Millisecond)
	backgroundWait  = int64(50 * time.Millisecond)
	// backgroundRest follows a background write that has waited in vain.
	backgroundRest = int64(time.Second)
)

// Holds takes over an admitted read or write that must wait for transactions, and reports whether it
// did. The request returns through Shard.Admit.
func (t *Primary) Holds(d session.Dest, req *proto.Request) bool {
	switch req.Code {
	case proto.CodeTransaction, proto.CodeTransactionRead, proto.CodeScan, proto.CodeClearScanner:
		return false // Take waits by itself, and a scan goes on in its snapshot
	}
	if req.Backup && req.Code.IsRead() || t.passing == req || !t.Refresh() {
		return false
	}
	var one [1]txn.Lock
	a := t.accessOf(&d, req, one[:0])
	if t.state.Admits(&a) {
		return false
	}
	s, size := t.shard, len(req.Args)+requestBytes
	if !s.reserve(size) {
		t.refuse(d, req)
		return true
	}
	deadline := d.Until
	if !a.Read && len(a.Locks) == 0 && t.state.Serving() {
		deadline = min(deadline, s.Loop.Recent()+unknownKeysWait)
	}
	later := *req
	later.Args, later.Name, later.Header, later.User = largebuf.Keep(req.Args), bytes.Clone(req.Name), bytes.Clone(req.Header), nil
	t.wait(&a, deadline, d, &later, size)
	return true
}

func (t *Primary) wait(a *txn.Access, deadline int64, d session.Dest, req *proto.Request, size int) {
	t.state.Wait(a, deadline, func(v txn.Verdict) {
		t.shard.reserve(-size)
		switch v {
		case txn.GiveUp:
			t.refuse(d, req)
		case txn.Proceed:
			t.passing = req
			t.shard.Admit(d, req)
			t.passing = nil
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

// accessOf describes a request. It derives the hashes from the keys, because old clients send none.
func (t *Primary) accessOf(d *session.Dest, req *proto.Request, locks []txn.Lock) txn.Access {
	a := txn.Access{Read: req.Code.IsRead(), Client: req.ID.Client, Follows: req.ID.After != 0}
	switch req.Code {
	case proto.CodeBatchGet:
		var m proto.BatchGetRequest
		if m.DecodeArgs(req.Args) == nil {
			for keys, i := m.Keys.Reader(), 0; i < int(m.Keys.N); i++ {
				key := keys.FullKey()
				if len(key.HashKey) == 0 {
					key.HashKey = key.SortKey
				}
				locks = append(locks, txn.Lock{Hash: proto.KeyHash(key.HashKey)})
			}
		}
		a.Locks = locks
		return a
	case proto.CodeRedisWrite:
		var m proto.RedisRequest
		_ = m.DecodeArgs(req.Args) // invalid arguments belong to connection 0
		type connection struct {
			ref    loop.Ref
			shard  proto.ShardID
			number int64
		}
		a.Client, a.Follows = maphash.Comparable(clientSeed, connection{d.Ref, d.Shard, m.Connection})|1, true
		fallthrough
	case proto.CodeRedisRead:
		if t.replica.FreshEnv().RedisSingle { // its transactions may have commands on the whole table
			return a
		}
	}
	if hash, known := rrdb.RequestHash(req.Code, req.Args); known {
		a.Locks = append(locks, txn.Lock{Hash: hash, Write: !a.Read})
	}
	return a
}

// Background calls write for a write of the server itself, on any keys, once no transaction has a
// lock. It may drop the write instead, which its source repeats.
func (t *Primary) Background(write func()) {
	now, a := t.shard.Loop.Recent(), &txn.Access{}
	switch {
	case !t.Refresh():
	case t.state.Admits(a):
		write()
	case now >= t.backgroundAt:
		t.backgroundAt = now + backgroundRest
		t.state.Wait(a, now+backgroundWait, func(v txn.Verdict) {
			if v == txn.GiveUp {
				return
			}
			if t.backgroundAt = 0; v == txn.AskAgain {
				t.Background(write)
			} else {
				write()
			}
		})
	}
}
