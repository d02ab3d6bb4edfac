package split

import (
	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Member is the state of a split at a member of the parent partition. It carries out the primary's
// orders one at a time, and its zero value is ready for use.
type Member struct {
	busy bool
	made proto.Decree // the mark at which the newest child was created
}

// Duty is the driver's response to an order.
type Duty uint8

const (
	// Nothing: ignore the order. The primary repeats it if it still applies.
	Nothing Duty = iota
	// Answer that the order has been carried out.
	Answer
	// Clear removes any leftover of the child, then flushes the store.
	Clear
	// Make creates the child from the current store.
	Make
)

// Obeys reports whether a replica accepts a node's order: only its current primary may give one.
func Obeys(role consensus.Role, ballot proto.Ballot, primary, from proto.NodeID, order *proto.ReplMessage) bool {
	return role == consensus.Secondary && ballot == order.Ballot && primary == from
}

// Behind reports whether the replica must first be told that the mark is committed, because no
// later mutation has carried that commit point.
func Behind(order *proto.ReplMessage, committed proto.Decree) bool {
	return order.Decree > committed && !plantedbug.Is(consensus.MakeElsewhere)
}

// Ordered decides how to respond to an order. applied is the store's last decree. After Clear and
// Make the driver calls Finished.
func (m *Member) Ordered(order *proto.ReplMessage, applied proto.Decree) Duty {
	duty := Make
	switch at := order.Decree; {
	case at != 0 && m.made == at:
		return Answer
	case m.busy:
		return Nothing
	case at == 0 && order.Committed != 0 && order.Committed < m.made && !plantedbug.Is(consensus.ClearLate):
		return Nothing // the order predates that child, which may be registered by now
	case at == 0:
		duty = Clear
	case at != applied && !plantedbug.Is(consensus.MakeElsewhere):
		return Nothing
	}
	m.busy = true
	return duty
}

// Finished ends the work on an order. The driver answers the primary if it succeeded.
func (m *Member) Finished(order *proto.ReplMessage, well bool) {
	m.busy = false
	if well {
		m.made = order.Decree
	}
}
