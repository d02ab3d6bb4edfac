package catchup

import (
	"slices"

	"pegasus/netcore/proto"
)

// Invitation is the newest message of a primary that wants a replica to learn.
type Invitation struct {
	From    proto.NodeID
	Message proto.ReplMessage
}

// maxInvitations bounds the invitations that a loop keeps. Primaries retry the others.
const maxInvitations = 1 << 12

// Invitations keeps invitations while their replicas are created or opened. That may first have to
// wait for meta to describe the table, or for an old replica to be set aside. Waiting for the
// primary's retries instead would slow the return of thousands of replicas.
type Invitations map[proto.GPID]Invitation

// Keep copies an invitation, unless one of a later ballot is kept.
func (all Invitations) Keep(from proto.NodeID, m *proto.ReplMessage) {
	if old, known := all[m.GPID]; known && old.Message.Ballot > m.Ballot || !known && len(all) >= maxInvitations {
		return
	}
	i := Invitation{From: from, Message: *m}
	i.Message.Secondaries, i.Message.Batch = slices.Clone(m.Secondaries), slices.Clone(m.Batch)
	all[m.GPID] = i
}
