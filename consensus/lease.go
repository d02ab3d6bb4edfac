package consensus

import (
	"math"
	"slices"
	"time"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// Leases keeps the leases of one node with every other, both sides: those it holds, as a primary,
// and those it grants, as a secondary. They belong to pairs of nodes and not to partitions, so
// their cost does not grow with the data.
//
// A beacon asks for a lease and says how long it is to be; its acknowledgement is one. The holder
// counts from when it sent the beacon, the granter from when it received it, which is later, and it
// adds what clocks may differ, see clockSpread. So every lease has ended before the granter calls
// it Expired, however long messages travel and processes sleep.
//
// A node that is silent gets more than that, Grace, for it may be slow and not dead. One whose
// process died does not, see Died. But that can be a mistake, because a firewall or a proxy refuses
// connections just like a machine without the process. So it makes nobody wait for less than what
// was granted.
//
// All of it needs a clock that goes on while the machine is suspended, or an old primary would wake
// up and answer reads as if nothing had happened. A virtual machine that is stopped from outside is
// beyond that; see package boottime.
//
// What a lease cannot say is whether the granter still takes the holder for the primary of a
// partition: it may have replaced it while the lease lapsed, and grant a new one since. Therefore a
// lapse opens a new Term, and a primary has every partition confirmed anew in each term.
//
// One loop owns a Leases. A process with several loops keeps one per loop and beacons between equal
// loops of two nodes; then a loop that hangs loses its own leases only.
type Leases struct {
	timing  Timing
	self    proto.NodeID
	own     uint64 // incarnation
	started int64
	pairs   map[proto.NodeID]*pair
	nodes   []proto.NodeID // in order of Watch
	list    []*pair        // theirs: what a walk over all of them takes, many times a second
	dead    int            // pairs with diedAt
	called  int64          // when Beacon was last called
	term    uint64         // the newest of all pairs: a number is never used twice, also when a node leaves and comes back
	edition uint64         // see LeaseView
	stands  stands         // see Standing
	unshown bool           // more has changed than the pair of a message; see Changed
}

type pair struct {
	since int64 // watched since

	// As holder. Invariant: until never falls, term never falls.
	term     uint64
	until    int64 // the lease ends
	acked    int64 // when the last acknowledgement came
	answered int64 // when the newest beacon that was acknowledged was sent
	beaconAt int64 // when the next beacon is due
	peer     uint64

	// As granter.
	heard int64
	ends  int64 // everything that was granted has ended by then, whatever the clocks do

	// diedAt is when the process was found to be gone, 0 if it was not; lostAt is from when on it
	// counts as lost for that.
	diedAt, lostAt int64

	mayDropAt int64
}

// LeaseSend is a lease message to another node.
type LeaseSend struct {
	To      proto.NodeID
	Message proto.LeaseMessage
}

// NewLeases returns a keeper without leases. incarnation is not 0 and differs at every start of the process.
func NewLeases(self proto.NodeID, incarnation uint64, t Timing, now int64) *Leases {
	invariant.Assertf(incarnation != 0 && t.Validate() == nil, "leases of %v: incarnation %d, %v", self, incarnation, t.Validate())
	return &Leases{timing: t, self: self, own: incarnation, started: now, called: now}
}

// Watch makes nodes the ones to exchange beacons with: every node that shares a partition with this one, better too many than
// too few. What is known of nodes that stay is kept; a node that is new has a whole grace to show up.
func (l *Leases) Watch(nodes []proto.NodeID, now int64) {
	old := l.pairs
	l.pairs = make(map[proto.NodeID]*pair, len(nodes))
	l.nodes, l.list = slices.Grow(l.nodes[:0], len(nodes)), slices.Grow(l.list[:0], len(nodes))
	for _, n := range nodes {
		if n == l.self || l.pairs[n] != nil {
			continue
		}
		p := old[n]
		if p == nil {
			l.term++
			p = &pair{since: now, term: l.term}
			l.edition++
		}
		l.pairs[n] = p
		l.nodes, l.list = append(l.nodes, n), append(l.list, p)
	}
	if len(l.pairs) != len(old) {
		l.edition++
	}
	l.dead = 0
	for _, p := range l.list {
		if p.diedAt != 0 {
			l.dead++
		}
	}
	l.changed()
}

// changed says that more has changed than the pair of a message.
func (l *Leases) changed() { l.stands, l.unshown = stands{}, true }

// fewNodes are found sooner by looking at each than by a hash.
const fewNodes = 8

func (l *Leases) pair(n proto.NodeID) *pair {
	if len(l.nodes) > fewNodes {
		return l.pairs[n]
	}
	for i := range l.nodes {
		if l.nodes[i] == n {
			return l.list[i]
		}
	}
	return nil
}

// Died notes that the process of a node seems to be gone: a connection to it that stood has ended,
// and the next was refused at once. Lost says so until the node acknowledges a beacon that was sent
// after this; Expired says so when everything that was granted to the node has ended, which may be
// before the grace is over.
//
// When this node is the one that is cut off, all others seem to die, one after the other, and it
// must not have the first removed before it notices. So every other node from which there is a
// lease is asked for a sign of life first: call Beacon right after this. Lost waits until each of
// them has answered, has died as well, or has let its lease end.
func (l *Leases) Died(node proto.NodeID, now int64) {
	p := l.pair(node)
	if p == nil {
		return
	}
	if p.diedAt == 0 {
		l.dead++
	}
	p.diedAt, p.lostAt = now, 0
	for _, q := range l.list {
		if q.diedAt == 0 {
			q.beaconAt = 0
		}
	}
	l.changed()
	l.weigh(now)
}

// weigh finds from when on the dead count as lost, as far as the others have told by now.
func (l *Leases) weigh(now int64) {
	if l.dead == 0 {
		return
	}
	for _, p := range l.list {
		if p.diedAt == 0 || p.lostAt != 0 && p.lostAt <= now {
			continue
		}
		l.changed()
		p.lostAt = p.diedAt
		for _, q := range l.list {
			if q.diedAt == 0 && q.answered < p.diedAt {
				p.lostAt = max(p.lostAt, q.until)
			}
		}
	}
}

// BeaconCalls is how many times per Timing.Beacon Beacon is to be called.
const BeaconCalls = 3

// Beacon appends the beacons that are due, or would be a moment after this call, which comes when a timer fires and not to the
// microsecond. Nothing that a LeaseView tells changes.
func (l *Leases) Beacon(now int64, out []LeaseSend) []LeaseSend {
	l.wake(now)
	for i, n := range l.nodes {
		if p := l.list[i]; now >= p.beaconAt-int64(l.timing.Beacon)/64 {
			out = append(out, LeaseSend{To: n, Message: l.beacon(p, now)})
		}
	}
	return out
}

// wake leaves the time out of account in which this process stood still. Whoever was silent then
// may have been heard by nobody, and the first to answer now must not make the others look lost.
// Who had been silent before may be back when that was long, and gets the time of two beacons to
// say so.
func (l *Leases) wake(now int64) {
	if still := now - l.called; still > int64(l.timing.Beacon) && !bug(BlameOthers) {
		least := int64(math.MinInt64)
		if grace := int64(l.timing.Grace); still >= grace/2 {
			least = now - grace + 2*int64(l.timing.Beacon)
		}
		for _, p := range l.list {
			p.heard, p.acked, p.since = max(min(p.heard+still, now), least), max(min(p.acked+still, now), least), min(p.since+still, now)
		}
		l.edition++
		l.changed()
	}
	l.called = now
}

// BeaconSoon has the next call of Beacon ask a node, because there is a way to it again.
func (l *Leases) BeaconSoon(to proto.NodeID) {
	if p := l.pair(to); p != nil {
		p.beaconAt = 0
	}
}

// BeaconAlong returns a beacon to a node that is being answered anyway, if one is due before long. So the beacons of two nodes
// fall into step, whenever each began, and wake each other less often. It asks early, which harms nobody.
func (l *Leases) BeaconAlong(to proto.NodeID, now int64) (m proto.LeaseMessage, due bool) {
	p := l.pair(to)
	if p == nil || now < p.beaconAt-int64(l.timing.Beacon)/2 {
		return m, false
	}
	return l.beacon(p, now), true
}

func (l *Leases) beacon(p *pair, now int64) proto.LeaseMessage {
	p.beaconAt = now + int64(l.timing.Beacon)
	return proto.LeaseMessage{Incarnation: l.own, SentAt: now, Lease: uint32((l.timing.held() + time.Millisecond - 1) / time.Millisecond)}
}

// OnMessage takes a lease message from another node. With ok, answer is to be sent back to it.
func (l *Leases) OnMessage(from proto.NodeID, m *proto.LeaseMessage, now int64) (answer proto.LeaseMessage, ok bool) {
	p := l.pair(from)
	if p == nil {
		// Nobody here will accuse a node that is not watched, so nothing may be granted to it either.
		return answer, false
	}
	was := p.standing(now, l.started, int64(l.timing.Grace))
	defer l.restand(p, was, now)
	if !m.Ack {
		p.heard = now
		granted := int64(l.timing.Grace)
		if m.Lease != 0 {
			granted = int64(clockSpread(time.Duration(m.Lease) * time.Millisecond))
		}
		if bug(TrustClocks) {
			granted = int64(m.Lease) * int64(time.Millisecond)
		}
		p.ends = max(p.ends, now+granted)
		return proto.LeaseMessage{Ack: true, Incarnation: l.own, For: m.Incarnation, SentAt: m.SentAt}, true
	}
	if (m.For != l.own || m.SentAt > now) && !bug(LeaseOfEarlierLife) {
		return answer, false // granted to an earlier process
	}
	l.edition++
	p.acked = now
	// A granter that started anew has forgotten whom it confirmed and whom it accused.
	if now >= p.until && !bug(NoTermBump) || m.Incarnation != p.peer && !bug(GranterForgets) {
		l.term++
		p.term = l.term
	}
	p.peer = m.Incarnation
	p.answered = max(p.answered, m.SentAt)
	p.until = max(p.until, m.SentAt+int64(l.timing.held()))
	if bug(LeaseFromReceipt) {
		p.until = now + int64(l.timing.Lease)
	}
	if p.diedAt != 0 && m.SentAt >= p.diedAt {
		p.diedAt, p.lostAt = 0, 0
		l.dead--
	}
	l.weigh(now)
	return answer, false
}

// Edition implements LeaseView.
func (l *Leases) Edition() uint64 { return l.edition }

// Until implements LeaseView.
func (l *Leases) Until(node proto.NodeID) int64 {
	if p := l.pair(node); p != nil {
		return p.until
	}
	return 0
}

// Term implements LeaseView.
func (l *Leases) Term(node proto.NodeID) uint64 {
	if p := l.pair(node); p != nil {
		return p.term
	}
	return 0
}

// Expired implements LeaseView. A process that started less than a grace ago does not know what it granted before. A node that
// is not watched is never accused.
func (l *Leases) Expired(node proto.NodeID, now int64) bool {
	p := l.pair(node)
	return p != nil && p.expired(now, l.started, int64(l.timing.Grace))
}

// Lost implements LeaseView.
func (l *Leases) Lost(node proto.NodeID, now int64) bool {
	p := l.pair(node)
	return p != nil && p.lost(now, l.started, int64(l.timing.Grace))
}

func (p *pair) expired(now, started, grace int64) bool {
	return (now-max(p.since, started) >= grace || bug(AccuseAtStart)) && (now >= p.ends || bug(DeadHoldNothing)) && (p.diedAt != 0 || now-p.heard >= grace)
}

func (p *pair) lost(now, started, grace int64) bool {
	return p.lostAt != 0 && now >= p.lostAt || now-max(p.acked, p.since, started) >= grace
}

// MayDrop implements LeaseView: once per Timing.SlowPer and node.
func (l *Leases) MayDrop(node proto.NodeID, now int64) bool {
	p := l.pair(node)
	if p == nil || now < p.mayDropAt {
		return false
	}
	p.mayDropAt = now + int64(l.timing.SlowPer)
	return true
}
