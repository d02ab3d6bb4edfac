package proto

import (
	"encoding/binary"
	"errors"
	"time"
)

// The messages between the replicas of one partition, and those by which nodes lease to each other. They are on the path
// of every write, so they are not schema coded: a fixed header of ReplHeaderLen bytes, little endian, and what follows it.
// A peer frame carries many: its body is one version byte and then messages until the end.
//
//	 0  1  type
//	 1  1  flags: 1 the receiver learns, 2 a configuration follows, 4 a checksum follows, 8 trusted,
//	       16 read leases
//	 2  2  number of secondaries in the configuration
//	 4  4  length of the batch
//	 8  8  app id, partition index
//	16  8  ballot
//	24  8  decree
//	32  8  committed
//	40  8  timestamp
//	48  8  term
//	56  -  with flag 4: a HistoryChecksum; with flag 2: primary, secondaries, 16 bytes each; then the batch

// The kinds of peer frames between replica servers; see PeerKind.
const (
	PeerRepl  PeerKind = 10 // member to member: ReplVersion, then ReplMessages
	PeerLease PeerKind = 11 // node to node: one LeaseMessage
)

const (
	// ReplVersion is the first byte of the body of a PeerRepl frame.
	ReplVersion = 1
	// ReplHeaderLen is the size of a message without configuration and batch, in bytes.
	ReplHeaderLen = 56
	// MaxSecondaries is the highest number of secondaries in a configuration.
	MaxSecondaries = 31
	// LeaseMessageLen is the size of an encoded LeaseMessage, in bytes.
	LeaseMessageLen = 32
	// LeaseProbeLen is the size of a LeaseMessage with Probe. It fills a jumbo frame.
	LeaseProbeLen = 9000
)

const (
	replLearner     = 1
	replHasConfig   = 2
	replHasChecksum = 4
	replTrusted     = 8
	replReadLeases  = 16
	replFlags       = replLearner | replHasConfig | replHasChecksum | replTrusted | replReadLeases
	nodeIDLen       = len(NodeID{})
)

// ErrBadReplMessage is the error of decoders for bytes that are no replication message.
var ErrBadReplMessage = errors.New("malformed replication message")

// ReplType says what a ReplMessage means and which of its fields count. GPID and Ballot, the sender's, always do. Numbers are
// fixed for ever.
type ReplType uint8

