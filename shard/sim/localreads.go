package sim

import (
	"math/rand/v2"

	"pegasus/clientlib/route"
	"pegasus/consensus"
	"pegasus/consensus/localread"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/secondaryread"
)

// Reads at secondaries. This file drives the read leases and the dirty keys as shard/localreads.go
// does. Records do not expire here, and there are no intents.

const (
	// leaseIdleTime is how long after its last read a secondary renews its lease.
	leaseIdleTime = 2 * second
	// secondaryPatience is how long a client waits for a secondary before it asks the primary.
	secondaryPatience = 100 * millisecond
)

// DrawLocalReads adds reads at secondaries to a storm. Every fourth seed has partial faults.
func DrawLocalReads(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x10ca1))
	o := Draw(seed)
	if seed%4 == 0 {
		o = DrawPartial(seed)
	}
	o.LocalReads, o.OldRelease, o.Upgrade, o.Storm = true, false, false, 20*second
	for _, f := range []Fault{FaultDrift, FaultLeaseMessages, FaultLeaseChanges, FaultLeaseSetting} {
		o.On[f] = r.IntN(2) == 0 || o.On[f]
	}
	return o
}

// localReader is the part of a replica that answers reads as a secondary, under one ballot.
type localReader struct {
	keys       secondaryread.Keys
	renewUntil int64 // own clock; 0 before the first read
}

// offerReadLeases tells the replicas at the end of a turn whether they may grant read leases.
func (n *node) offerReadLeases() {
	for _, r := range n.parts {
		switch {
		case r == nil || r.machine.OffersReadLeases() == (n.localReads && r.split == nil):
		case r.machine.OffersReadLeases():
			r.step(&consensus.Event{Kind: consensus.EventWithdrawReadLeases})
		default:
			r.step(&consensus.Event{Kind: consensus.EventOfferReadLeases})
		}
	}
}

func (r *replica) grantReadLease(to proto.NodeID, request *proto.ReplMessage) {
	terms := localread.Terms{Partitions: r.own}.Append(nil)
	r.step(&consensus.Event{Kind: consensus.EventGrantReadLease, Node: to, Message: request, Batch: terms})
}

// renewReadLease requests a lease if one is due and reads were recent. In a storm, a secondary
// sometimes gives its lease up first.
func (r *replica) renewReadLease() {
	s, now := r.n.s, r.n.clock()
	if now >= r.renewUntil || !r.machine.WantsReadLease(now) {
		return
	}
	if s.storming && s.rng.IntN(10) == 0 {
		r.step(&consensus.Event{Kind: consensus.EventReleaseReadLease})
	}
	r.step(&consensus.Event{Kind: consensus.EventRequestReadLease})
}

// leased reports whether this replica would answer reads of clean keys now.
func (r *replica) leased() bool {
	terms, runs := r.machine.ReadLease(r.n.clock())
	_, valid := localread.ParseTerms(terms, r.own)
	return runs && valid && r.alive() && r.life.Open()
}

// readLocally answers a read at a secondary, or refuses it. The key is checked when the read
// begins, and the store is read then or when it ends.
func (r *replica) readLocally(req *request) {
	n, key := r.n, req.op.key
	if r.renewUntil == 0 {
		r.keys.Load(nil)
	}
	r.renewUntil = n.clock() + leaseIdleTime
	r.renewReadLease()
	if !r.leased() || r.keys.Check(r.machine, proto.RawKeyHash(rawKey(key))) != secondaryread.Answered {
		req.answer(proto.ErrInvalidState, cell{})
		return
	}
	n.s.serving.localRead(r, key)
	value := r.stored(key)
	n.after(n.readTime(), func() {
		if !r.leased() {
			req.answer(proto.ErrInvalidState, cell{})
			return
		}
		if n.s.rng.IntN(2) == 0 {
			value = r.stored(key)
		}
		n.s.serving.localReads++
		req.answer(proto.ErrOK, value)
	})
}

// trySecondary sends most reads to a secondary, and reports whether it has done so. Some go to any
// node, because a route may be of any age. The primary gets those that are refused or late.
func (c *client) trySecondary() bool {
	s, o, m := c.s, c.op, c.table.Map()
	if !s.o.LocalReads || o.kind != opGet || m == nil || s.rng.IntN(5) == 0 {
		return false
	}
	hash := s.hashes[o.key]
	part, n := int(m.Partition(hash)), s.anyNode()
	if all := s.registers.parts[part].now.Secondaries; len(all) > 0 && s.rng.IntN(4) > 0 {
		n = s.nodes[s.slot(all[s.rng.IntN(len(all))])]
	}
	c.turn++
	c.parked, o.called = false, s.q.now
	turn := c.turn
	ended := func(err proto.ErrCode, result cell) {
		switch {
		case c.turn != turn:
		case err == proto.ErrOK:
			c.judge(route.Replied, err, result)
		default:
			c.try()
		}
	}
	req := &request{op: o, hash: hash, local: true, answer: func(err proto.ErrCode, result cell) {
		s.net.call(n.id, s.clientEndpoint(), func() { ended(err, result) })
	}}
	s.net.call(s.clientEndpoint(), n.id, func() { n.run(n.life, func() { n.handle(part, req) }) })
	s.q.after(secondaryPatience, func() { ended(proto.ErrTimeout, cell{}) })
	return true
}
