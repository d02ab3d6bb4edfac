// Package diskspeed measures how long writes to a replica server's log take, and decides whether
// its disk is slow compared with those of the other servers. It is pure: the servers and the
// simulator run the same rules. Package probation acts on the result.
//
// Package stall covers disks that take seconds. Their servers must withdraw by themselves, because
// they can no longer take part in a reconfiguration.
package diskspeed

import (
	"slices"
	"time"

	"pegasus/netcore/proto"
)

const (
	// Period is how often Meter.Tick is to be called. Each period yields at most one sample: the
	// mean latency of its writes, or that of a probe.
	Period = time.Second
	// Slow is the least latency of a slow disk.
	Slow = 25 * time.Millisecond

	// The usual latency is reached by usualSamples of the last samples, and the peak by peakSamples.
	// So a single slow write shows in neither.
	samples, usualSamples, peakSamples = 8, 4, 2
	// maxGap is the time without a sample after which the earlier ones are outdated.
	maxGap = 4 * time.Second
	// askedFor is how long a request for probes is valid. It outlasts an election.
	askedFor = 10 * time.Second
	// The duration of a write above smallWrite bytes depends on its size, so it is no sample.
	smallWrite = 256 << 10
)

// Meter holds the measurements of one server. Times are monotonic nanoseconds above 0. The zero
// value is ready for use. It is not safe for concurrent use.
type Meter struct {
	current period
	recent  []sample // the oldest first

	ticked      int64
	traffic     uint64 // the argument of the last Tick
	bytesPerSec int64  // in the last period
	idle        bool   // the last period had no small write
	probeUntil  int64
	probation   int32
}

type period struct {
	smallWrites int64
	took        time.Duration // by the small writes
	bytes       uint64
	anySlow     bool
}

type sample struct {
	at          int64
	latency     time.Duration
	bytesPerSec int64
}

// Wrote records a write of the log, including its sync.
func (m *Meter) Wrote(took time.Duration, bytes int) {
	p := &m.current
	p.bytes += uint64(bytes)
	p.anySlow = p.anySlow || took >= Slow
	if bytes <= smallWrite {
		p.smallWrites++
		p.took += took
	}
}

// Tick ends a period. traffic counts the bytes that the process has read from and written to disks;
// it stays 0 if that is unknown. Tick reports whether the disk is to be probed with a small write.
//
// An idle disk is probed while one of the cluster's disks may be slow. It is also probed once after
// the start and when writes cease, because a log that waits for its next segment looks idle.
func (m *Meter) Tick(now int64, traffic uint64) (probe bool) {
	p, wasIdle := m.current, m.idle
	m.idle = p.smallWrites == 0
	if m.ticked != 0 && now > m.ticked {
		bytes := max(p.bytes, traffic-min(m.traffic, traffic))
		m.bytesPerSec = int64(float64(bytes) / time.Duration(now-m.ticked).Seconds())
	}
	m.current, m.ticked, m.traffic = period{}, now, traffic
	if p.anySlow {
		m.probeUntil = now + int64(askedFor)
	}
	if p.smallWrites > 0 {
		m.add(now, p.took/time.Duration(p.smallWrites))
	}
	return m.idle && (!wasIdle || now < m.probeUntil)
}

// Probed records the duration of a probe.
func (m *Meter) Probed(now int64, took time.Duration) {
	m.add(now, took)
	if took >= Slow {
		m.probeUntil = now + int64(askedFor)
	}
}

func (m *Meter) add(now int64, latency time.Duration) {
	if m.outdated(now) {
		m.recent = m.recent[:0]
	}
	if len(m.recent) == samples {
		m.recent = slices.Delete(m.recent, 0, 1)
	}
	m.recent = append(m.recent, sample{now, latency, m.bytesPerSec})
}

func (m *Meter) outdated(now int64) bool {
	return len(m.recent) == 0 || now-m.recent[len(m.recent)-1].at > int64(maxGap)
}

// TakeVerdict records the meta leader's answer to a report. nil is the zero verdict.
func (m *Meter) TakeVerdict(now int64, v *proto.DiskVerdict) {
	m.probation = 0
	if v == nil {
		return
	}
	m.probation = v.Probation
	if v.Probe {
		m.probeUntil = now + int64(askedFor)
	}
}

// Report returns the report for the meta leader.
func (m *Meter) Report(now int64) *proto.DiskSpeed {
	r := &proto.DiskSpeed{Probation: m.probation}
	if m.outdated(now) {
		return r
	}
	var micros [samples]int64
	for i, s := range m.recent {
		micros[i] = max(s.latency.Microseconds(), 1)
		r.BytesPerSec += s.bytesPerSec / int64(len(m.recent))
	}
	slices.Sort(micros[:])
	r.UsualMicros, r.PeakMicros = micros[samples-usualSamples], micros[samples-peakSamples]
	return r
}
