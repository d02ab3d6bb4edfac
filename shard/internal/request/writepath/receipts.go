package writepath

import (
	"pegasus/engine/receipt"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// A write with an ID is executed at most once; see package receipt.

// Repeats counts the attempts that were not executed because of their ID.
type Repeats struct {
	Answered uint64 // with the reply in a receipt
	Expired  uint64
}

// noID is the ID of the writes that have none. It is never changed.
var noID proto.WriteID

func userOf(c *session.Call) string {
	if c.Who == nil {
		return ""
	}
	return c.Who.Name
}

// AnswerRepeat answers an attempt whose write is committed, and reports whether it did. Such an
// attempt needs no admission: a refusal would leave its client without the outcome.
func (w *Writer) AnswerRepeat(c *session.Call, id *proto.WriteID) bool {
	v, r := w.Receipts.Check(userOf(c), id, w.Shard.Wall())
	if v == receipt.Repeated {
		w.answerFromReceipt(c, v, r)
	}
	return v == receipt.Repeated
}

// checkReceipt returns the verdict on a write, and answers it unless it is to be executed or to
// wait.
func (w *Writer) checkReceipt(c *session.Call, id *proto.WriteID) receipt.Verdict {
	if id.IsZero() {
		return receipt.Execute
	}
	v, r := w.Receipts.Check(userOf(c), id, w.Shard.Wall())
	if v != receipt.Execute && v != receipt.Behind {
		w.answerFromReceipt(c, v, r)
	}
	return v
}

// checkQueuedReceipt is checkReceipt for a queued write, which has waited for the inherited
// mutations.
func (w *Writer) checkQueuedReceipt(q *Queued) bool {
	v := w.checkReceipt(&q.Call, &q.ID)
	if v == receipt.Behind {
		w.Shard.Replies.Fail(&q.Call, proto.ErrTryAgain)
	}
	return v == receipt.Execute
}

func (w *Writer) answerFromReceipt(c *session.Call, v receipt.Verdict, r receipt.Receipt) {
	replies := w.Shard.Replies
	reply, ok := rrdb.ReplyOfReceipt(c.To.Code, r.Reply)
	switch {
	case v == receipt.Early, ok && !w.Replica.Applied(r.Decree):
		replies.Fail(c, proto.ErrTryAgain)
	case !ok:
		w.Shard.Repeats.Expired++
		replies.Fail(c, proto.ErrExpired)
	case reply.Silent():
		replies.Silence(&c.Dest)
	default:
		w.Shard.Repeats.Answered++
		buf, mark := replies.BeginFor(c, reply.ValueLen())
		replies.End(c, reply.Append(buf, w.Replica.FreshEnv(), r.Decree), mark)
	}
}

// receiptReply encodes a reply, valid until the next call on this loop. One that is too large to
// keep is left empty, which answerFromReceipt treats like a missing receipt.
func (w *Writer) receiptReply(r *rrdb.Reply) []byte {
	if r.ValueLen() > receipt.MaxReply {
		return nil
	}
	b := r.AppendReceipt(w.Shard.receiptBuffer[:0])
	if cap(b) <= maxKeptBytes {
		w.Shard.receiptBuffer = b
	}
	return b
}

// noteLocalReceipt records a write without effect, if it has an ID.
func (w *Writer) noteLocalReceipt(q *Queued, r *rrdb.Reply) {
	if !q.ID.IsZero() {
		w.Receipts.NoteLocal(userOf(&q.Call), &q.ID, w.receiptReply(r))
	}
}

// receiptOverhead is the size of a receipt without its reply, with a long user name.
const receiptOverhead = 1 << 10

// addReceipt adds the receipt of a write to its mutation.
func (w *Writer) addReceipt(m *Mutation, c *session.Call, id *proto.WriteID, r *rrdb.Reply) {
	reply, room := w.receiptReply(r), receipt.MaxReply
	if size := m.Size() + len(reply); size > w.Shard.MaxMutation && !w.Replica.Fits(size+receiptOverhead) {
		room = 0
	}
	m.Receipts = w.Receipts.Propose(m.Receipts, userOf(c), id, reply, room)
}
