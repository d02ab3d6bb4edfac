package consensus

import (
	"slices"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Restored is what a replica knows about itself before its configuration is confirmed: all zero for a new partition.
type Restored struct {
	// Promises are those of the replica that this process had before, if it had one.
	Promises Promises
	// Ballot is the highest ballot made durable, or seen in the log. A configuration below it is ignored.
	Ballot proto.Ballot
	// Lineage was stored with the ballot. If the log has a higher ballot, Followed must be 0.
	Lineage proto.Lineage
	// Durable is the decree up to which the store survives a crash without the log; Committed is the last decree applied
	// to the store. Durable <= Committed.
	Durable, Committed proto.Decree
	// Checksum is that of the history up to Committed.
	Checksum proto.HistoryChecksum
	// Recovered says that the replica's directory was not created just now. It may be a snapshot
	// then, even without a ballot.
	Recovered bool
	// Timestamp is the highest mutation timestamp seen.
	Timestamp int64
	// Log is the replayed tail: Committed+1, Committed+2, ... without gaps. All of it is durable. New keeps the batches.
	Log []Mutation
	// ReadLeaseID is random. The replica numbers its read leases from it, so that they differ from
	// those of its predecessors on this node.
	ReadLeaseID uint64
}

// Replica is the state machine of one partition on one node. It is owned by one loop.
//
// Where a node has many partitions, each step finds its replica in no cache, so what reads and writes need lies together, and Warm
// names one field of each cache line.
type Replica struct {
	// What MayRead asks comes first.
	role      Role
	known     bool // config names the secondaries; a prepare alone tells only ballot and primary
	failed    bool // the log failed: Inactive for good, only a new Replica may serve again
	replaced  bool // some record was replaced by one of the same decree
	informed  bool // the register has told of a configuration since this Replica was made; see advance
	unticked  bool // has taken a step, or was told of other numbers of members, since its last tick
	trust     trust
	saving    bool // the lineage is on its way to the disk
	peers     []*peer
	promises  []promise
	found     proto.Decree // as primary: prepared when it became one; reads wait until all of it is committed
	holdUntil int64        // as primary: leases that an earlier process granted have ended
	committed proto.Decree // handed out in Effects.Commit
	readable  readable
	leases    LeaseView
	handOver  handOver
	ask       asking

	// Invariant: durable <= committed <= logged <= prepared; committed <= verified <= prepared.
	durable   proto.Decree // in the store, flushed
	logged    proto.Decree // durable in the local log (or the store)
	prepared  proto.Decree // handed out in Effects.Append
	timestamp int64        // the highest seen
	// verified is up to where the own tail is known to be the primary's. What lies behind was prepared under an older ballot
	// and is kept, because it may be the only copy of something, until the primary replaces it. A primary's is prepared.
	verified proto.Decree
	chain    chain
	window   window       // (committed, prepared]
	config   Config       // newest known; Primary is zero until somebody confirmed one
	stable   proto.Ballot // the highest that a restart would not forget
	gpid     proto.GPID
	self     proto.NodeID
	now      int64 // of the newest event
	born     int64 // of the first
	ownDelay delay // of the local log
	follower follower

	// aloneSince is since when this member reaches too few others to take writes, 0 when it reaches enough; see mayBeAlone.
	aloneSince int64
	want, min  int // members the table wants, and needs for writes
	announced  int64
	learners   int // of peers
	limits     Limits
	history    history
	timing     Timing
	// floor is the ballot of the replica in whose place this one has begun with nothing in this
	// process. What the register has told that one may come late, and is no word on this one.
	floor    proto.Ballot
	restored proto.Ballot // config.Ballot at the start: what this replica did under it is forgotten
	sole     bool         // see Event.Sole
	suspect  proto.NodeID // the unresponsive member whose removal was last asked for
	vowed    proto.Ballot // the highest under which it may have acknowledged anything, see CountedOn
	lineage  proto.Lineage
	incoming proto.Decree // of the checkpoint that is being installed
	target   proto.Decree // what the primary had prepared at its newest ping, see vouch

	recovered recoveredState
	undecided undecidedCopy
	stepDown  stepDownNotice
	reads     readLeases
}

// Warm reads from every cache line of the replica that MayRead or Step needs, so that the processor fetches those of several replicas
// at once when it is called for one replica after the other; a step by itself waits for line after line. WarmPeers does so for what
// the replica refers to, and is to be called when the lines of all have been asked for. The sums have no meaning; use them, or the
// compiler drops the reads.
func (r *Replica) Warm() uint64 {
	return uint64(r.role) + uint64(r.committed) + uint64(r.ask.at) + uint64(r.verified) + uint64(r.window.count) + uint64(r.now) + uint64(r.follower.term) +
		uint64(r.min) + uint64(r.limits.InFlight) + uint64(r.timing.Beacon)
}

// WarmPeers is the second step; see Warm.
func (r *Replica) WarmPeers() (sum uint64) {
	for _, p := range r.peers {
		sum += uint64(p.acked) + uint64(p.sentAt)
	}
	return sum
}

// Promises are whom a replica has confirmed and still waits for, and the ballot below which it
// follows nobody. They outlive it in its process, whose leases go on: see Restored.
type Promises struct {
	nodes  []promise
	ballot proto.Ballot
}

// Promises are what the next replica of the partition in this process must know.
func (r *Replica) Promises() Promises {
	return Promises{slices.Clone(r.promises), max(r.config.Ballot, r.floor)}
}

// promise is a node that this one confirmed as primary. Until it is known to have stopped, nobody may write without it.
type promise struct {
	node   proto.NodeID
	ballot proto.Ballot
	// readLeases is set if the node may have granted read leases that still run.
	readLeases bool
}

// NewReplica returns an Inactive replica. It serves after the first EventConfigure that names self as primary.
func NewReplica(gpid proto.GPID, self proto.NodeID, limits Limits, r Restored) *Replica {
	invariant.Assertf(!self.IsZero(), "%v: a replica needs a node id", gpid)
	invariant.Assertf(r.Durable <= r.Committed, "%v: durable %d > committed %d", gpid, r.Durable, r.Committed)
	rep := &Replica{
		gpid: gpid, self: self, limits: limits.withDefaults(), timing: DefaultTiming(), want: 1, min: 1, born: -1, unticked: true,
		config:  Config{Ballot: r.Ballot},
		durable: r.Durable, committed: r.Committed, logged: r.Committed, prepared: r.Committed, verified: r.Committed,
		timestamp: r.Timestamp, chain: chain{committed: r.Checksum}, reads: readLeases{id: r.ReadLeaseID},
	}
	for i := range r.Log {
		m := &r.Log[i]
		rep.push(m)
		rep.logged = m.Decree
		rep.chain.enabled = rep.chain.enabled || !m.Checksum.IsZero()
		rep.config.Ballot = max(rep.config.Ballot, m.Ballot)
	}
	rep.restored, rep.stable = rep.config.Ballot, rep.config.Ballot
	if !bug(PromiseCloses) {
		rep.promises = r.Promises.nodes
	}
	if rep.restored == 0 && !bug(AcksForgotten) {
		rep.floor = r.Promises.ballot
	}
	if !bug(AcksForgotten) {
		rep.vowed = rep.restored
	}
	rep.restoreLineage(&r)
	rep.check()
	return rep
}

// Attach connects the replica to its node's leases; it must be done before the first Step of a replica of a group that may
// have several members.
func (r *Replica) Attach(leases LeaseView, t Timing) { r.leases, r.timing = leases, t }

// SetMembers says how many members the table wants, and how many a group must have to take writes; see MinMembers. Call it
// before the first Step and whenever the table's settings change.
func (r *Replica) SetMembers(want, min int) {
	if want != r.want || min != r.min {
		r.want, r.min, r.unticked = want, min, true
	}
}

// Step takes one event and appends its consequences to out. It panics on events that only a bug of the driver can produce: a
// decree never appended, a timestamp that goes back. No message of a peer makes it panic.
func (r *Replica) Step(ev *Event, out *Effects) {
	r.now = max(r.now, ev.Now)
	if !bug(CacheOverStep) {
		r.readable = readable{}
	}
	r.unticked = ev.Kind != EventTick
	if r.born < 0 {
		r.born = r.now
	}
	learners := r.learners
	switch ev.Kind {
	case EventPropose:
		r.propose(ev, out)
	case EventMessage:
		r.message(ev.Node, ev.Message, out)
	case EventLogSynced:
		r.logSynced(ev.Ballot, ev.Decree, out)
	case EventTick:
		r.tick(out)
	case EventFlushed:
		r.flushed(ev.Decree)
	case EventConfigure:
		if r.floor > 0 && ev.Config.Ballot <= r.floor && !bug(LateConfigure) {
			break // it was meant for the replica that this one has replaced
		}
		r.stable = max(r.stable, ev.Config.Ballot)
		r.sole = ev.Sole
		r.configure(&ev.Config, out)
		r.inform(out)
	case EventLogFailed:
		r.logFailed(out)
	case EventAddLearner:
		r.addLearner(ev.Node, out)
		if p := r.peer(ev.Node); p != nil && r.role == Primary {
			r.setStandby(p, ev.Standby, out)
		}
	case EventHandOver:
		r.startHandOver(ev.Node)
	case EventRemove:
		r.remove(ev.Node, out)
	case EventLogRead:
		r.logRead(ev.Node, ev.Mutations, ev.Failed, out)
	case EventCheckpointSent:
		r.checkpointSent(ev.Node, ev.Decree, ev.Failed, out)
	case EventCheckpointInstalled:
		r.checkpointInstalled(ev.Decree, ev.Checksum, ev.Failed, out)
	case EventBallotDurable:
		r.ballotDurable(ev.Ballot, out)
	case EventLineageDurable:
		r.lineageDurable(out)
	case EventUndecidedSaved:
		r.undecided.writing, r.undecided.failed = false, ev.Failed
	case EventAskRefused:
		r.askRefused()
	case EventRenew:
		if r.role == Primary && !r.ask.bump {
			r.ask.bump, r.ask.due, r.ask.at = true, true, r.now
		}
	case EventOfferReadLeases, EventWithdrawReadLeases:
		r.offerReadLeases(ev.Kind == EventOfferReadLeases, out)
	case EventRequestReadLease:
		r.requestReadLease(ev.Batch, out)
	case EventGrantReadLease:
		r.grantReadLease(ev.Node, ev.Message, ev.Batch, out)
	case EventReleaseReadLease:
		r.releaseReadLease(r.config.Primary, r.reads.id, out)
	default:
		invariant.Assertf(false, "%v: unknown event kind %d", r.gpid, ev.Kind)
	}
	if r.ask.due {
		r.drive(out)
	}
	if r.learners != learners && !(bug(LearnersUnreported) && r.learners < learners) {
		out.LearnersChanged = true
	}
	r.check()
}

// message takes a message of a peer. Requests come from a primary and are judged by ballot; answers are for the primary.
func (r *Replica) message(from proto.NodeID, m *proto.ReplMessage, out *Effects) {
	if m.GPID != r.gpid || from == r.self {
		return
	}
	r.chain.enabled = r.chain.enabled || m.HasChecksum
	r.released(from, m.Ballot, out)
	switch m.Type {
	case proto.ReplPrepare, proto.ReplLearnData, proto.ReplCommitPoint, proto.ReplPing, proto.ReplLearnInvite,
		proto.ReplLearnCheckpoint:
		r.follow(from, m, out)
	case proto.ReplReadLeaseRequest, proto.ReplReadLeaseGrant, proto.ReplReadLeaseRevoke,
		proto.ReplReadLeaseRelease, proto.ReplReadLeasesEnded:
		r.onReadLeaseMessage(from, m, out)
	default:
		r.answer(from, m, out)
	}
}

// tick does what time alone brings about.
func (r *Replica) tick(out *Effects) {
	r.awaitStoppedPrimaries()
	for i := len(r.promises) - 1; i >= 0; i-- {
		if r.leases.Expired(r.promises[i].node, r.now) && !bug(PromiseForEver) {
			r.promises = append(r.promises[:i], r.promises[i+1:]...)
		}
	}
	r.watchReach()
	r.tickStepDownNotice(out)
	switch r.role {
	case Primary:
		r.tickPrimary(out)
	case Secondary:
		r.tickSecondary()
	case Learner:
		r.tickLearner(out)
	}
	r.ask.due = true
}

// push enters the next mutation into the window.
func (r *Replica) push(m *Mutation) *Mutation {
	if m.Decree != r.prepared+1 {
		invariant.Assertf(false, "%v: prepare of decree %d after decree %d", r.gpid, m.Decree, r.prepared)
	}
	if last, ok := r.window.last(); ok && m.Ballot < last.Ballot {
		invariant.Assertf(false, "%v: decree %d has ballot %d after %d", r.gpid, m.Decree, m.Ballot, last.Ballot)
	}
	r.prepared = m.Decree
	r.timestamp = max(r.timestamp, m.Timestamp)
	return r.window.push(m)
}

// cut drops every mutation from d on.
func (r *Replica) cut(d proto.Decree) {
	for r.prepared >= d {
		r.window.popBack()
		r.prepared--
	}
	r.logged, r.verified = min(r.logged, r.prepared), min(r.verified, r.prepared)
}

// in returns the mutation of a decree of the window.
func (r *Replica) in(d proto.Decree) *Mutation { return r.window.at(int(d - r.committed - 1)) }

func (r *Replica) logSynced(b proto.Ballot, d proto.Decree, out *Effects) {
	if r.failed || d <= r.logged {
		return
	}
	if b == 0 {
		if d > r.prepared || r.replaced {
			invariant.Assertf(false, "%v: log synced decree %d of an unknown ballot, prepared %d", r.gpid, d, r.prepared)
		}
	} else if d > r.prepared || r.in(d).Ballot != b && !bug(SyncOfReplaced) {
		return // replaced since; what replaced it was appended behind it and will be reported
	}
	r.logged = d
	r.stable = max(r.stable, b)
	switch r.role {
	case Primary:
		r.ownDelay.reached(d, r.now)
		if r.trust == unchecked {
			r.conclude(out)
		}
		r.commitReady(out)
	case Secondary, Learner:
		if r.follower.installing {
			return // what was logged is about to be forgotten, and the store to be replaced
		}
		r.applyReady(out)
		r.acknowledge(out)
	}
}

// logFailed gives up what the log may have lost. Its records may be on disk all the same, so the outcome is unknown.
func (r *Replica) logFailed(out *Effects) {
	if r.failed {
		return
	}
	r.failed = true
	if r.role == Secondary || r.role == Learner {
		r.send(r.config.Primary, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: r.gpid, Ballot: r.config.Ballot}, out)
	}
	r.resign(out)
	r.role = Inactive
	r.cut(r.logged + 1)
	out.StateChanged = true
	r.ask.due = true
}

