package shard

import (
	"time"

	"pegasus/consensus/localread"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/tokenbucket"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/tableenv"
)

// This file enforces a table's rate limits on its replicas. A table's limit is shared
// equally by its partitions. It only decides; the caller delays or rejects the request.

// throttleVerdict is the decision on a request; the zero value admits it.
type throttleVerdict struct {
	Err    proto.ErrCode // ErrOK = serve it
	Silent bool          // refused without a reply
	// After is the delay before the request is served or rejected.
	After time.Duration
}

// counted adds a verdict of the rate limits to their counters.
func (v throttleVerdict) counted(t *meter.Throttled) throttleVerdict {
	if v.Err != proto.ErrOK {
		t.Rejected++
	} else if v.After > 0 {
		t.Delayed++
	}
	return v
}

// rateLimits holds the throttling state of one replica.
type rateLimits struct {
	reads, writes, writeBytes, backups rateCounter
	readBytes                          tokenbucket.Bucket // charged after each read
}

// newRateLimits returns nil when the table has no limits.
func newRateLimits(s *tableenv.Settings, partitions int32) *rateLimits {
	if !s.ReadThrottle.Set() && !s.WriteThrottle.Set() && !s.WriteBytes.Set() && !s.BackupThrottle.Set() && s.ReadBytes == 0 {
		return nil
	}
	l := &rateLimits{
		reads: newRateCounter(s.ReadThrottle, partitions), writes: newRateCounter(s.WriteThrottle, partitions),
		writeBytes: newRateCounter(s.WriteBytes, partitions), backups: newRateCounter(s.BackupThrottle, partitions),
	}
	if s.ReadBytes > 0 {
		share := max(s.ReadBytes/int64(max(partitions, 1)), 1)
		l.readBytes = tokenbucket.Bucket{PerSecond: share, Burst: share}
	}
	return l
}

// Read decides on a read at now, in nanoseconds, and in the given second of the wall clock. A read
// that was delayed is not counted again. A rejected backup request gets no reply, because the
// client has also asked another replica.
func (l *rateLimits) Read(now, second int64, req *proto.Request, delayed bool) throttleVerdict {
	var v throttleVerdict
	switch {
	case delayed:
	case req.Backup:
		if v = l.backups.take(second, 1, req.TimeoutMS); v.Err != proto.ErrOK {
			v.Silent, v.After = true, 0
		}
	default:
		v = l.reads.take(second, 1, req.TimeoutMS)
	}
	if v.Err == proto.ErrOK && v.After == 0 && !l.hasReadBytes(now) {
		v.Err = proto.ErrBusy
	}
	return v
}

// LocalRead reports whether a secondary may answer a read. Beyond the share of one of so many
// members it leaves reads to the primary, which delays or rejects them.
func (l *rateLimits) LocalRead(now, second int64, members int32) bool {
	return l.hasReadBytes(now) && l.reads.take(second, int64(max(members, 1)), 0) == throttleVerdict{}
}

// Charge counts the reads of a secondary, and reports whether the limit by size allows more. The
// primary may have used up this second already, so their number counts for the next one.
func (l *rateLimits) Charge(now, second int64, u localread.Usage) bool {
	l.reads.advance(second)
	l.reads.carried += u.Reads
	l.readBytes.Tokens -= u.Bytes
	return l.hasReadBytes(now)
}

func (l *rateLimits) hasReadBytes(now int64) bool {
	if l.readBytes.PerSecond == 0 {
		return true
	}
	l.readBytes.Refill(now)
	return l.readBytes.Tokens > 0
}

// Write checks a write of so many bytes against the limit by number, then against that by size.
func (l *rateLimits) Write(second int64, req *proto.Request, bytes int) throttleVerdict {
	if v := l.writes.take(second, 1, req.TimeoutMS); v.Err != proto.ErrOK || v.After > 0 {
		return v
	}
	return l.writeBytes.take(second, int64(bytes), req.TimeoutMS)
}

// Budget returns the token count for read bytes. The caller subtracts the size of each reply.
func (l *rateLimits) Budget() *int64 { return &l.readBytes.Tokens }

// rateCounter counts the units of the current wall second.
type rateCounter struct {
	rule          tableenv.Throttle
	delay, reject int64 // units of this replica per second
	second, used  int64
	carried       int64 // units that count for the next second
}

func (c *rateCounter) advance(second int64) {
	if second == c.second+1 {
		c.second, c.used, c.carried = second, c.carried, 0
	} else if second != c.second {
		c.second, c.used, c.carried = second, 0, 0
	}
}

func newRateCounter(rule tableenv.Throttle, partitions int32) rateCounter {
	share := func(units int64) int64 { return units/int64(max(partitions, 1)) + 1 }
	return rateCounter{rule: rule, delay: share(rule.Delay), reject: share(rule.Reject)}
}

// take counts units in a second of the wall clock. Rejected units are not counted. No delay exceeds
// half of the client's timeout.
func (c *rateCounter) take(second, units int64, timeoutMS int32) throttleVerdict {
	if !c.rule.Set() {
		return throttleVerdict{}
	}
	c.advance(second)
	late := func(by time.Duration) time.Duration {
		if timeoutMS > 0 {
			by = min(by, time.Duration(timeoutMS)*time.Millisecond/2)
		}
		return by
	}
	switch {
	case c.rule.HasReject && c.used+units > c.reject:
		return throttleVerdict{Err: proto.ErrBusy, After: late(c.rule.RejectBy)}
	case c.rule.HasDelay && c.used+units > c.delay:
		c.used += units
		return throttleVerdict{After: late(c.rule.DelayBy)}
	}
	c.used += units
	return throttleVerdict{}
}

const (
	maxDelayed      = 22_000
	maxDelayedBytes = 88 << 20
)

// delayedRequests bounds the delayed requests of one shard.
type delayedRequests struct{ requests, bytes fairshare.Pool }

// Take reports whether a table may have another request of so many bytes held back. Leave follows
// if so.
func (d *delayedRequests) Take(table int32, bytes int) bool {
	if !d.requests.Admits(table, 1, maxDelayed) || !d.bytes.Admits(table, bytes, maxDelayedBytes) {
		return false
	}
	d.requests.Add(table, 1)
	d.bytes.Add(table, bytes)
	return true
}

// Leave reverses Take.
func (d *delayedRequests) Leave(table int32, bytes int) {
	d.requests.Add(table, -1)
	d.bytes.Add(table, -bytes)
}

// Empty reports whether nothing is held back.
func (d *delayedRequests) Empty() bool { return d.requests.Used() == 0 }
