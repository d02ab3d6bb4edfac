package split

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Parent is the state of a split at the primary of the parent partition. The split ends with
// Effects.Ended, or when the replica learns of its higher partition count.
type Parent struct {
	stage   stage
	gpid    proto.GPID
	child   proto.GPID
	self    proto.NodeID
	ballot  proto.Ballot
	begun   proto.Decree   // the last prepared decree when the split began
	at      proto.Decree   // of the mark; 0: there is none yet
	members []proto.NodeID // including this node
	waiting []proto.NodeID // members that have not carried out the current order
	since   int64          // when writes began to wait
	until   int64          // deadline of the current stage
	marked  int64          // when the mark was committed
	made    int64          // when all members had their replica of the child
}

type stage uint8

const (
	flushing stage = iota
	draining
	marking
	making
	registering
	// withdrawing: the register has refused the child, but earlier copies of the request may still
	// be in flight.
	withdrawing
)

const (
	// Retry is how often Look is to be called.
	Retry = 200 * time.Millisecond
	// flushTime and holdTime bound how long members may take before and while writes wait.
	flushTime = 30 * time.Second
	holdTime  = 2 * time.Second
)

// View is the replica of the parent as its driver sees it.
type View struct {
	Now       int64 // monotonic nanoseconds
	Primary   bool  // its store is open and it is the primary
	Ballot    proto.Ballot
	Prepared  proto.Decree
	Committed proto.Decree
	Writing   bool // there are writes that were admitted and have no decree yet
	// ReadLeases is Replica.ReadLeasesRun. The driver withdraws them when the split begins, because
	// their holders would answer for the keys of the child.
	ReadLeases bool
}

// Effects are the actions that the driver has to carry out. Lost messages are repeated.
type Effects struct {
	Order []proto.NodeID // send them Parent.Order; this node may be among them
	Mark  bool           // propose an empty mutation, and call Marked if it was accepted
	Ask   bool           // send Parent.Registration to meta
	Renew bool           // have consensus ask for a new ballot: EventRenew
	Ended string         // the split was abandoned for this reason
}

// Begin starts a split that meta has proposed. partitions is the parent's current partition count,
// table the table's new one. It returns nil if there is nothing to split.
func Begin(v View, g proto.GPID, self proto.NodeID, secondaries []proto.NodeID, partitions, table int32, out *Effects) *Parent {
	if !v.Primary || partitions <= 0 || table != 2*partitions {
		return nil
	}
	s := &Parent{
		gpid: g, child: proto.GPID{App: g.App, Part: g.Part + partitions}, self: self, ballot: v.Ballot, begun: v.Prepared,
		members: append(slices.Clone(secondaries), self), until: v.Now + int64(flushTime),
	}
	s.order(out)
	return s
}

// Child is the partition that is split off.
func (s *Parent) Child() proto.GPID { return s.child }

// order sends the order of the current stage to all members.
func (s *Parent) order(out *Effects) {
	s.waiting = slices.Clone(s.members)
	out.Order = s.waiting
}

// Order returns the current order for the members, see proto.ReplSplit.
func (s *Parent) Order() proto.ReplMessage {
	return proto.ReplMessage{
		Type: proto.ReplSplit, GPID: s.gpid, Ballot: s.ballot, Decree: s.at, Committed: s.begun, Term: uint64(s.child.Part),
	}
}

// Registration returns the request that registers the child, with the members that have a replica
// of it.
func (s *Parent) Registration() proto.UpdateConfig {
	return proto.UpdateConfig{
		Config: proto.PartitionConfig{
			GPID: s.child, Ballot: s.ballot + 1, Primary: s.self,
			Secondaries: slices.DeleteFunc(slices.Clone(s.members), func(n proto.NodeID) bool { return n == s.self }),
		},
		Type: proto.CTRegisterChild, Node: s.self, From: s.self, Decree: s.at,
	}
}

