package receipt

import (
	"cmp"
	"time"

	"pegasus/engine"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// MaxLead is how far the time in an ID may be ahead of the primary's cluster time. So the
	// timestamp of a mutation bounds the IDs in it and before it.
	MaxLead = 2 * time.Second
	// MaxReply is the size of the largest reply that a receipt keeps. The repeat of a write with a
	// larger reply is Expired.
	MaxReply = 2 << 20
)

// Verdict is the result of Check.
type Verdict uint8

const (
	// Execute means that the write has not been executed, and may be now.
	Execute Verdict = iota
	// Repeated means that the write is committed, and gets the reply in its receipt.
	Repeated
	// Early means that an earlier attempt is in flight, or that the write's predecessor is missing.
	// The answer is proto.ErrTryAgain.
	Early
	// Expired means that an earlier attempt may have been executed. The answer is proto.ErrExpired.
	Expired
	// Behind means that the primary has yet to commit the mutations that it has inherited.
	Behind
)

// Receipt is the result of a committed write. Reply is valid until the next call of a method of any
// table of the budget.
type Receipt struct {
	Decree proto.Decree
	Reply  []byte
}

// Table holds the receipts of a replica. The zero value is ready once Budget is set. A table must
// not be copied after its first use.
type Table struct {
	Budget *Budget

	clients map[clientKey]*client
	recent  *client // saves the lookup for a run of writes
	horizon int64
	users   map[string]int // the number of clients of each
	purges  purges

	committed, inherited proto.Decree
}

// purges counts the calls that drop receipts of all clients. A client catches up with them when it
// is next used, so that they take constant time. It reaches its age limit long before a count
// wraps.
type purges struct {
	withdrawn       uint32
	resigned, reset uint16
}

// lookup returns a client, or nil.
func (t *Table) lookup(key clientKey) *client {
	c := t.clients[key]
	if c != nil && c.purges != t.purges {
		t.purge(c)
	}
	return c
}

func (t *Table) purge(c *client) {
	if c.purges.resigned != t.purges.resigned {
		c.removeUncommitted()
	} else {
		c.removeLocal(0)
	}
	c.purges = t.purges
	t.Budget.recount(c)
}

// Horizon returns the time up to which writes may lack their receipts.
func (t *Table) Horizon() int64 { return t.horizon }

// Len returns the number of clients.
func (t *Table) Len() int { return len(t.clients) }

// Reset empties the table and clears its horizon.
func (t *Table) Reset() {
	for _, c := range t.clients {
		t.drop(c)
	}
	*t = Table{Budget: t.Budget, purges: purges{reset: t.purges.reset + 1}}
}

// Forget records that writes issued up to a cluster time, in microseconds, may lack their receipts.
func (t *Table) Forget(until int64) { t.horizon = max(t.horizon, until) }

// Lead takes the decrees of a replica that has become the primary.
func (t *Table) Lead(committed, prepared proto.Decree) {
	t.committed, t.inherited = committed, prepared
}

// Resign drops the receipts that are not committed. If their mutations are committed later, Commit
// brings them back.
func (t *Table) Resign() {
	t.purges.resigned++
	t.recent = nil
}

// Check decides about an attempt. now is the cluster time in microseconds.
func (t *Table) Check(user string, id *proto.WriteID, now int64) (Verdict, Receipt) {
	if t.committed < t.inherited && !plantedbug.Is(CheckBeforeInherited) {
		return Behind, Receipt{}
	}
	c := t.find(clientKey{id.Client, user})
	switch r := c.find(id.Seq); {
	case r == nil || r.state == local, r.state == proposed && plantedbug.Is(IgnoreAttemptInFlight):
	case r.state == proposed:
		return Early, Receipt{}
	case r.omitted:
		return Expired, Receipt{}
	default:
		return Repeated, Receipt{Decree: r.decree, Reply: r.reply()}
	}
	switch {
	case id.Issued <= t.horizon, id.Issued > now+MaxLead.Microseconds() && !plantedbug.Is(AcceptFutureID):
		return Expired, Receipt{}
	case c != nil && (id.Seq <= c.acked && !plantedbug.Is(AckDoesNotFence) || id.Issued <= c.horizon):
		return Expired, Receipt{}
	case id.Repeat && t.executedForAnotherUser(user, id):
		return Expired, Receipt{}
	case id.After > id.Acked && (c == nil || id.After > c.acked && c.find(id.After) == nil) && !plantedbug.Is(IgnoreOrder):
		return Early, Receipt{}
	}
	return Execute, Receipt{}
}

// executedForAnotherUser reports whether an earlier attempt may have run under another name. The
// user of a client changes with its certificate, or when logins are turned on.
func (t *Table) executedForAnotherUser(user string, id *proto.WriteID) bool {
	for other := range t.users {
		if c := t.lookup(clientKey{id.Client, other}); c != nil && other != user {
			if r := c.find(id.Seq); r != nil && r.issued == id.Issued || id.Issued <= c.horizon {
				return true
			}
		}
	}
	return false
}

