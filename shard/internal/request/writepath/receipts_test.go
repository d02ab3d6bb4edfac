package writepath

import (
	"fmt"
	"slices"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/request/session"
)

// identifiedReplica takes writes with IDs, and rejects a proposal when it is told to.
type identifiedReplica struct {
	*sheddingReplica
	rejectNext bool
}

func newIdentifiedReplica(t *testing.T) *identifiedReplica {
	r := &identifiedReplica{sheddingReplica: newSheddingReplica(t)}
	r.w.Replica, r.w.Receipts.Budget = r, &r.w.Shard.Budget
	return r
}

func (r *identifiedReplica) Propose() {
	r.replica.Propose()
	if r.rejectNext {
		last := len(r.proposed) - 1
		r.w.Reject(r.proposed[last].Tokens[0])
		r.proposed, r.rejectNext = r.proposed[:last], false
	}
}

func (r *identifiedReplica) send(code proto.Code, seq, after uint64, args []byte) {
	call := session.Call{Dest: session.Dest{Shard: 1}, To: proto.ReplyTo{Code: code, Seq: seq}}
	r.w.WriteOnce(&call, code, &proto.WriteID{Client: 7, Seq: seq, Issued: 1e15, After: after}, args)
}

func (r *identifiedReplica) incr(seq uint64) {
	r.send(proto.CodeIncr, seq, 0, (&proto.IncrRequest{Key: engine.AppendKey(nil, []byte("n"), nil), Increment: 1}).AppendArgs(nil))
}

func (r *identifiedReplica) put(seq, after uint64, size int) {
	r.send(proto.CodePut, seq, after, (&proto.PutRequest{Key: engine.AppendKey(nil, []byte("k"), nil), Value: make([]byte, size)}).AppendArgs(nil))
}

// expect executes all writes, and compares their numbers and the replies that came without a
// mutation.
func (r *identifiedReplica) expect(executed []uint64, replies ...string) {
	r.t.Helper()
	for r.w.Queue.Len() > 0 {
		r.w.Evaluate()
		r.runLaneJobs()
	}
	var seqs []uint64
	for r.Propose(); len(r.proposed) > 0; r.commit() {
		r.w.Receipts.Commit(r.store.AppliedDecree()+1, r.proposed[0].Builder.Bytes())
		for _, op := range r.proposed[0].Ops {
			seqs = append(seqs, op.Call.To.Seq)
		}
	}
	var got []string
	for batch := r.replies.Take(1); batch != nil; {
		_, frame, _, ok := batch.Next()
		if !ok {
			break
		}
		var reply proto.Reply
		var result proto.IncrResponse
		if _, _, err := proto.ParseReply(frame, len(frame), &reply); err == nil && reply.Code() == proto.ErrOK && result.DecodeResult(reply.Body) == nil {
			got = append(got, fmt.Sprintf("%d: %d at decree %d", reply.Seq, result.NewValue, result.Decree))
		} else {
			got = append(got, fmt.Sprintf("%d: %s", reply.Seq, reply.Err))
		}
	}
	if !slices.Equal(seqs, executed) || !slices.Equal(got, replies) {
		r.t.Errorf("executed %v with the replies %q, want %v with %q", seqs, got, executed, replies)
	}
}

func TestAttemptsOfAWriteAreExecutedOnce(t *testing.T) {
	r := newIdentifiedReplica(t)
	r.incr(1)
	r.incr(1)
	r.incr(2)
	r.expect([]uint64{1, 2}, "1: ERR_TRY_AGAIN")
	r.incr(2)
	r.incr(1)
	r.expect(nil, "2: 2 at decree 1", "1: 1 at decree 1")
	r.w.Receipts.Forget(1e15)
	r.incr(3)
	r.expect(nil, "3: ERR_EXPIRED")
}

func TestWriteFollowsItsPredecessor(t *testing.T) {
	r := newIdentifiedReplica(t)
	r.put(2, 1, 1)
	r.put(1, 0, 1)
	r.put(2, 1, 1)
	r.expect([]uint64{1, 2}, "2: ERR_TRY_AGAIN")
}

func (r *identifiedReplica) strlen(seq uint64) {
	req := proto.RedisRequest{HashKey: []byte("k"), Commands: resp.AppendCommand(nil, []byte("strlen"), []byte("k"))}
	call := session.Call{Dest: session.Dest{Shard: 1}, To: proto.ReplyTo{Code: proto.CodeRedisWrite, Seq: seq}}
	r.w.WriteOnce(&call, call.To.Code, &proto.WriteID{Client: 7, Seq: seq, Issued: 1e15, After: seq - 1, InOrder: true}, req.AppendArgs(nil))
	for r.w.Queue.Len() > 0 {
		r.w.Evaluate()
		r.runLaneJobs()
	}
}

func TestWaitingWriteWithoutEffectHasOnlyALocalReceipt(t *testing.T) {
	r := newIdentifiedReplica(t)
	r.strlen(1)
	r.expect([]uint64{1})
	r.strlen(2)
	if m := r.w.Current; m == nil || len(m.Ops) != 1 || m.Size() != 0 {
		t.Fatalf("the mutation is %+v", m)
	}
	r.rejectNext = true
	r.Propose()
	r.put(3, 2, 1)
	r.expect(nil, "3: ERR_TRY_AGAIN")
}

// A write that does not fit into the mutation of its turn is evaluated before that is proposed.
func TestWriteThatDependsOnARejectedMutationIsRefused(t *testing.T) {
	r := newIdentifiedReplica(t)
	large := r.w.Shard.MaxMutation
	r.rejectNext = true
	r.put(1, 0, large)
	r.put(2, 1, 1)
	r.put(3, 0, 1)
	r.expect([]uint64{3}, "2: ERR_BUSY")

	r.rejectNext = true
	r.put(4, 0, large)
	r.incr(5)
	r.expect(nil, "5: ERR_BUSY")
	r.put(4, 0, large)
	r.expect([]uint64{4})
}