const (
	// ReplPrepare, primary to member or joined learner: log the mutation Decree, Timestamp, Batch. Committed is the commit
	// point, Term the primary's lease term with the receiver's node.
	ReplPrepare ReplType = 1
	// ReplPrepareAck, secondary to primary: everything up to Decree is durable here under Ballot's history. Committed is
	// what the sender has applied. A Term other than 0 confirms the primary for that term.
	ReplPrepareAck ReplType = 2
	// ReplNack, member or learner to primary: mutations are missing behind Decree.
	ReplNack ReplType = 3
	// ReplCommitPoint, primary to member or joined learner: everything up to Committed is decided.
	ReplCommitPoint ReplType = 4
	// ReplPing, primary to member or joined learner: confirm me for Term. Carries the configuration of Ballot,
	// the last prepared Decree, and in Batch the encoded Resumptions. Term and Decree are 0 while the
	// primary compares logs.
	ReplPing ReplType = 5
	// ReplPong answers ReplPing: Term is the confirmed one, or 0 for a refusal. Decree is the last
	// prepared one, Timestamp 1 plus the ballot of the newest stored resumption; earlier releases
	// send less.
	ReplPong ReplType = 6
	// ReplRefuse answers a message of a lower ballot: Ballot is the higher one.
	ReplRefuse ReplType = 7
	// ReplLearnInvite, primary to a node that is to learn. Batch is as in ReplPing.
	ReplLearnInvite ReplType = 8
	// ReplLearnRequest, learner to primary: send me what follows Decree.
	ReplLearnRequest ReplType = 9
	// ReplLearnData, primary to learner: a decided mutation, as in ReplPrepare.
	ReplLearnData ReplType = 10
	// ReplLearnAck, learner to primary: ReplPrepareAck of one that does not count yet.
	ReplLearnAck ReplType = 11
	// ReplLearnCheckpoint, primary to learner: install the checkpoint of Decree, then ask for what follows.
	ReplLearnCheckpoint ReplType = 12
	// ReplAbsent, to a primary: the sender holds nothing usable of the partition and cannot be a secondary.
	ReplAbsent ReplType = 13
	// ReplArchived, primary to member: nobody needs the log up to Decree for the archive any more.
	ReplArchived ReplType = 14
	// ReplDuplicated, primary to member: other clusters have everything up to Decree. Batch, if not
	// empty, is a DuplicationHandover.
	ReplDuplicated ReplType = 15
	// ReplSplit, primary to member: with Decree 0 flush and clear the place of the child whose
	// index is Term, else make it out of what is committed up to Decree, which is the last
	// mutation. Committed is what was prepared when the split began.
	ReplSplit ReplType = 16
	// ReplSplitDone answers ReplSplit when that is done.
	ReplSplitDone ReplType = 17
	// ReplCheck, primary to member: take a snapshot for a consistency check when Decree is committed.
	// It precedes every later prepare. Batch is the IntegrityOrder, which the meta leader gives only
	// if all members know this message.
	ReplCheck ReplType = 18
	// ReplReadLeaseRequest, secondary to primary, needs cluster version 8 like the following types.
	// Term is the ID of the lease, Timestamp the sender's monotonic clock, and Batch its usage.
	ReplReadLeaseRequest ReplType = 19
	// ReplReadLeaseGrant answers it. Timestamp is the end of the lease on the holder's clock, Decree
	// the last prepared one, and Batch the terms.
	ReplReadLeaseGrant ReplType = 20
	// ReplReadLeaseRevoke, primary to secondary: give up the lease with the ID Term.
	ReplReadLeaseRevoke ReplType = 21
	// ReplReadLeaseRelease, to a primary: the lease with the ID Term will never be used again.
	ReplReadLeaseRelease ReplType = 22
	// ReplReadLeasesEnded, primary to member: no read lease of Ballot runs or will be granted.
	ReplReadLeasesEnded ReplType = 23
)

var replTypeNames = [...]string{
	ReplPrepare: "Prepare", ReplPrepareAck: "PrepareAck", ReplNack: "Nack", ReplCommitPoint: "CommitPoint", ReplPing: "Ping",
	ReplPong: "Pong", ReplRefuse: "Refuse", ReplLearnInvite: "LearnInvite", ReplLearnRequest: "LearnRequest",
	ReplLearnData: "LearnData", ReplLearnAck: "LearnAck", ReplLearnCheckpoint: "LearnCheckpoint", ReplAbsent: "Absent",
	ReplArchived: "Archived", ReplDuplicated: "Duplicated", ReplSplit: "Split", ReplSplitDone: "SplitDone",
	ReplCheck: "Check", ReplReadLeaseRequest: "ReadLeaseRequest", ReplReadLeaseGrant: "ReadLeaseGrant",
	ReplReadLeaseRevoke: "ReadLeaseRevoke", ReplReadLeaseRelease: "ReadLeaseRelease",
	ReplReadLeasesEnded: "ReadLeasesEnded",
}

// String names the type.
func (t ReplType) String() string {
	if int(t) < len(replTypeNames) && replTypeNames[t] != "" {
		return replTypeNames[t]
	}
	return "Invalid"
}

// ReplMessage is a message between replicas of a partition.
type ReplMessage struct {
	Type      ReplType
	Learner   bool // the receiver is meant as a learner
	GPID      GPID
	Ballot    Ballot
	Decree    Decree
	Committed Decree
	Timestamp int64
	Term      uint64
	// Primary and Secondaries are the configuration of Ballot; a zero Primary means that the message has none.
	Primary     NodeID
	Secondaries []NodeID
	Batch       []byte
	// Checksum, if HasChecksum is set, is that of the sender's history. It reaches Decree in a
	// prepare, an acknowledgement and the pong for a primary that compares logs, else Committed.
	Checksum    HistoryChecksum
	HasChecksum bool
	// Trusted, in a pong with a checksum, says that the sender is known not to be rolled back.
	Trusted bool
	// ReadLeases, in a ping, says that the primary may grant read leases. The pong repeats it.
	ReadLeases bool
	// Digest is that of Batch, as far as a ReplJoiner has computed it. It is not sent.
	Digest BatchDigest
}