func (r *Replica) flushed(d proto.Decree) {
	invariant.Assertf(d <= r.committed, "%v: flushed decree %d, committed only %d", r.gpid, d, r.committed)
	r.durable = max(r.durable, d)
}

func (r *Replica) send(to proto.NodeID, m *proto.ReplMessage, out *Effects) {
	out.Sends = append(out.Sends, Send{To: to, Message: *m})
}

// commitFront hands out the oldest mutation of the window.
func (r *Replica) commitFront(out *Effects) {
	m := r.window.at(0)
	r.checkCommit(m.Decree)
	if r.learners > 0 {
		r.history.keep(m, r.limits.History)
	}
	out.Commit = append(out.Commit, *m)
	r.committed++
	r.chain.committed = m.Checksum
	r.window.popFront()
}

// State is a snapshot of a replica for reports.
type State struct {
	GPID      proto.GPID
	Role      Role
	Config    Config // Secondaries is a copy
	LogFailed bool

	Durable, Committed, Logged, Verified, Prepared proto.Decree

	WindowMutations, WindowBytes int

	// Reconciled: a primary has committed all that it found. Asking: meta was asked for a change and has not answered.
	Reconciled, Asking bool
	// Holding: a primary waits for the leases of a former primary to end.
	Holding bool
	// Trusted: it is known to have all that it ever acknowledged. A primary serves nothing before.
	Trusted  bool
	Learners []proto.NodeID
	Standby  []proto.NodeID // those of the Learners that are not to be promoted
}

