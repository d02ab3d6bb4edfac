// Package linkhealth judges a server's links by the round trips of its beacons. It decides when a
// beacon is padded to a full-size probe, when a silent peer is redialled, and which links are
// reported to the meta leader. It is pure: replica servers and the simulator run the same rules.
//
// A link is slow only in comparison with the server's other links, so load or a network that slows
// all of them alike is no fault. A server cannot tell whether a peer or only the path to it is bad;
// the meta leader decides that from the reports of all servers.
package linkhealth

import (
	"slices"
	"time"

	"pegasus/netcore/health/silence"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// SlowRoundTrip is the least round trip of a link that is slow all the time. It is well above
	// the distance between zones.
	SlowRoundTrip = 40 * time.Millisecond
	// SlowPeak is the least delay of a link that is slow in bursts, as with packet loss or pauses.
	SlowPeak = 80 * time.Millisecond
	// A connection that is redialled twice within BlockedAgain carries only small messages for
	// SmallMessagesFirst.
	BlockedAgain, SmallMessagesFirst = 10 * time.Second, 250 * time.Millisecond

	// A slow link takes slowRatio times as long as the server's median link.
	slowRatio = 5
	// A link becomes slow with slowIntervals bad intervals among the last intervals, and stays so
	// with stillSlowIntervals.
	intervals, slowIntervals, stillSlowIntervals = 8, 4, 2

	// A link is unstable if an outage begins within relapse of the end of the previous outage, and
	// until settle after its end.
	relapse, settle = time.Minute, 3 * time.Second
	// maxRedialDoublings bounds the back-off between the redials of one outage.
	maxRedialDoublings = 2

	// calmProbes and alertProbes are the probes per interval, over all links. The monitor is alert
	// while a link has had an outage lately.
	calmProbes, alertProbes = 1, 64
	// probePause is how long a server sends no probes after most of its links were unstable. A lost
	// probe blocks its connection, which must not keep happening if all paths lose large packets.
	probePause = 10 * time.Minute
	// sampled is the number of responsive peers in a report.
	sampled = 8
)

// Timing has the durations of the leases, whose beacons the monitor observes.
type Timing struct {
	Tick   time.Duration // between two calls of Monitor.Tick
	Beacon time.Duration
	Lease  time.Duration
	Grace  time.Duration
}

// interval is the period over which round trips are summarized.
func (t Timing) interval() int64 { return int64(max(time.Second, 3*t.Beacon)) }

// outage has the silence after which a peer is redialled: by default early enough that no lease
// lapses, but never so early that a busy machine causes it.
func (t Timing) outage() silence.Rule {
	return silence.Rule{Limit: max(time.Second, t.Lease*2/3), Doublings: maxRedialDoublings}
}

// Beacons travel only between the shards 0, but a bad path among several equal ones breaks single
// connections. Each connection that has sent data is therefore checked by Delivery, once in
// DeliveryPeriod. Two retransmission timeouts take about a second.
const DeliveryPeriod = 500 * time.Millisecond

// Delivery is the rule for those checks.
var Delivery = silence.Rule{Retransmissions: 2}

// Monitor holds the state of one server's links. Times are monotonic nanoseconds above 0. It is not
// safe for concurrent use.
type Monitor struct {
	self   proto.NodeID
	timing Timing
	byPeer map[proto.NodeID]*link
	links  []*link // in the order of the peers' IDs
	// scratch is memory for the medians.
	scratch [2][]int64

	called     int64 // when the process last ran
	alertUntil int64
	quietUntil int64 // no probes until then
	probePlan  int64 // the interval for which probes were chosen
	nextProbe  int   // index in links
}

type link struct {
	peer        proto.NodeID
	incarnation uint64 // of the peer's process; 0 before its first answer

	// silence begins with the oldest unanswered beacon. Its failures are the redials of an outage.
	silence silence.Detector

	lastSent   int64
	answeredAt int64
	probeDue   bool
	optional   bool // the latest beacon needed no answer, so the link is not judged

	outageEnded int64 // 0: there was none
	outageTook  int64
	relapsed    bool // the latest outage followed soon after another

	window [intervals]summary
	slow   bool

	loss loss
}

// summary describes the answers of one interval.
type summary struct {
	interval          int64
	shortest, longest int64
}

// NewMonitor returns a monitor without peers.
func NewMonitor(self proto.NodeID, t Timing) *Monitor {
	return &Monitor{self: self, timing: t, probePlan: -1}
}

// Watch sets the peers. The history of remaining peers is kept.
func (m *Monitor) Watch(peers []proto.NodeID) {
	old := m.byPeer
	m.byPeer, m.links = make(map[proto.NodeID]*link, len(peers)), m.links[:0]
	for _, p := range peers {
		l := old[p]
		if l == nil {
			l = &link{peer: p}
		}
		m.byPeer[p], m.links = l, append(m.links, l)
	}
	slices.SortFunc(m.links, func(a, b *link) int { return slices.Compare(a.peer[:], b.peer[:]) })
}

