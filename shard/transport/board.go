package transport

import (
	"sync/atomic"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// board shows all loops what the keeper of the leases says: each change before anything is sent
// that it made the keeper answer. What a lease message changes is said of one node, so that a
// message costs the same however many nodes there are.
//
// Readers may see what is said of some nodes a little later than of others. Each speaks for itself,
// and the edition comes last: whoever read something too early reads again when the edition is
// another.
type board struct {
	edition atomic.Uint64
	posted  atomic.Pointer[notices]
	// missed is told of a node that somebody has asked about and that is not watched; nil: nobody.
	missed func(proto.NodeID)
	// rounds is part of the standing, see neighbours.
	rounds atomic.Uint64
}

// notices are those of the nodes that are watched. Neither map nor list changes.
type notices struct {
	byNode map[proto.NodeID]*notice
	list   []*notice
}

// notice is the place of a node on the board, for as long as it is watched.
type notice struct {
	said  atomic.Pointer[consensus.LeaseSaid]
	asked atomic.Bool // by a replica, in this round

	// The keeper's own.
	needed bool // by a replica, in the round before
	wanted bool // by a replica of that node, in this round
	prompt bool // it has been asked in answer to its first beacon
}

// show shows what has changed; from is the node whose message was taken since the last call.
func (b *board) show(l *consensus.Leases, from proto.NodeID) {
	if l.Changed() || b.posted.Load() == nil {
		b.showAll(l)
	} else if said, ok := l.Said(from); ok {
		b.notice(from).said.Store(&said)
	}
	b.edition.Store(l.Edition())
}

func (b *board) showAll(l *consensus.Leases) {
	nodes := l.Nodes()
	all, said := notices{make(map[proto.NodeID]*notice, len(nodes)), make([]*notice, len(nodes))}, make([]consensus.LeaseSaid, len(nodes))
	for i, node := range nodes {
		n := b.notice(node)
		if n == nil {
			n = new(notice)
		}
		said[i], _ = l.Said(node)
		n.said.Store(&said[i])
		all.byNode[node], all.list[i] = n, n
	}
	b.posted.Store(&all)
}

// notice returns that of a node; nil: it is not watched.
func (b *board) notice(node proto.NodeID) *notice {
	if all := b.posted.Load(); all != nil {
		return all.byNode[node]
	}
	return nil
}

// of tells a replica what is said of a node; nil: it is not watched.
func (b *board) of(node proto.NodeID) *consensus.LeaseSaid {
	n := b.notice(node)
	if n == nil {
		if b.missed != nil {
			b.missed(node)
		}
		return nil
	}
	if !n.asked.Load() { // all loops read this cache line
		n.asked.Store(true)
	}
	return n.said.Load()
}

// The methods of consensus.LeaseView, for replicas on any shard.

func (b *board) Edition() uint64 { return b.edition.Load() }

func (b *board) Until(node proto.NodeID) int64 {
	if said := b.of(node); said != nil {
		return said.Until()
	}
	return 0
}

func (b *board) Term(node proto.NodeID) uint64 {
	if said := b.of(node); said != nil {
		return said.Term()
	}
	return 0
}

func (b *board) Expired(node proto.NodeID, now int64) bool {
	said := b.of(node)
	return said != nil && said.Expired(now)
}

func (b *board) Lost(node proto.NodeID, now int64) bool {
	said := b.of(node)
	return said != nil && said.Lost(now)
}

// Standing is another number whenever replicas have to look at the leases.
func (b *board) Standing(now int64) (sum uint64) {
	for _, n := range b.posted.Load().list {
		sum += n.said.Load().Standing(now)
	}
	return sum + b.rounds.Load()
}