// ReplMessageLen is the encoded size of m in bytes.
func ReplMessageLen(m *ReplMessage) int {
	n := ReplHeaderLen + len(m.Batch)
	if m.HasChecksum {
		n += HistoryChecksumLen
	}
	if !m.Primary.IsZero() {
		n += nodeIDLen * (1 + len(m.Secondaries))
	}
	return n
}

// AppendReplMessage appends m. Secondaries above MaxSecondaries are a bug of the caller and make the message unreadable.
func AppendReplMessage(dst []byte, m *ReplMessage) []byte {
	return append(appendReplHeader(dst, m), m.Batch...)
}

// appendReplHeader appends m up to its batch.
func appendReplHeader(dst []byte, m *ReplMessage) []byte {
	flags, secondaries := byte(0), m.Secondaries
	if m.Learner {
		flags |= replLearner
	}
	if m.HasChecksum {
		flags |= replHasChecksum
	}
	if m.Trusted {
		flags |= replTrusted
	}
	if m.ReadLeases {
		flags |= replReadLeases
	}
	if m.Primary.IsZero() {
		secondaries = nil
	} else {
		flags |= replHasConfig
	}
	dst = append(dst, byte(m.Type), flags)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(secondaries)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(m.Batch)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(m.GPID.App))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(m.GPID.Part))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Ballot))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Decree))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Committed))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Timestamp))
	dst = binary.LittleEndian.AppendUint64(dst, m.Term)
	if m.HasChecksum {
		dst = m.Checksum.Append(dst)
	}
	if flags&replHasConfig != 0 {
		dst = append(dst, m.Primary[:]...)
		for i := range secondaries {
			dst = append(dst, secondaries[i][:]...)
		}
	}
	return dst
}

// ParseReplMessage reads the first message of in, which is the body of a PeerRepl frame behind its version byte, or the
// rest of one, and returns how many bytes it took. Batch is a view into in; Secondaries reuses the memory m had.
func ParseReplMessage(in []byte, m *ReplMessage) (n int, err error) {
	if len(in) < ReplHeaderLen {
		return 0, ErrBadReplMessage
	}
	typ, flags, secondaries := ReplType(in[0]), in[1], int(binary.LittleEndian.Uint16(in[2:]))
	batch := int64(binary.LittleEndian.Uint32(in[4:]))
	if typ < ReplPrepare || int(typ) >= len(replTypeNames) || flags&^replFlags != 0 || secondaries > MaxSecondaries ||
		flags&replHasConfig == 0 && secondaries > 0 {
		return 0, ErrBadReplMessage
	}
	at, nodes := ReplHeaderLen, 0
	if flags&replHasChecksum != 0 {
		at += HistoryChecksumLen
	}
	if flags&replHasConfig != 0 {
		nodes = nodeIDLen * (1 + secondaries)
	}
	if int64(len(in)) < int64(at+nodes)+batch {
		return 0, ErrBadReplMessage
	}
	*m = ReplMessage{
		Type: typ, Learner: flags&replLearner != 0, HasChecksum: flags&replHasChecksum != 0, Trusted: flags&replTrusted != 0,
		GPID:        GPID{App: int32(binary.LittleEndian.Uint32(in[8:])), Part: int32(binary.LittleEndian.Uint32(in[12:]))},
		Ballot:      Ballot(binary.LittleEndian.Uint64(in[16:])),
		Decree:      Decree(binary.LittleEndian.Uint64(in[24:])),
		Committed:   Decree(binary.LittleEndian.Uint64(in[32:])),
		Timestamp:   int64(binary.LittleEndian.Uint64(in[40:])),
		Term:        binary.LittleEndian.Uint64(in[48:]),
		Secondaries: m.Secondaries[:0],
		ReadLeases:  flags&replReadLeases != 0,
	}
	if m.HasChecksum {
		m.Checksum = ParseHistoryChecksum([HistoryChecksumLen]byte(in[ReplHeaderLen:]))
	}
	if nodes > 0 {
		at += copy(m.Primary[:], in[at:])
		if m.Primary.IsZero() {
			return 0, ErrBadReplMessage
		}
		for range secondaries {
			m.Secondaries = append(m.Secondaries, NodeID(in[at:]))
			at += nodeIDLen
		}
	}
	n = at + int(batch)
	m.Batch = in[at:n:n]
	return n, nil
}

