package proto

// LinkReport is a replica server's view of its links to other replica servers. It travels with
// every NodeBeacon and replaces the previous report.
type LinkReport struct {
	// Watched is the number of peers that were judged.
	Watched int32 `thrift:"1"`
	// Faults lists the bad links, in the order of the peers' IDs.
	Faults []LinkFault `thrift:"2,opt"`
	// Responsive is a sample of the peers that have just answered. The meta leader does not
	// take them for dead even if it does not hear them itself.
	Responsive []NodeID `thrift:"3,opt"`
}

// MaxReportedLinks bounds each list of a LinkReport. The meta leader ignores further entries.
const MaxReportedLinks = 512

// LinkFault is a bad link to a peer.
type LinkFault struct {
	Peer NodeID        `thrift:"1"`
	Kind LinkFaultKind `thrift:"2"`
	// Millis is the round trip of a slow or lossy link, or the length of the latest silence.
	Millis int32 `thrift:"3"`
}

// LinkFaultKind is the symptom of a bad link.
type LinkFaultKind int32

// The symptoms.
const (
	// LinkSlow is a link whose round trips take much longer than those of the server's other links.
	LinkSlow LinkFaultKind = iota + 1
	// LinkLossy is a link on which TCP retransmits many segments, unlike on the server's other
	// links.
	LinkLossy
	// LinkUnstable is a link that keeps falling silent: it flaps, or loses large packets.
	LinkUnstable
	// LinkSilent is a link without answers, to a peer that the meta leader takes for alive.
	LinkSilent
)

func (k LinkFaultKind) String() string {
	switch k {
	case LinkSlow:
		return "slow"
	case LinkLossy:
		return "lossy"
	case LinkUnstable:
		return "unstable"
	case LinkSilent:
		return "silent"
	}
	return "faulty"
}
