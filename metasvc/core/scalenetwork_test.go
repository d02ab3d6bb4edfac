package core

import (
	"fmt"
	"slices"

	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// zoneIsSlow has all other servers report a third of the cluster, which is the most work that link
// reports can cause, and then lets it recover.
func (s *scaleSim) zoneIsSlow() {
	s.c.st.Apply(&state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(clusterversion.Latest)}}, &state.Delta{})
	for _, m := range s.c.members {
		m.maxVersion = clusterversion.Latest
	}
	report := &proto.LinkReport{Watched: int32(len(s.servers) - 1)}
	var slow []*member
	for i, x := range s.servers {
		if i%3 == 0 {
			slow = append(slow, s.c.byID[x.id])
			report.Faults = append(report.Faults, proto.LinkFault{Peer: x.id, Kind: proto.LinkSlow, Millis: 200})
		} else {
			x.links = report
		}
	}
	s.phase("a zone is slow", func() string {
		began := s.clock
		if !s.run(simPatience, func() bool { return !slices.ContainsFunc(slow, func(m *member) bool { return !m.probation }) }) {
			s.t.Error("not all slow servers are on probation")
		}
		s.run(10*simSecond, nil)
		return fmt.Sprintf("%d servers are on probation, %d partitions lack members after %.1f s", len(slow), s.lacking, float64(s.clock-began)/1e9)
	})
	report.Faults = nil
	s.phase("the zone recovers", func() string {
		began := s.clock
		if !s.run(simPatience, func() bool { return !s.c.network.InForce() && s.lacking == 0 && s.c.ailing() == 0 }) {
			s.t.Errorf("%d partitions lack members", s.lacking)
		}
		return fmt.Sprintf("all partitions are whole after %.1f s", float64(s.clock-began)/1e9)
	})
}
