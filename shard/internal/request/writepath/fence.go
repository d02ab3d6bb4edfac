package writepath

import (
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Another replica may keep an uncommitted write that a new primary lacks, and commit it after a
// further failover. That write may have found a key alive. So the new primary shows no expiry
// before a mutation of its own has replaced all such writes. An idle partition needs none.

// NeedFence is called when the replica becomes the primary. needed says that there may be such
// writes.
func (w *Writer) NeedFence(needed bool) { w.needsFence, w.mayHoldReads = needed, true }

// Fence reports whether reads and evaluations may go on. If not, they must wait for a mutation, and
// it has proposed an empty one unless one is in flight or writes are paused. A disk that lacks
// space gets none, because a member that is away would need space to catch up. Neither that nor a
// refusal of the mutation stops reads.
func (w *Writer) Fence() (done bool) {
	if !w.needsFence || w.Replica.LacksSpace() {
		return true
	}
	w.Replica.Propose()
	if !w.Empty() || w.Queue.paused {
		return false
	}
	m, _ := w.beginWrite(0)
	noClient := session.Call{Dest: session.Dest{Shard: w.Shard.Replies.Shard, At: w.Shard.Now()}, To: proto.ReplyTo{Code: proto.CodeTransactionStep}}
	m.Ops, m.Recovery = append(m.Ops, Op{Call: noClient, Reply: rrdb.NoReply()}), true
	w.Replica.Propose()
	return w.Empty()
}

// Unfenced reports whether Fence has work left.
func (w *Window) Unfenced() bool { return w.needsFence }