// State returns a snapshot.
func (r *Replica) State() State {
	s := State{
		GPID: r.gpid, Role: r.role, Config: r.config, LogFailed: r.failed,
		Durable: r.durable, Committed: r.committed, Logged: r.logged, Verified: r.verified, Prepared: r.prepared,
		WindowMutations: r.window.count, WindowBytes: r.window.bytes,
		Reconciled: r.role == Primary && r.committed >= r.found, Asking: r.ask.asked,
		Holding: r.role == Primary && !r.acting(), Trusted: r.trust == trusted,
	}
	s.Config.Secondaries = append([]proto.NodeID(nil), r.config.Secondaries...)
	for _, p := range r.peers {
		if p.learner && r.role == Primary {
			s.Learners = append(s.Learners, p.node)
			if p.standby {
				s.Standby = append(s.Standby, p.node)
			}
		}
	}
	return s
}

// Report is what meta is told of the replica, as far as the protocol knows it.
func (r *Replica) Report() proto.ReplicaReport {
	s := r.State()
	report := proto.ReplicaReport{
		GPID: r.gpid, Ballot: s.Config.Ballot, Role: int32(r.Role()), Prepared: s.Prepared, Committed: s.Committed, Durable: s.Durable,
		Learners: s.Learners, Standby: s.Standby,
	}
	if r.config.Primary == r.self {
		report.Resumed = string(r.lineage.Resumed.Encode())
	}
	return report
}