// LeaseMessage is a beacon between two nodes, or its acknowledgement. A beacon asks for a lease; the acknowledgement grants
// it, counted from SentAt on the clock of the asker.
type LeaseMessage struct {
	Ack bool
	// Incarnation of the sender; it differs at every start of a process.
	Incarnation uint64
	// For is the incarnation that an acknowledgement answers, 0 in a beacon.
	For uint64
	// DiskFull: the sender has a full disk, so primaries should refuse writes of which it is a member.
	DiskFull bool
	// TakesDeletes qualifies DiskFull: deletes may use the disk's reserve. Earlier releases neither
	// send nor read it.
	TakesDeletes bool
	// DiskDelay is how long the sender's disks have recently taken at most. It is sent in units of
	// 100 ms, up to 25.5 s; earlier releases send 0.
	DiskDelay time.Duration
	// Idle: the sender has no use for the lease itself, and asks because it is asked.
	Idle bool
	// Probe pads the message to LeaseProbeLen, to find a path that loses large packets. The
	// acknowledgement of a probe is padded too. It needs cluster version 6.
	Probe bool
	// Losing says that the sender's connection to the receiver loses packets, which only the sender
	// sees.
	Losing bool
	// Lease is how long a lease a beacon asks for, in milliseconds begun; 0 from nodes that do not
	// say.
	Lease uint32
	// SentAt is when the beacon was sent, nanoseconds on the clock of its sender.
	SentAt int64
}

const diskDelayUnit = 100 * time.Millisecond

// AppendLeaseMessage appends m, LeaseMessageLen bytes: version 1, whether it is an acknowledgement,
// DiskFull as bit 0 and Idle as bit 1, a byte of DiskDelay, 4 bytes of Lease, then Incarnation,
// For, SentAt, little endian. Bit 3 is Losing, bit 4 TakesDeletes. A probe has bit 2 set, and zeros
// follow.
func AppendLeaseMessage(dst []byte, m *LeaseMessage) []byte {
	ack := byte(0)
	if m.Ack {
		ack = 1
	}
	full := byte(0)
	if m.DiskFull {
		full = 1
	}
	if m.Idle {
		full |= 2
	}
	if m.Losing {
		full |= 8
	}
	if m.TakesDeletes {
		full |= 16
	}
	padding := 0
	if m.Probe {
		full, padding = full|4, LeaseProbeLen-LeaseMessageLen
	}
	dst = append(dst, ReplVersion, ack, full, byte(min(m.DiskDelay/diskDelayUnit, 255)))
	dst = binary.LittleEndian.AppendUint32(dst, m.Lease)
	dst = binary.LittleEndian.AppendUint64(dst, m.Incarnation)
	dst = binary.LittleEndian.AppendUint64(dst, m.For)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.SentAt))
	return append(dst, make([]byte, padding)...)
}

// ParseLeaseMessage reads a message that fills in.
func ParseLeaseMessage(in []byte, m *LeaseMessage) error {
	probe := len(in) == LeaseProbeLen && in[2]&4 == 4
	if len(in) != LeaseMessageLen && !probe || in[0] != ReplVersion || in[1] > 1 {
		return ErrBadReplMessage
	}
	*m = LeaseMessage{
		Ack:          in[1] == 1,
		DiskFull:     in[2]&1 == 1,
		Idle:         in[2]&2 == 2,
		Probe:        probe,
		Losing:       in[2]&8 == 8,
		TakesDeletes: in[2]&16 == 16,
		DiskDelay:    time.Duration(in[3]) * diskDelayUnit,
		Lease:        binary.LittleEndian.Uint32(in[4:]),
		Incarnation:  binary.LittleEndian.Uint64(in[8:]),
		For:          binary.LittleEndian.Uint64(in[16:]),
		SentAt:       int64(binary.LittleEndian.Uint64(in[24:])),
	}
	return nil
}
