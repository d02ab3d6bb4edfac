package consensus

import (
	"cmp"

	"pegasus/netcore/proto"
)

// Laggard returns the required peer that is furthest behind, or that acknowledged last. Right
// after a commit, that is the peer for which it waited. It is zero if no peer stands out.
func (r *Replica) Laggard() (node proto.NodeID) {
	var last *peer
	for _, p := range r.peers {
		if !p.required {
			continue
		}
		order := 1
		if last != nil {
			order = cmp.Or(cmp.Compare(last.acked, p.acked), cmp.Compare(p.sentAt, last.sentAt))
		}
		if order > 0 {
			last, node = p, p.node
		} else if order == 0 {
			node = proto.NodeID{}
		}
	}
	return node
}
