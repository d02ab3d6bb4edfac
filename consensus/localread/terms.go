package localread

import (
	"encoding/binary"

	"pegasus/netcore/plantedbug"
)

// horizonLead is how far a horizon lies ahead of the primary's clock, in milliseconds. One period
// of Promises and a lease take 0.9 s, and the rest allows for corrections of the cluster time.
const horizonLead = 1500

// Terms are the conditions of a read lease; see the package comment. Times are Unix milliseconds.
type Terms struct {
	Settled, Horizon int64
	Partitions       int32
}

const termsLen = 20

// Append appends the encoded terms.
func (t Terms) Append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.Settled))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.Horizon))
	return binary.LittleEndian.AppendUint32(dst, uint32(t.Partitions))
}

// ParseTerms decodes the terms of a lease, and reports whether they are valid for a replica with a
// partition count.
func ParseTerms(b []byte, partitions int32) (t Terms, ok bool) {
	if len(b) < termsLen {
		return t, false
	}
	t.Settled = int64(binary.LittleEndian.Uint64(b))
	t.Horizon = int64(binary.LittleEndian.Uint64(b[8:]))
	t.Partitions = int32(binary.LittleEndian.Uint32(b[16:]))
	return t, t.Partitions == partitions || plantedbug.Is(IgnorePartitions)
}

// Outlives reports whether records that are alive until a time, of which 0 means for ever, stay so
// for the primary during the lease.
func (t Terms) Outlives(liveUntil int64) bool {
	return liveUntil == 0 || liveUntil > t.Horizon || plantedbug.Is(IgnoreHorizon)
}

// Usage counts the reads that a secondary has answered since its last request for a lease. The
// primary charges them to the table's rate limits.
type Usage struct{ Reads, Bytes int64 }

// Append appends the encoded usage.
func (u Usage) Append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(u.Reads))
	return binary.LittleEndian.AppendUint64(dst, uint64(u.Bytes))
}

// ParseUsage decodes a usage, which is zero if it is malformed.
func ParseUsage(b []byte) Usage {
	if len(b) < 16 {
		return Usage{}
	}
	reads, bytes := int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:]))
	return Usage{Reads: max(reads, 0), Bytes: max(bytes, 0)}
}

// Promises is a primary's record of the terms of its running leases. Leases overlap, so it merges
// their terms in two periods, of which the older one takes no more and runs out.
type Promises struct{ older, newer period }

type period struct {
	settled, horizon int64 // the narrowest of its terms
	until            int64 // the end of its last lease, on the monotonic clock
}

// Promise returns the terms of a lease from now until a time of the monotonic clock. wall is the
// present time, and settled at most that.
func (p *Promises) Promise(settled, wall, now, until int64) Terms {
	t := Terms{Settled: settled, Horizon: wall + horizonLead}
	if now >= p.older.until {
		p.older, p.newer = p.newer, period{settled: t.Settled, horizon: t.Horizon}
	}
	p.newer = period{max(p.newer.settled, t.Settled), min(p.newer.horizon, t.Horizon), until}
	return t
}

// Broken reports whether the wall clock has stepped out of the terms of a lease that may still
// run. The primary must then serve no request until its leases have ended.
func (p *Promises) Broken(wall, now int64) bool {
	return (p.older.broken(wall, now) || p.newer.broken(wall, now)) && !plantedbug.Is(IgnoreClockSteps)
}

func (p *period) broken(wall, now int64) bool {
	return now < p.until && (wall < p.settled || wall > p.horizon)
}
