package recovery

import (
	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
)

// The rules of the last resort; see damage.go.

// soundPrefix returns the mutations that continue a store without a gap or a change of history.
// saved are from the salvage file and logged from the logs; either may have lost some.
func soundPrefix(stored proto.Decree, sum proto.HistoryChecksum, saved, logged []consensus.Mutation) []consensus.Mutation {
	tail, _, _ := driver.Join(stored, saved, logged) // the loop below stops where Join objects
	for i := range tail {
		m := &tail[i]
		if m.Decree != stored+1+proto.Decree(i) || i > 0 && m.Ballot < tail[i-1].Ballot || !m.Follows(sum) {
			return tail[:i]
		}
		sum = m.Checksum
	}
	return tail
}

// decreeGap is the fewest decrees that the last resort skips. It is far more than a log holds.
const decreeGap = 1_000_000_000

// resumeDecree returns the decree at which a partition continues. Lost decrees are never used
// again: duplications, archives, readers of changes and other replicas may be positioned among
// them, and would take new writes for writes that they already have. Instead they find a gap.
func resumeDecree(d *proto.LogDamage) proto.Decree {
	return (max(d.Kept, d.Last)/decreeGap + 2) * decreeGap
}

// mayBeOnlyCopy reports whether the log copy of a replica that is given up must be kept. Its
// partition has skipped ballots since, as it does when it is revived with a loss.
func mayBeOnlyCopy(d *proto.LogDamage, register proto.Ballot) bool {
	return register-d.Ballot >= proto.BallotGap
}
