package recovery

import (
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The last resort revives a partition from a replica whose log is damaged. The operator's consent
// names the last decree that is kept, so it cannot apply to damage that the operator has not seen.
// It is stored with the appointment, and the order is repeated until the replica serves.

// Offers reports whether a replica can continue after a decree by the last resort.
func Offers(r *proto.ReplicaReport, kept proto.Decree) bool {
	return r.Damage != nil && r.Damage.Kept == kept
}

// CutDue reports whether a partition's primary has yet to carry out the last resort.
func CutDue(p *state.Partition, primary *proto.ReplicaReport) bool {
	return p.CutLog && p.Ballot == p.Rupture && Offers(primary, p.Kept)
}

// Failure returns why a replica cannot serve, and the effect that the last resort would have.
func Failure(r *proto.ReplicaReport) string {
	if r.Damage == nil {
		return r.Failure
	}
	return r.Failure + "; the last resort " + r.Damage.Outcome()
}
