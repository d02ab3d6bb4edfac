package diskspeed

import (
	"math"
	"slices"
	"time"

	"pegasus/netcore/proto"
)

const (
	// A slow disk takes slowRatio times as long as the median one. It has recovered when its peak is
	// below stillSlow, or below stillSlowRatio times that of the median one.
	slowRatio, stillSlowRatio = 5, 3
	stillSlow                 = Slow * 3 / 4
	// Load explains a server's latency if it has at least busyBytesPerSec of disk traffic, and
	// busyRatio times that of the median server.
	busyBytesPerSec, busyRatio = 8 << 20, 1.5
)

// Suspect reports whether a disk may be slow, so that a comparison is needed.
func Suspect(r proto.DiskSpeed) bool { return r.PeakMicros >= stillSlow.Microseconds() }

// Median describes the median server. It is made of the peaks, so when all disks slow down
// together, it rises before any of them counts as slow, and falls later.
type Median struct {
	// The peak latency in microseconds, if the disks without measurements count as the slowest, and
	// if they count as the fastest.
	atMost, atLeast int64
	bytesPerSec     int64
}

// MedianOf returns the median of a cluster. Servers beyond the reports have no measurements.
func MedianOf(reports []proto.DiskSpeed, servers int) Median {
	var peaks, traffic []int64
	for _, r := range reports {
		if r.PeakMicros > 0 {
			peaks, traffic = append(peaks, r.PeakMicros), append(traffic, r.BytesPerSec)
		}
	}
	slices.Sort(peaks)
	slices.Sort(traffic)
	servers = max(servers, len(peaks))
	m := Median{atMost: math.MaxInt64}
	if middle := servers / 2; middle < len(peaks) {
		m.atMost, m.bytesPerSec = peaks[middle], traffic[len(traffic)/2]
	}
	if middle := (servers-1)/2 - (servers - len(peaks)); middle >= 0 && middle < len(peaks) {
		m.atLeast = peaks[middle]
	}
	return m
}

// Latency returns the peak latency of the median server. It is meaningful if a disk is Slow.
func (m Median) Latency() time.Duration { return time.Duration(m.atMost) * time.Microsecond }

// Slow reports whether a disk is much slower than most others, without more load to explain it.
func (m Median) Slow(r proto.DiskSpeed) bool {
	busier := r.BytesPerSec >= busyBytesPerSec && float64(r.BytesPerSec) > busyRatio*float64(m.bytesPerSec)
	return r.UsualMicros >= Slow.Microseconds() && r.UsualMicros/slowRatio >= m.atMost && !busier
}

// Recovered reports whether measurements prove a formerly slow disk to be fast, or no worse than
// most others. The margin to Slow keeps a disk at the threshold from flapping.
func (m Median) Recovered(r proto.DiskSpeed) bool {
	return r.UsualMicros > 0 && (!Suspect(r) || r.PeakMicros/stillSlowRatio < m.atLeast)
}
