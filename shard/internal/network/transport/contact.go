package transport

import (
	"slices"

	"pegasus/netcore/proto"
)

// Contact counts the watched servers that are expected to answer, and the servers from which this
// server holds a lease. A silent server that meta has reported dead is not expected to answer.
func (l *Leases) Contact(now int64) (expected, answering int) {
	for _, node := range l.keeper.Nodes() {
		if l.keeper.Until(node) > now {
			expected++
			answering++
		} else if peer, ok := l.links.Node(node); ok && peer.Alive {
			expected++
		}
	}
	return expected, answering
}

// Unwatched returns up to limit arbitrary live servers that are not watched. Only a large cluster
// has any.
func (l *Leases) Unwatched(limit int) []proto.NodeID {
	nodes := slices.DeleteFunc(l.links.Nodes(), func(node proto.NodeID) bool {
		peer, ok := l.links.Node(node)
		return !ok || !peer.Alive || l.notice(node) != nil
	})
	return nodes[:min(limit, len(nodes))]
}

// Want has a server watched as if a replica needed its lease.
func (l *Leases) Want(node proto.NodeID) { l.of(node) }

// ContactWith reports whether another server is watched, grants a lease, or has stopped answering.
// Unlike Until and Lost, it does not cause the server to be watched.
func (l *Leases) ContactWith(node proto.NodeID, now int64) (watched, answering, lost bool) {
	return l.notice(node) != nil, l.keeper.Until(node) > now, l.keeper.Lost(node, now)
}

// End returns when the lease that another server has granted ends. It does not cause the server to
// be watched.
func (l *Leases) End(node proto.NodeID) int64 { return l.keeper.Until(node) }