// Sent records a beacon, whether or not the link could take it. It reports whether the beacon is to
// be a probe. A peer that owes an answer gets none, so that small messages pass after a redial.
func (m *Monitor) Sent(peer proto.NodeID, now int64) (probe bool) {
	m.resume(now)
	l := m.byPeer[peer]
	if l == nil {
		return false
	}
	l.lastSent, l.optional = now, false
	if l.silence.Waiting() {
		return false
	}
	l.silence.Expect(now)
	probe, l.probeDue = l.probeDue, false
	return probe
}

// SentOptional is Sent for a beacon that the peer need not answer. In a large cluster it answers
// only the servers that share partitions with it, so its silence proves nothing.
func (m *Monitor) SentOptional(peer proto.NodeID) {
	if l := m.byPeer[peer]; l != nil {
		*l = link{peer: peer, incarnation: l.incarnation, answeredAt: l.answeredAt, optional: true}
	}
}

// Answered records the acknowledgement, by a process of the peer, of the beacon sent at sentAt.
func (m *Monitor) Answered(peer proto.NodeID, incarnation uint64, sentAt, now int64) {
	m.resume(now)
	l := m.byPeer[peer]
	if l == nil {
		return
	}
	if l.incarnation != incarnation { // a restart is no fault of the link
		*l = link{peer: peer, incarnation: incarnation, answeredAt: now, optional: l.optional}
		return
	}
	l.answeredAt = now
	if !l.silence.Waiting() {
		return
	}
	waited := l.waited(now) // includes the beacons that were lost
	if l.inOutage() {
		l.outageEnded, l.outageTook = now, waited
		m.alertUntil = now + intervals*m.timing.interval()
	}
	l.record(now/m.timing.interval(), min(now-sentAt, waited), waited)
	l.silence.Reset()
	if l.lastSent > sentAt {
		l.silence.Expect(now)
	}
}

func (l *link) inOutage() bool         { return l.silence.Failures > 0 }
func (l *link) waited(now int64) int64 { return int64(l.silence.Length(now)) }

// unstable reports whether a repeated outage is under way or has just ended. After a long outage
// the peer is simply down.
func (l *link) unstable(now int64) bool {
	if l.inOutage() {
		return l.relapsed && l.waited(now) < int64(relapse)
	}
	return l.relapsed && now-l.outageEnded < int64(settle)
}

// answering reports whether the link counts in a comparison.
func (l *link) answering() bool { return l.incarnation != 0 && !l.inOutage() && !l.optional }

func (l *link) record(interval, roundTrip, waited int64) {
	s := &l.window[interval%intervals]
	if s.interval != interval {
		*s = summary{interval, roundTrip, waited}
	}
	s.shortest, s.longest = min(s.shortest, roundTrip), max(s.longest, waited)
}

// Died records that the peer's process has ended, which is no fault of the link.
func (m *Monitor) Died(peer proto.NodeID) {
	if l := m.byPeer[peer]; l != nil {
		*l = link{peer: peer}
	}
}

// Pause is called instead of Tick while the server sends no beacons or has a slow disk. Silence
// proves nothing then.
func (m *Monitor) Pause(now int64) {
	m.called = now
	for _, l := range m.links {
		l.silence.Reset()
	}
}

// resume discounts the time in which this process did not run.
func (m *Monitor) resume(now int64) {
	gap := now - m.called
	m.called = now
	if gap <= int64(m.timing.Tick+SlowPeak/2) || plantedbug.Is(BlamePeersForPause) {
		return
	}
	for _, l := range m.links {
		l.silence.Discount(time.Duration(gap))
	}
}

// Tick appends to silent the peers whose connections are to be dropped and dialled again.
func (m *Monitor) Tick(now int64, silent []proto.NodeID) []proto.NodeID {
	m.resume(now)
	for _, l := range m.links {
		if !l.silence.Dead(now, m.timing.outage(), 0) {
			continue
		}
		if l.silence.Failures == 1 {
			l.relapsed = l.outageEnded != 0 && now-l.waited(now)-l.outageEnded < int64(relapse)
		}
		if !plantedbug.Is(KeepSilentConnections) {
			silent = append(silent, l.peer)
		}
	}
	m.planProbes(now)
	return silent
}

// planProbes chooses the links of this interval's probes, in turn.
func (m *Monitor) planProbes(now int64) {
	interval := now / m.timing.interval()
	if interval == m.probePlan || plantedbug.Is(NeverProbe) {
		return
	}
	m.probePlan = interval
	unstable := 0
	for _, l := range m.links {
		if l.unstable(now) {
			unstable++
		}
	}
	if 2*unstable > len(m.links) {
		m.quietUntil = now + int64(probePause)
	}
	if now < m.quietUntil {
		return
	}
	budget := calmProbes
	if now < m.alertUntil {
		budget = alertProbes
	}
	for range min(budget, len(m.links)) {
		m.nextProbe = (m.nextProbe + 1) % len(m.links)
		m.links[m.nextProbe].probeDue = true
	}
}
