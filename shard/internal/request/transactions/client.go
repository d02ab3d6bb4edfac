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

// client is the part of a transaction that is the same for native and Redis clients.
type client struct {
	t        *Primary
	call     session.Call
	id       proto.WriteID
	reserved int
	claim    membudget.Claim // of a large transaction
	room     replyRoom
	delayed  bool // it has waited for a split or for the records of a new primary
}

// decider is a transaction as its Decide step sees it.
type decider interface {
	caller() *client
	// complete adds the reply to the result of the step.
	complete(*writepath.TaskResult)
	// end releases the memory. evaluated says that the client was sent the reply.
	end(evaluated bool)
}

func (t *Primary) newClient(d session.Dest, req *proto.Request) client {
	return client{
		t: t, call: session.Call{Dest: d, To: req.ReplyTo()}, id: req.ID, claim: t.shard.Budget.Claim(membudget.Requests, t.account.Owner),
		room: replyRoom{memory: t.shard.Budget.Reservation(d.Conn())},
	}
}

func (c *client) caller() *client { return c }

// Reserve raises the memory of the transaction. A large one may overdraw the budget, because a
// small budget might otherwise never have room for it.
func (c *client) Reserve(bytes int) bool {
	switch more := bytes - c.reserved - c.claim.Held(); {
	case more <= 0:
	case bytes > membudget.Little:
		return c.claim.Resize(bytes - c.reserved)
	case c.t.memory.Reserve(more):
		c.reserved += more
	default:
		return false
	}
	return true
}

func (c *client) release() {
	c.t.memory.Release(c.reserved)
	c.reserved = 0
	c.claim.Clear()
	c.room.close()
}

// Fail implements txn.Transaction.
func (c *client) Fail(code proto.ErrCode) {
	c.t.shard.Replies.Fail(&c.call, code)
	c.release()
}

// Abandoned implements txn.Transaction.
func (c *client) Abandoned() bool { return c.t.shard.Replies.Abandoned(&c.call.Dest, c.call.To.Seq) }

// begin makes this primary the home of a transaction.
func (c *client) begin(x txn.Transaction, o txn.Options) {
	o.Extended = c.t.replica.FreshEnv().Version >= clusterversion.ExtendedLocks
	c.t.state.Begin(x, o)
}

// lifetime implements txn.Transaction.Lifetime for a keystore.Stored.LiveUntil.
func (c *client) lifetime(liveUntil int64) (left time.Duration, limited bool) {
	if liveUntil == 0 {
		return 0, false
	}
	return time.UnixMilli(liveUntil).Sub(c.t.replica.Time()), true
}

// mayStart reports whether this primary can be the home of a hash now. If not, the transaction has
// failed, or again is called later.
func (c *client) mayStart(v txn.Verdict, home uint64, a *txn.Access, again func(txn.Verdict)) bool {
	switch t := c.t; {
	case !t.Refresh() || t.replica.Partitions() <= 0:
		c.Fail(proto.ErrInvalidState)
	case v == txn.GiveUp, c.call.Expired(t.shard.Loop.Recent()), c.delayed && c.Abandoned():
		c.Fail(proto.ErrBusy)
	case !t.state.Range().Contains(home): // its receipt may be elsewhere
		c.Fail(proto.ErrParentPartitionMisused)
	case t.replica.HoldsWrites():
		t.shard.Loop.After(holdPause, func() { again(txn.AskAgain) })
	case !t.state.Serving():
		t.state.Wait(a, c.call.Until, again)
	default:
		return true
	}
	c.delayed = true
	return false
}