// Propose records a write that has been evaluated, and appends its receipt to those of its
// mutation. room is the number of bytes that replies may take, at most MaxReply.
func (t *Table) Propose(receipts []byte, user string, id *proto.WriteID, reply []byte, room int) []byte {
	c := t.use(clientKey{id.Client, user})
	c.acknowledge(id.Acked)
	e := entry{seq: id.Seq, issued: id.Issued, reply: reply}
	room = e.fit(min(room, MaxReply))
	c.supersede(id.Seq)
	c.put(&e, proposed)
	receipts = e.append(receipts, c)
	if c.isLocal(id.After) && !plantedbug.Is(KeepPredecessorLocal) {
		receipts = c.proposeLocal(receipts, id.After, room)
	}
	t.Budget.enforce(c)
	return receipts
}

// NeedsMutation reports whether a write needs a replicated receipt even if it has no effect.
func (t *Table) NeedsMutation(user string, id *proto.WriteID) bool {
	if id.After > id.Acked && !id.InOrder && !plantedbug.Is(ChainLocalAnswers) {
		// A repeat of the predecessor would be evaluated again, and so after this write.
		if t.find(clientKey{id.Client, user}).isLocal(id.After) {
			return true
		}
	}
	return id.Repeat && !plantedbug.Is(RepeatWithoutReceipt)
}

// NoteLocal records a write that had no effect, without replicating its receipt. That is allowed
// unless NeedsMutation is true. The reply has to wait for the mutations in flight.
func (t *Table) NoteLocal(user string, id *proto.WriteID, reply []byte) {
	c := t.use(clientKey{id.Client, user})
	c.acknowledge(id.Acked)
	e := entry{seq: id.Seq, issued: id.Issued, reply: reply}
	e.fit(MaxReply)
	c.supersede(id.Seq)
	c.put(&e, local)
	c.firstLocal = min(cmp.Or(c.firstLocal, id.Seq), id.Seq)
	t.Budget.enforce(c)
}

// Withdraw drops the receipts of a mutation that consensus has rejected, and all local receipts,
// whose writes may have seen or followed it.
func (t *Table) Withdraw(receipts []byte) {
	t.purges.withdrawn++
	t.recent = nil
	for d := newDecoder(receipts); d.next(); {
		c := t.find(clientKey{d.client, string(d.user)})
		if r := c.find(d.seq); r != nil && r.state == proposed && !plantedbug.Is(KeepRejectedReceipts) {
			c.remove(d.seq)
			t.Budget.recount(c)
		}
	}
}

// Commit takes the receipts of a committed mutation. A second call for it changes nothing.
func (t *Table) Commit(decree proto.Decree, batch []byte) {
	t.committed = max(t.committed, decree)
	d := newDecoder(engine.Receipts(batch))
	for d.next() {
		c := t.useDecoded(d.client, d.user)
		if plantedbug.Is(SecondaryIgnoresReceipts) && c.find(d.seq) == nil {
			continue
		}
		c.acknowledge(d.acked)
		d.decree = decree
		c.put(&d.entry, committed)
		t.Budget.enforce(c)
	}
	if d.Failed { // checksums cover mutations, so only a defect can cause this
		t.Forget(1<<63 - 1)
	}
}

func (t *Table) find(key clientKey) *client {
	if plantedbug.Is(IgnoreUser) {
		key.user = ""
	}
	if c := t.recent; c != nil && c.key == key {
		return c
	}
	c := t.lookup(key)
	if c != nil {
		t.recent = c
	}
	return c
}

// use returns a client that is about to change, and creates it if necessary.
func (t *Table) use(key clientKey) *client {
	if plantedbug.Is(IgnoreUser) {
		key.user = ""
	}
	c := t.find(key)
	if c == nil {
		if t.clients == nil {
			t.clients, t.users = map[clientKey]*client{}, map[string]int{}
		}
		c = &client{table: t, key: key, purges: t.purges}
		t.clients[key], t.recent = c, c
		t.users[key.user]++
		t.Budget.add(c)
	}
	t.Budget.touch(c)
	return c
}

// useDecoded is use without an allocation for the name of a known user.
func (t *Table) useDecoded(id uint64, user []byte) *client {
	c := t.recent
	if c == nil || c.key.id != id || c.key.user != string(user) {
		if c = t.clients[clientKey{id, string(user)}]; c == nil {
			return t.use(clientKey{id, string(user)})
		}
		if c.purges != t.purges {
			t.purge(c)
		}
		t.recent = c
	}
	t.Budget.touch(c)
	return c
}

// drop removes a client, and raises the horizon over its writes.
func (t *Table) drop(c *client) {
	if !plantedbug.Is(EvictionKeepsHorizon) {
		t.Forget(c.newest)
	}
	if t.users[c.key.user]--; t.users[c.key.user] == 0 {
		delete(t.users, c.key.user)
	}
	delete(t.clients, c.key)
	if len(t.clients) == 0 {
		t.clients = nil // a map does not shrink
	}
	if t.recent == c {
		t.recent = nil
	}
	t.Budget.remove(c)
}