// superseded ends the split when the configuration has changed. That is also safe during the
// registration: the register accepts no child under an older ballot, and if it has accepted the
// child, the newer configuration says so.
func (s *Parent) superseded(v *View, out *Effects) bool {
	if v.Primary && v.Ballot == s.ballot {
		return false
	}
	out.Ended = "the configuration has changed"
	return true
}

// Look repeats messages that may have been lost, and enforces the deadline. Call it every Retry.
func (s *Parent) Look(v View, out *Effects) {
	switch {
	case s.superseded(&v, out):
	case s.stage == registering:
		out.Ask = true
	case s.stage == withdrawing:
		out.Renew = true
	case v.Now >= s.until:
		out.Ended = "members took too long"
	case s.stage == flushing || s.stage == making:
		out.Order = s.waiting
	}
}

// Done records that a member has carried out the order with this ballot and decree.
func (s *Parent) Done(from proto.NodeID, ballot proto.Ballot, at proto.Decree, now int64, out *Effects) {
	if ballot != s.ballot || at != s.at || s.stage != flushing && s.stage != making {
		return
	}
	s.waiting = slices.DeleteFunc(slices.Clone(s.waiting), func(n proto.NodeID) bool { return n == from })
	switch {
	case len(s.waiting) > 0 && !(s.stage == making && plantedbug.Is(consensus.RegisterEarly)):
	case s.stage == making:
		s.stage, s.made = registering, now
		out.Ask = true
	default:
		s.stage, s.since, s.until = draining, now, now+int64(holdTime)
	}
}

// Advance proposes the mark, and orders the child to be created once the mark is committed. Call it
// whenever the replica may have made progress, at a point where v reflects all admitted writes.
func (s *Parent) Advance(v View, out *Effects) {
	if s.superseded(&v, out) {
		return
	}
	switch s.stage {
	case draining:
		leased := v.ReadLeases && !plantedbug.Is(consensus.SplitDuringReadLease)
		out.Mark = !v.Writing && v.Committed == v.Prepared && !leased || plantedbug.Is(consensus.MarkEarly)
	case marking:
		if v.Committed >= s.at {
			s.stage, s.marked = making, v.Now
			s.order(out)
		}
	}
}

// Marked records the decree of the proposed mark.
func (s *Parent) Marked(at proto.Decree) { s.stage, s.at = marking, at }

// HasMark reports whether the mark has been proposed.
func (s *Parent) HasMark() bool { return s.at > 0 }

// Refused handles the register's refusal of a child. The request may have been sent more than once,
// and a later copy may still be accepted. So the parent takes a new ballot before it serves all its
// keys again.
func (s *Parent) Refused(child proto.GPID, out *Effects) {
	if child != s.child || s.stage != registering {
		return
	}
	if plantedbug.Is(consensus.GiveUpChild) {
		out.Ended = "it was refused"
		return
	}
	s.stage = withdrawing
	out.Renew = true
}

// Holds reports whether a request has to wait: writes while the child is created, and any request
// that may concern the child during the registration. A request without a hash (0) may concern both
// halves.
func (s *Parent) Holds(write bool, hash uint64) bool {
	switch s.stage {
	case flushing:
		return false
	case registering, withdrawing:
		return (hash == 0 || hash&newBit(s.child.Part) != 0) && !plantedbug.Is(consensus.ServeBoth)
	}
	return write && !(s.stage != draining && plantedbug.Is(consensus.WriteBehindMark))
}

// Overdue reports whether requests have waited so long that their clients should get an error.
func (s *Parent) Overdue(now int64) bool { return now-s.since > int64(holdTime) }

// Times returns how long writes have waited in total, and the three parts of that: committing the
// mark, creating the child on all members, and registering it.
func (s *Parent) Times(now int64) (waited, mark, made, registered time.Duration) {
	return time.Duration(now - s.since), time.Duration(s.marked - s.since), time.Duration(s.made - s.marked), time.Duration(now - s.made)
}
