package consensus

import (
	"bytes"

	"pegasus/netcore/proto"
)

// undecidedCopy tracks the driver's copy of the mutations that Undecided returns.
type undecidedCopy struct {
	first   proto.Decree // of the mutations that are saved, or being saved
	newest  int64        // the timestamp of the last of them, which identifies it
	writing bool
	failed  bool // the last attempt
}

// Undecided returns copies of the uncommitted mutations that this replica holds beyond a resumption
// in which it took no part. They were either in flight during an outage, or acknowledged and then
// lost by a rollback; no disk can show which.
func (r *Replica) Undecided(resumed proto.Resumptions) (tail []Mutation) {
	for d := r.committed + 1; d <= r.prepared; d++ {
		m := *r.in(d)
		if _, omitted := resumed.Omits(r.lineage.Followed, d, m.Checksum); !omitted {
			continue
		}
		m.Batch, m.Tokens = bytes.Clone(m.Batch), nil
		tail = append(tail, m)
	}
	return tail
}

// savesUndecided reports whether an invitation has to wait until the mutations that learning would
// replace are saved. The primary repeats it. After a failure the invitation is also declined, so
// that meta can choose another node.
func (r *Replica) savesUndecided(resumed proto.Resumptions, primary proto.NodeID, b proto.Ballot, out *Effects) bool {
	saved := &r.undecided
	if saved.writing {
		return !bug(LearnWhileSaving)
	}
	tail := r.Undecided(resumed)
	if len(tail) == 0 || bug(LearnOverUndecided) {
		return false
	}
	first, newest := tail[0].Decree, tail[len(tail)-1].Timestamp
	if saved.failed && !bug(LearnAfterFailedSave) {
		r.send(primary, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: r.gpid, Ballot: b}, out)
	} else if saved.first == first && saved.newest == newest {
		return false
	}
	*saved, out.SaveUndecided = undecidedCopy{first: first, newest: newest, writing: true}, tail
	return true
}
