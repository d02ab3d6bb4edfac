package metasvc

import (
	"slices"
	"time"

	"pegasus/metasvc/core"
	"pegasus/netcore/testenv"
)

// patientElection is an election timeout that a stall of the machine does not reach.
const patientElection = 20 * time.Second

// elect gives a patient group a leader, if it has none. The members campaign in turn, because one
// with a short log cannot win, and each gets more time than the one before.
func (g *group) elect() {
	g.t.Helper()
	if !g.patient || len(g.servers) == 1 {
		return
	}
	running := slices.DeleteFunc(slices.Clone(g.servers), func(s *Server) bool { return s == nil })
	leads := func(s *Server) (leading bool) {
		s.OnLoop(func() { leading = s.Leader.Role == core.Leading })
		return leading
	}
	// Polls, unlike time, do not pass during a stall.
	turn, patience, polls := 0, 80, 0
	testenv.Eventually(g.t, "an election", func() bool {
		if slices.ContainsFunc(running, leads) {
			return true
		}
		// A new member that saw a later term would take the group for an old one, and not vote.
		if slices.ContainsFunc(running, func(s *Server) bool { return len(s.Journal.Members()) == 0 }) {
			return false
		}
		if polls--; polls < 0 {
			if turn++; running[turn%len(running)].Journal.Campaign() == nil {
				polls, patience = patience, patience+20
			}
		}
		return false
	})
}
