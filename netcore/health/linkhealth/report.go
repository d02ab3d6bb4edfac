package linkhealth

import (
	"math"
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// delays describes the recent round trips of a link. Each value was reached in several intervals,
// so a single pause does not show.
type delays struct {
	steady int64 // by the fastest answer of an interval
	peak   int64 // by the slowest
}

// delays returns the values that the given number of recent intervals reached.
func (l *link) delays(interval int64, count int) delays {
	var shortest, longest [intervals]int64
	for i, s := range l.window {
		if s.interval > interval-intervals {
			shortest[i], longest[i] = s.shortest, s.longest
		}
	}
	slices.Sort(shortest[:])
	slices.Sort(longest[:])
	return delays{shortest[intervals-count], longest[intervals-count]}
}

// usualDelays returns the lower median over the links that answer, so that a server with two links
// compares the slower with the faster. It takes the worse intervals of each: when all links slow
// down, the reference rises before any of them counts as slow.
func (m *Monitor) usualDelays(interval int64) (usual delays) {
	steady, peak := m.scratch[0][:0], m.scratch[1][:0]
	for _, l := range m.links {
		if l.answering() {
			d := l.delays(interval, stillSlowIntervals)
			steady, peak = append(steady, d.steady), append(peak, d.peak)
		}
	}
	m.scratch = [2][]int64{steady, peak}
	if len(steady) == 0 || plantedbug.Is(SlowWithoutComparison) {
		return usual
	}
	slices.Sort(steady)
	slices.Sort(peak)
	return delays{steady[(len(steady)-1)/2], peak[(len(peak)-1)/2]}
}

// Report judges the links. alive tells which peers the meta leader takes for alive: the silence of
// the other peers needs no report.
func (m *Monitor) Report(now int64, alive func(proto.NodeID) bool) *proto.LinkReport {
	faults, watched := m.AppendFaults(nil, now, alive)
	return &proto.LinkReport{Watched: int32(watched), Faults: faults, Responsive: m.responsive(now)}
}

// AppendFaults appends the faults of Report, and counts the peers that were judged.
func (m *Monitor) AppendFaults(faults []proto.LinkFault, now int64, alive func(proto.NodeID) bool) (_ []proto.LinkFault, watched int) {
	m.resume(now)
	interval := now / m.timing.interval()
	usual, lossIsRare := m.usualDelays(interval), m.lossIsRare()
	for _, l := range m.links {
		kind, took := m.judge(l, now, usual)
		if kind == 0 && lossIsRare && l.loss.lossy() {
			kind, took = proto.LinkLossy, l.delays(interval, 1).peak
		}
		if l.optional || kind != proto.LinkUnstable && !alive(l.peer) {
			continue
		}
		watched++
		if kind != 0 && len(faults) < proto.MaxReportedLinks {
			millis := int32(min(took/int64(time.Millisecond), math.MaxInt32))
			faults = append(faults, proto.LinkFault{Peer: l.peer, Kind: kind, Millis: millis})
		}
	}
	return faults, watched
}

// responsive returns the first peers after this server, in the circular order of IDs, that have
// just answered. So each server is named by a few peers, however large the cluster is.
func (m *Monitor) responsive(now int64) (peers []proto.NodeID) {
	first, _ := slices.BinarySearchFunc(m.links, m.self, func(l *link, id proto.NodeID) int { return slices.Compare(l.peer[:], id[:]) })
	for i := 0; i < len(m.links) && len(peers) < sampled; i++ {
		if l := m.links[(first+i)%len(m.links)]; l.answeredAt != 0 && now-l.answeredAt <= 2*int64(m.timing.Beacon) {
			peers = append(peers, l.peer)
		}
	}
	return peers
}

// UsualRoundTrip returns the recent round trip of the server's median link.
func (m *Monitor) UsualRoundTrip(now int64) time.Duration {
	return time.Duration(m.usualDelays(now / m.timing.interval()).steady)
}

// judge returns the link's fault, or 0, and the duration that shows it.
func (m *Monitor) judge(l *link, now int64, usual delays) (proto.LinkFaultKind, int64) {
	unstable := l.unstable(now) && !plantedbug.Is(ForgetOutages)
	switch {
	case unstable && l.inOutage():
		return proto.LinkUnstable, l.waited(now)
	case unstable:
		return proto.LinkUnstable, l.outageTook
	case l.inOutage() && l.waited(now) >= int64(m.timing.Grace):
		return proto.LinkSilent, l.waited(now)
	}
	count := slowIntervals
	if l.slow {
		count = stillSlowIntervals
	}
	d, floor := l.delays(now/m.timing.interval(), count), int64(SlowRoundTrip)
	if plantedbug.Is(SlowWithoutFloor) {
		floor = 1
	}
	l.slow = d.steady >= max(floor, slowRatio*usual.steady) ||
		d.peak >= max(int64(SlowPeak), slowRatio*usual.peak) && !plantedbug.Is(IgnorePeaks)
	if l.slow {
		return proto.LinkSlow, d.peak
	}
	return 0, 0
}
