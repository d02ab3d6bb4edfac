package transport

import (
	"sync/atomic"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// board publishes the lease keeper's state to all loops. Each change is published before any
// message that depends on it is sent. A lease message updates only the entry of one node, so its
// cost does not depend on the number of nodes.
//
// Readers may see the entries of some nodes a little later than others. The entries are
// independent, and the edition is published last: a reader that read too early reads again when the
// edition changes.
type board struct {
	edition atomic.Uint64
	posted  atomic.Pointer[notices]
	// missed is called for an unwatched node that a replica has asked about; it may be nil.
	missed func(proto.NodeID)
	// rounds is part of the standing, see neighbours.
	rounds atomic.Uint64
}

// notices holds the entries of the watched nodes. The map and the list are immutable.
type notices struct {
	byNode map[proto.NodeID]*notice
	list   []*notice
}

// notice is a node's entry on the board while the node is watched.
type notice struct {
	said  atomic.Pointer[consensus.LeaseSnapshot]
	asked atomic.Bool // by a replica, in this round

	// These belong to the keeper.
	needed bool // by a replica, in the round before
	wanted bool // by a replica of that node, in this round
	prompt bool // its first beacon has been answered with an immediate beacon
}

// show publishes the changes; from is the node whose message was processed since the last call.
func (b *board) show(l *consensus.Leases, from proto.NodeID) {
	if l.Changed() || b.posted.Load() == nil {
		b.showAll(l)
	} else if said, ok := l.Snapshot(from); ok {
		b.notice(from).said.Store(&said)
	}
	b.edition.Store(l.Edition())
}

func (b *board) showAll(l *consensus.Leases) {
	nodes := l.Nodes()
	all, said := notices{make(map[proto.NodeID]*notice, len(nodes)), make([]*notice, len(nodes))}, make([]consensus.LeaseSnapshot, len(nodes))
	for i, node := range nodes {
		n := b.notice(node)
		if n == nil {
			n = new(notice)
		}
		said[i], _ = l.Snapshot(node)
		n.said.Store(&said[i])
		all.byNode[node], all.list[i] = n, n
	}
	b.posted.Store(&all)
}

// notice returns a node's entry, or nil if the node is not watched.
func (b *board) notice(node proto.NodeID) *notice {
	if all := b.posted.Load(); all != nil {
		return all.byNode[node]
	}
	return nil
}

// of returns a node's lease state for a replica, or nil if the node is not watched.
func (b *board) of(node proto.NodeID) *consensus.LeaseSnapshot {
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

// Standing returns a value that changes whenever replicas must re-examine the leases.
func (b *board) Standing(now int64) (sum uint64) {
	for _, n := range b.posted.Load().list {
		sum += n.said.Load().Standing(now)
	}
	return sum + b.rounds.Load()
}
