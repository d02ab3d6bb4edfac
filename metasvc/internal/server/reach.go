package server

import (
	"slices"
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/journal"
	"pegasus/netcore/proto"
)

// reach counts the replica servers that reach this meta server, for the rule of package handover.
// A replica server without a leader keeps sending beacons to all meta servers, so a follower sees
// the servers that the leader is missing. It belongs to the loop.
type reach struct {
	heard map[proto.NodeID]contact
}

type contact struct {
	at    int64  // loop time
	hello uint64 // the link, if the frame was a Hello
}

// note records a frame of a replica server. At the leader a beacon counts only after a Hello: a
// small beacon may arrive where a large Hello does not.
func (r *reach) note(s *Server, ev core.Event) {
	var node proto.NodeID
	c := contact{at: s.Loop.Now()}
	switch e := ev.(type) {
	case core.Hello:
		node, c.hello = e.Msg.Node, e.Link
	case core.Beacon:
		if _, welcomed := s.Core.NodeOn(e.Link); !welcomed && s.Leader.Role == core.Leading {
			return
		}
		node = e.Msg.Node
	default:
		return
	}
	if s.Core.State().Node(node) != nil {
		r.heard[node] = c
	}
}

// publish tells the journal of the servers that were heard recently or wait for an answer to their
// Hello. A follower forgets sooner than a leader, so that the leader stays in case of doubt.
func (r *reach) publish(s *Server) {
	memory := s.Options.Grace
	if s.Leader.Role == core.Following {
		memory /= 2
	}
	for node, c := range r.heard {
		if time.Duration(s.Loop.Now()-c.at) <= memory {
			continue
		}
		if _, welcomed := s.Core.NodeOn(c.hello); c.hello == 0 || welcomed || s.Loop.Session(refOf(c.hello)) == nil {
			delete(r.heard, node)
		}
	}
	probation := s.Core.HostOnProbation() && !sharesHost(s.Options.Advertise, s.Members)
	s.Journal.SetSurroundings(journal.Surroundings{Servers: len(r.heard), Probation: probation})
}

// sharesHost reports whether another member runs on the host of self, as in a test cluster. Then a
// handover might not leave that host.
func sharesHost(self string, members []journal.Member) bool {
	own, _ := proto.ParseAddress(self)
	return slices.ContainsFunc(members, func(m journal.Member) bool {
		other, _ := proto.ParseAddress(m.ID)
		return m.ID != self && other.Host == own.Host
	})
}
