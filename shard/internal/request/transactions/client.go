package transactions

import (
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// baseTransaction is the part of a transaction that is the same for native and Redis clients: the
// call to answer, and the memory that release returns when the transaction ends.
type baseTransaction struct {
	primary       *Primary
	call          session.Call
	id            proto.WriteID
	reservedBytes int             // reservedBytes is its share of Primary.memory.
	largeClaim    membudget.Claim // largeClaim has the further memory of a large transaction.
	room          replyRoom
	wasDelayed    bool // It has waited for a split or for the records of a new primary.
}

// clientTransaction is a transaction as its Decide step sees it.
type clientTransaction interface {
	base() *baseTransaction
	// fillResult adds the reply to the result of the step.
	fillResult(*writepath.TaskResult)
	// end releases the memory. evaluated says that the client was sent the reply.
	end(evaluated bool)
}

func (t *Primary) newBaseTransaction(d session.Dest, req *proto.Request) baseTransaction {
	return baseTransaction{
		primary: t, call: session.Call{Dest: d, To: req.ReplyTo()}, id: req.ID, largeClaim: t.shard.Budget.Claim(membudget.Requests, t.account.Owner),
		room: replyRoom{memory: t.shard.Budget.Reservation(d.Conn())},
	}
}

func (c *baseTransaction) base() *baseTransaction { return c }

// Reserve raises the memory of the transaction. A large one may overdraw the budget, because a
// small budget might otherwise never have room for it.
func (c *baseTransaction) Reserve(bytes int) bool {
	switch more := bytes - c.reservedBytes - c.largeClaim.Held(); {
	case more <= 0:
	case bytes > membudget.Little:
		return c.largeClaim.Resize(bytes - c.reservedBytes)
	case c.primary.memory.Reserve(more):
		c.reservedBytes += more
	default:
		return false
	}
	return true
}

func (c *baseTransaction) release() {
	c.primary.memory.Release(c.reservedBytes)
	c.reservedBytes = 0
	c.largeClaim.Clear()
	c.room.close()
}

// Fail implements txn.Transaction.
func (c *baseTransaction) Fail(code proto.ErrCode) {
	c.primary.shard.Replies.Fail(&c.call, code)
	c.release()
}

// Abandoned implements txn.Transaction.
func (c *baseTransaction) Abandoned() bool {
	return c.primary.shard.Replies.Abandoned(&c.call.Dest, c.call.To.Seq)
}

// begin makes this primary the home of a transaction.
func (c *baseTransaction) begin(x txn.Transaction, o txn.Options) {
	o.Extended = c.primary.replica.FreshEnv().Version >= clusterversion.ExtendedLocks
	c.primary.state.Begin(x, o)
}

// lifetime implements txn.Transaction.Lifetime for a keystore.Stored.LiveUntil.
func (c *baseTransaction) lifetime(liveUntil int64) (left time.Duration, limited bool) {
	if liveUntil == 0 {
		return 0, false
	}
	return time.UnixMilli(liveUntil).Sub(c.primary.replica.Time()), true
}

// mayStart reports whether this primary can be the home of a hash now. If not, the transaction has
// failed, or again is called later.
func (c *baseTransaction) mayStart(v txn.Verdict, home uint64, a *txn.Access, again func(txn.Verdict)) bool {
	switch t := c.primary; {
	case !t.Refresh() || t.replica.Partitions() <= 0:
		c.Fail(proto.ErrInvalidState)
	case v == txn.GiveUp, c.call.Expired(t.shard.Loop.Recent()), c.wasDelayed && c.Abandoned():
		c.Fail(proto.ErrBusy)
	case !t.state.Range().Contains(home): // its receipt may be elsewhere
		c.Fail(proto.ErrParentPartitionMisused)
	case t.replica.HoldsWrites():
		t.shard.Loop.After(splitRetryInterval, func() { again(txn.AskAgain) })
	case !t.state.Serving():
		t.state.Wait(a, c.call.Until, again)
	default:
		return true
	}
	c.wasDelayed = true
	return false
}
