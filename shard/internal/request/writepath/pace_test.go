package writepath

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

func TestBytesInFlightFollowTheCommitRate(t *testing.T) {
	const size = 64 << 10
	r := newSheddingReplica(t)
	args := (&proto.PutRequest{Key: []byte{0, 1, 'k'}, Value: make([]byte, size)}).AppendArgs(nil)
	// round offers many writes, commits those that were proposed, and returns their number.
	round := func(pause time.Duration) (proposed int) {
		for r.w.Queue.Len() < 100 {
			r.w.Write(&session.Call{}, proto.CodePut, args)
		}
		r.w.Evaluate()
		for r.Propose(); len(r.proposed) > 0; r.commit() {
			proposed++
		}
		r.now += int64(pause)
		return proposed
	}
	first := round(time.Millisecond)
	if first*size > minInFlightBytes+2*size || r.w.Tracked() {
		t.Fatalf("%d writes were proposed before any commit; their records are indexed: %v", first, r.w.Tracked())
	}
	for range 4 {
		round(time.Millisecond)
	}
	if fast := round(time.Minute); fast < 8*first {
		t.Errorf("%d writes were proposed after quick commits", fast)
	}
	if slow := round(0); slow > first+1 {
		t.Errorf("%d writes were proposed after slow commits", slow)
	}
	if r.w.pacer.inFlightBytes != 0 {
		t.Errorf("%d bytes count as in flight", r.w.pacer.inFlightBytes)
	}
}

func TestPacedQueueKeepsItsLimitAcrossACommit(t *testing.T) {
	r := newSheddingReplica(t)
	put := func(size int) {
		r.w.Write(&session.Call{Dest: session.Dest{Shard: 1}}, proto.CodePut, (&proto.PutRequest{Key: []byte{0, 1, 'k'}, Value: make([]byte, size)}).AppendArgs(nil))
	}
	put(2 * minInFlightBytes)
	r.Propose()
	for range r.w.Shard.MaxQueued {
		put(1)
	}
	r.commit()
	put(1)
	if r.w.Queue.Len() != r.w.Shard.MaxQueued+1 {
		t.Errorf("%d writes wait", r.w.Queue.Len())
	}
}
