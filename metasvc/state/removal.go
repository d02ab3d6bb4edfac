package state

import (
	"fmt"

	"pegasus/netcore/proto"
)

// RemoveNode takes a dead server off the list of nodes. If the server returns, it registers like a
// new one.
type RemoveNode struct {
	Node proto.NodeID `thrift:"1"`
	// Incarnation is that of the process that the leader has found dead.
	Incarnation int64  `thrift:"2"`
	Address     string `thrift:"3"` // for the event
}

func (c *RemoveNode) check(s *State) (Result, bool) {
	n := s.nodes[c.Node]
	if n == nil || !n.Address.IsValid() {
		return Result{}, true
	}
	if n.Incarnation != c.Incarnation {
		return Result{Err: proto.ErrInvalidState, Hint: c.Address + " has just restarted"}, true
	}
	return Result{}, false
}

func (c *RemoveNode) apply(s *State, d *Delta) Result {
	s.revision++
	n := s.nodes[c.Node]
	// Without an incarnation, a process that has reconnected meanwhile must register again.
	n.Mode, n.Incarnation = NodeInService, 0
	s.unlist(n, d)
	return Result{}
}

func (c *RemoveNode) tell(*State, *Delta) (kind, text string) {
	return "node", fmt.Sprintf("%s removed from the cluster", c.Address)
}

// unlist forgets a node, or keeps it without an address if a partition's history still names it.
func (s *State) unlist(n *Node, d *Delta) {
	d.Nodes = append(d.Nodes, n.ID)
	if s.isMember(n.ID) {
		n.Address, n.IP, n.Transfer = proto.HostPort{}, 0, ""
	} else {
		delete(s.nodes, n.ID)
	}
}