// GPID is the partition.
func (r *Replica) GPID() proto.GPID { return r.gpid }

// Role is what the replica is. A primary counts as Inactive until it has compared its log with its
// members'. Whether a read may be answered is what MayRead says.
func (r *Replica) Role() Role {
	if r.comparing() {
		return Inactive
	}
	if bug(HandOverServes) && r.role != Primary && r.ghostReads(r.now) {
		return Primary
	}
	return r.role
}

// Ballot is the highest ballot known.
func (r *Replica) Ballot() proto.Ballot { return r.config.Ballot }

// CountedOn tells whether anybody may count on what this replica has acknowledged, now that the
// register has come to a ballot: the primary of that ballot may ask for its promotion because of an
// acknowledgement that is still on its way. That the replica is Inactive says nothing, for it is so
// whenever its log has failed, and after each restart, which also forgets what was acknowledged.
func (r *Replica) CountedOn(register proto.Ballot) bool { return r.vowed > 0 && register <= r.vowed }

// Primary is the node known to be primary under Ballot, zero for none.
func (r *Replica) Primary() proto.NodeID { return r.config.Primary }

// Committed is the last decree handed out for applying.
func (r *Replica) Committed() proto.Decree { return r.committed }

// Prepared is the last decree handed out for the log.
func (r *Replica) Prepared() proto.Decree { return r.prepared }

