package walk

import (
	"cmp"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// How a node handles configurations from the register and messages from other members.

// begin starts opening the replica on disk, or creating an empty one.
func (n *node) begin() {
	life := driver.New()
	n.partition = partition{fate: &life, claims: driver.Claims{Self: nodeID(n.id)}, invited: n.invited}
	n.claims.Restore(n.ballot)
}

// recall opens the replica that a start finds. Log records of a replica that was set aside are
// dropped.
func (n *node) recall() {
	switch {
	case n.there && n.full:
		n.begin()
		n.fate.Turn(driver.Recover)
		n.fate.Suspend()
	case n.there:
		n.begin()
		n.open(n.log, n.restarted)
	case n.lost != nil:
		n.lose()
	case n.wal != nil || len(n.log) > 0: // the real log may remember a partition without holding records of it
		n.forget()
	}
}

// lose notes that a replica is not where it should be. It counts as failed, and the log keeps what
// it has of it.
func (n *node) lose() {
	n.begin()
	n.fate.End("there is no data")
	n.Failed()
}

// mount brings a missing disk back. Its replica is dropped if there is a newer one by now.
func (n *node) mount() {
	old := n.lost
	switch {
	case old == nil || n.there:
	case n.fate != nil && n.fate.Busy():
		return
	case n.fate == nil:
		n.files = *old
	default:
		wanted, kept := *n.claims.Wanted(), n.kept
		n.files = *old
		n.begin()
		n.claims.Succeed(wanted)
		if n.kept == nil {
			n.kept = kept // what was saved meanwhile
		}
		n.fate.Turn(driver.Recover)
		if n.kept != nil {
			n.fate.Turn(driver.Regain)
		}
		n.Do(n.fate.Step())
	}
	n.lost, n.mounts = nil, false
}

// told handles a configuration from the register, or a refusal.
func (n *node) told(to *consensus.Config) {
	named := to.Has(nodeID(n.id))
	switch {
	case n.down || n.paused:
		return
	case to.Ballot == 0:
		n.step(&consensus.Event{Kind: consensus.EventAskRefused})
		return
	case n.fate != nil:
	case !named:
		return
	case n.there:
		n.begin()
		n.Do(n.fate.Step())
	default: // an empty replica would silently lose its data
		n.lose()
	}
	n.hearVersion()
	switch n.claims.Told(n.fate, n.replica, *to) {
	case driver.Later:
		n.again = *to
	case driver.GiveUp:
		n.give(driver.SetAside)
	case driver.Act:
		n.adopt()
	}
}

// adopt acts on what is assigned.
func (n *node) adopt() {
	if n.fate != nil && n.serves() {
		n.claims.Adopt(n.fate, n)
	}
}

// Step has the replica take an event.
func (n *node) Step(ev *consensus.Event) { n.step(ev) }

// WriteRecord starts writing a ballot, and holds the store meanwhile.
func (n *node) WriteRecord(b proto.Ballot) {
	n.fate.Enter()
	n.record, n.recordLineage = b, n.claims.Lineage(n.replica, n.lineage)
}

// storeRecord ends the writing of a ballot and its lineage, if one is under way.
func (n *node) storeRecord() {
	if n.record > 0 {
		followed := n.followed()
		n.ballot, n.lineage, n.record = max(n.ballot, n.record), n.recordLineage, 0
		n.lineage.Followed = max(n.lineage.Followed, followed)
	}
}

// followed is the last ballot that the disk knows the replica to have taken part in.
func (f *files) followed() proto.Ballot { return cmp.Or(f.lineage.Followed, f.ballot) }

// keepBallot raises the record's ballot to that of the log.
func (n *node) keepBallot() {
	if b := n.durable(); b > n.ballot {
		n.ballot, n.lineage.Followed = b, 0
	}
}

// save completes the pending writes of ballots and of undecided mutations.
func (n *node) save() {
	if n.undecided != nil {
		n.finishUndecided()
	}
	for n.adopt(); n.record > 0; n.adopt() {
		b := n.record
		n.storeRecord()
		n.claims.Written(b)
		n.fate.Leave()
		if !n.fate.Open() {
			n.fate.StartReady(n)
			return
		}
	}
	if n.fate != nil {
		n.fate.StartReady(n)
	}
}

// receive takes a message of another member.
func (n *node) receive(e *envelope) {
	if n.down || n.paused {
		return
	}
	if e.raw != nil {
		e.m = *e.raw
	}
	n.heard = max(n.heard, e.m.Ballot)
	if e.m.Type == proto.ReplAbsent {
		n.c.nodes[e.from].trouble = n.c.now // it may be old news
	}
	switch {
	case e.m.Type == proto.ReplLearnInvite && (n.fate == nil || !n.fate.Open()):
		n.makeRoom(e)
	case n.fate == nil || n.failed():
		if answer, ok := consensus.Absent(&e.m); ok && !plantedbug.Is(consensus.NeverAbsent) {
			n.send(&consensus.Send{To: nodeID(e.from), Message: answer})
		}
	case !n.fate.Open(): // the sender repeats it
	case (e.m.Type == proto.ReplPrepare || e.m.Type == proto.ReplLearnData) && !n.room(e.m.Batch): // so here
	default:
		n.step(&consensus.Event{Kind: consensus.EventMessage, Node: nodeID(e.from), Message: &e.m})
	}
}

// makeRoom creates a replica for a primary that invites this node to learn. It keeps the invitation
// until the replica is open.
func (n *node) makeRoom(e *envelope) {
	if n.failed() && !n.claims.MayRecreate(n.replica, nodeID(e.from), e.m.Ballot) {
		n.send(&consensus.Send{To: nodeID(e.from), Message: proto.ReplMessage{Type: proto.ReplAbsent, GPID: gpid, Ballot: e.m.Ballot}})
		return
	}
	kept := *e
	n.invited = &kept
	switch {
	case n.fate == nil:
		n.begin()
		if !n.there {
			n.fate.Turn(driver.Make)
		}
		n.Do(n.fate.Step())
	case n.failed():
		n.give(driver.SetAside)
	}
}

// transfer hands the lead to another member when the node is named as the primary of a partition
// that it cannot serve. A replica that is opened later may be serving when that is granted; its
// successor has confirmed it then, and waits for its leases.
func (n *node) transfer() {
	for _, m := range n.c.reg.Secondaries {
		if ask, ok := driver.Transfer(nodeID(n.id), n.c.reg, m); ok && n.c.nodes[index(m)].serves() {
			n.c.post(&envelope{from: n.id, to: meta, kind: Ask, ask: &ask})
			return
		}
	}
}
