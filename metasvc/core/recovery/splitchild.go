package recovery

import (
	"slices"

	"pegasus/netcore/proto"
)

// childrenWithoutBallot returns the copies of partition g whose server crashed after the parent had
// stored the split and before the child stored its first ballot. They have the data as of the
// split, and inherit the parent's ballot.
//
// An abandoned split also leaves a child without a ballot, but beside a parent that was not split.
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