// Verified is the last decree that is known to be the primary's.
func (r *Replica) Verified() proto.Decree { return r.verified }

// Uncommitted returns the batch of a decree in (Committed, Prepared], valid until the next Step.
func (r *Replica) Uncommitted(d proto.Decree) []byte { return r.in(d).Batch }

// Durable is the last decree that the store holds without the log.
func (r *Replica) Durable() proto.Decree { return r.durable }

// Timestamp is the highest mutation timestamp seen; the next proposal needs a higher one.
func (r *Replica) Timestamp() int64 { return r.timestamp }

// Absent is the answer of a node to a message for a partition that it does not hold, or holds damaged; ok is false when none is
// due. An invitation to learn is no such message: the driver creates an empty replica for it and hands it on.
func Absent(m *proto.ReplMessage) (answer proto.ReplMessage, ok bool) {
	switch m.Type {
	case proto.ReplPrepare, proto.ReplLearnData, proto.ReplCommitPoint, proto.ReplPing, proto.ReplLearnCheckpoint:
		return proto.ReplMessage{Type: proto.ReplAbsent, GPID: m.GPID, Ballot: m.Ballot}, true
	case proto.ReplReadLeaseRevoke:
		return proto.ReplMessage{Type: proto.ReplReadLeaseRelease, GPID: m.GPID, Term: m.Term}, true
	}
	return answer, false
}
