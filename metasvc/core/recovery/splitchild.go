package recovery

import (
	"slices"

	"pegasus/netcore/proto"
)

// childrenWithoutBallot returns the copies of partition g that have no ballot although the parent on
// their server was split, as after a crash at the end of a split. They inherit the parent's ballot.
//
// They are a last resort. Replicas do not store the decree of their split, so a leftover of an
// abandoned attempt looks the same once its parent has been split by a later attempt.
func childrenWithoutBallot(g proto.GPID, withoutBallot []Candidate, held map[proto.GPID][]Candidate) (children []Candidate) {
	for _, c := range withoutBallot {
		parents := held[proto.GPID{App: g.App, Part: g.Part - c.Report.Partitions/2}]
		at := slices.IndexFunc(parents, func(p Candidate) bool { return p.Node == c.Node })
		if at >= 0 && c.Report.Committed > 0 && parents[at].Report.Partitions >= c.Report.Partitions {
			c.Report.Ballot = parents[at].Report.Ballot
			children = append(children, c)
		}
	}
	return children
}
