package consensus

import (
	"fmt"

	"pegasus/netcore/proto"
)

// The comparison of histories by checksum; see the package comment.

// Follows reports whether a mutation continues the history with the checksum before. A mutation
// without a checksum continues any history.
func (m *Mutation) Follows(before proto.HistoryChecksum) bool {
	return m.follows(before, proto.BatchDigest{})
}

func (m *Mutation) follows(before proto.HistoryChecksum, known proto.BatchDigest) bool {
	return m.Checksum.IsZero() || m.Checksum == before.NextWith(m.Checksum.Ballot, m.Decree, m.Timestamp, m.Batch, known)
}

// chain is the state of a replica's history checksum.
type chain struct {
	committed proto.HistoryChecksum // up to the last committed mutation
	enabled   bool                  // the cluster version allows checksums
}

// EnableChecksums tells the replica that the cluster version allows history checksums. It also
// concludes that from any message or log record that has one.
func (r *Replica) EnableChecksums() { r.chain.enabled = true }

// checksumAt returns the checksum up to a decree in [committed, prepared].
func (r *Replica) checksumAt(d proto.Decree) proto.HistoryChecksum {
	if d == r.committed {
		return r.chain.committed
	}
	return r.in(d).Checksum
}

// withChecksum adds the checksum up to a decree to a message, if the cluster version allows that.
func (r *Replica) withChecksum(m *proto.ReplMessage, d proto.Decree) *proto.ReplMessage {
	if r.chain.enabled || bug(ChecksumBeforeFinalize) {
		m.HasChecksum, m.Checksum = true, r.checksumAt(d)
	}
	return m
}

// contradicts reports whether a message has another checksum for a decree than this replica knows.
func (r *Replica) contradicts(m *proto.ReplMessage, d proto.Decree) bool {
	return m.HasChecksum && d >= r.committed && d <= r.prepared && m.Checksum != r.checksumAt(d)
}

// outranks reports whether the member that sent a pong should lead instead of this unchecked
// primary. Histories are ordered by the ballot of their last mutation and then by length. The order
// is total, so the lead cannot go round in a circle; a trusted member does not pass it on at all.
func (r *Replica) outranks(pong *proto.ReplMessage) bool {
	own := r.checksumAt(r.prepared).Ballot
	switch {
	case pong.Trusted && r.contradicts(pong, pong.Decree) && !bug(OutrankTrusted):
		return true
	case pong.HasChecksum && pong.Checksum.Ballot != own && !bug(LongestHistoryWins):
		return pong.Checksum.Ballot > own
	}
	return pong.Decree > r.prepared
}

// memberAgrees reports whether an answer with the checksum up to a decree may count. A member with
// another history is removed. Below the commit point only the member can compare, which it has done
// before a pong; an acknowledgement there has nothing to add.
func (r *Replica) memberAgrees(p *peer, m *proto.ReplMessage, d proto.Decree) bool {
	switch {
	case !m.HasChecksum || bug(CountOtherHistory):
		return true
	case d < r.committed:
		return p.learner || m.Type == proto.ReplPong
	case d <= r.prepared && !r.contradicts(m, d):
		return true
	case !p.learner:
		p.drop, r.ask.due = true, true
	}
	return false
}

// sharesHistory compares a message of the primary with the own history, and reports whether the
// message may be handled. Otherwise the replica has left its group or has been quarantined.
func (r *Replica) sharesHistory(m *proto.ReplMessage, out *Effects) bool {
	if !m.HasChecksum {
		return true
	}
	f := &r.follower
	f.checked = true
	at, differs := m.Committed, false
	switch {
	case m.Type == proto.ReplPrepare || m.Type == proto.ReplLearnData:
		at, differs = r.comparePrepare(m)
	case m.Type == proto.ReplPing && m.Term == 0:
		return true // the primary is not known to be right yet
	case m.Type == proto.ReplPing && r.committed > m.Decree && r.chain.committed.Ballot < m.Ballot:
		// All that this primary has added since the ping is of its own ballot.
		at, differs = r.committed, !bug(KeepLongerBranch)
	default:
		differs = r.contradicts(m, at)
	}
	switch {
	case at < r.committed || at > r.prepared:
	case !differs || bug(FollowOtherHistory):
		f.matched = max(f.matched, at)
	case at == r.committed:
		r.quarantine(fmt.Sprintf("it holds writes that its partition has lost: its history up to decree %d, "+
			"with checksum %v, is not that of the primary", at, r.chain.committed), r.config.Primary, m.Ballot, out)
		return false
	case at <= r.verified || r.in(at).Ballot == m.Ballot || r.role == Secondary && r.informed && at <= m.Committed:
		// No prepare will replace the difference. As a learner it starts at its commit point.
		r.leave(out)
		return false
	}
	return true
}

// comparePrepare returns the decree about which a prepare allows a statement, and whether the
// histories differ up to there.
func (r *Replica) comparePrepare(m *proto.ReplMessage) (at proto.Decree, differs bool) {
	d := m.Decree
	if d <= r.verified || d > r.prepared+1 {
		return d, r.contradicts(m, d)
	}
	next := Mutation{Decree: d, Timestamp: m.Timestamp, Batch: m.Batch, Checksum: m.Checksum}
	before := r.checksumAt(d - 1)
	if !next.follows(before, m.Digest) || m.Checksum.IsZero() && !before.IsZero() {
		return d - 1, true
	}
	if d <= r.prepared && r.in(d).Ballot == m.Ballot {
		return d, r.contradicts(m, d) // the log cannot replace a record under the same ballot
	}
	return d - 1, false
}

// provenUpTo limits a decree of the own tail to the part that is known to be the primary's.
func (r *Replica) provenUpTo(d proto.Decree) proto.Decree {
	if (r.follower.checked || !r.checksumAt(r.prepared).IsZero()) && !bug(ApplyUncompared) {
		return min(d, r.follower.matched)
	}
	return d
}
