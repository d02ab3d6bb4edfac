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
	backgroundRest = time.Second
	maxBackground  = 16
)

// Holds takes over an admitted read or write that must wait for transactions, and reports whether
// it did. The request returns through Shard.Admit.
func (t *Primary) Holds(d session.Dest, req *proto.Request) bool { return !t.Idle() && t.holds(d, req) }

func (t *Primary) holds(d session.Dest, req *proto.Request) bool {
	switch req.Code {
	case proto.CodeTransaction, proto.CodeTransactionRead, proto.CodeScan, proto.CodeClearScanner:
		return false // Take waits by itself, and a scan goes on in its snapshot
	}
	if req.Backup && req.Code.IsRead() || t.passing == req || IsCrossTag(req, t.replica.FreshEnv()) || !t.Refresh() {
		return false
	}
	var one [1]txn.Lock
	a := t.accessOf(&d, req, one[:0])
	if t.state.Admits(&a) {
		return false
	}
	s, size := t.shard, len(req.Args)+requestBytes
	if !s.Memory.Reserve(size) {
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
		t.shard.Memory.Release(size)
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
		a.Locks = batchLocks(req.Args)
		a.Read = len(a.Locks) <= 1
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

// AfterIntents calls done once the transactions that are prepared now have ended here, or with false
// if that takes too long.
func (t *Primary) AfterIntents(done func(ok bool)) {
	if a := (&txn.Access{Read: true}); t.state.Admits(a) {
		done(true)
	} else {
		t.state.Wait(a, t.shard.Loop.Recent()+unknownKeysWait, func(v txn.Verdict) { done(v == txn.Proceed) })
	}
}

// Background calls write for a write of the server itself, on any keys, once no transaction has a
// lock. Beyond maxBackground it drops the write, which its source takes for a failed one.
func (t *Primary) Background(write func()) {
	if len(t.background) < maxBackground {
		if t.background = append(t.background, write); len(t.background) == 1 {
			t.writeInBackground(txn.AskAgain)
		}
	}
}

func (t *Primary) writeInBackground(v txn.Verdict) {
	loop, a := t.shard.Loop, &txn.Access{}
	switch {
	case !t.Refresh():
		t.background = nil
	case v == txn.GiveUp:
		loop.After(backgroundRest, func() { t.writeInBackground(txn.AskAgain) })
	case v != txn.Proceed && !t.state.Admits(a):
		t.state.Wait(a, loop.Recent()+backgroundWait, t.writeInBackground)
	default:
		writes := t.background
		t.background = nil
		for _, write := range writes {
			write()
		}
	}
}
