// Package compaction schedules the manual compactions that a table requests with the envs
// manual_compact.*: once, unless one has finished since the trigger time, or daily at fixed times.
package compaction

import (
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/tableenv"
)

// pause is the delay before a failed compaction is retried.
const pause = time.Minute

// futureSlack is the largest correction of the cluster time that does not count as a jump back.
const futureSlack = time.Second

// History is a replica's compaction state, as reported to the meta servers and operators. Times are
// unix milliseconds; 0 means none.
type History struct {
	Ended, Took     int64 // of the last one; how long it took is 0 when that is not known
	Enqueued, Began int64 // of the one that is queued or runs

	queued, running bool
	failed          time.Time // the last failure; the next attempt waits

	times []int // the times of day for which due was computed
	due   int64 // the latest of them that has passed
}

// Status is manual_compaction_status of the Apache protocol. A compaction that is due and not begun
// counts as queuing.
func (h *History) Status(c *tableenv.Compaction, now time.Time) proto.ManualCompactionStatus {
	switch {
	case h.running:
		return proto.CompactionRunning
	case h.queued, h.onceDue(c, now) && !c.Disabled:
		return proto.CompactionQueuing
	case h.Ended > 0:
		return proto.CompactionFinished
	}
	return proto.CompactionIdle
}

// Due reports whether a compaction should start now, and with which options.
func (h *History) Due(c *tableenv.Compaction, now time.Time) (how engine.CompactOptions, due bool) {
	switch {
	case h.queued, c.Disabled, now.Sub(h.failed) < pause:
		return how, false
	case h.onceDue(c, now):
		return c.OnceHow, true
	}
	return c.PeriodHow, len(c.Periodic) > 0 && h.periodDue(c.Periodic, now)
}

// Requested returns the trigger time and the latest scheduled time that have passed, in Unix
// milliseconds, whether or not a compaction has followed. 0 means none.
func (h *History) Requested(c *tableenv.Compaction, now time.Time) (once, periodic int64) {
	if c.Disabled {
		return 0, 0
	}
	if c.Once <= now.Unix() {
		once = 1000 * c.Once
	}
	h.periodDue(c.Periodic, now) // updates h.due
	return once, h.due
}

// onceDue reports whether the trigger time has passed and no compaction has ended since.
func (h *History) onceDue(c *tableenv.Compaction, now time.Time) bool {
	return c.Once > h.Ended/1000 && c.Once <= now.Unix()
}

// periodDue reports whether a scheduled time of day has passed since the last compaction. A time
// that passed while it was being watched stays due until the compaction has run, which with many
// replicas may be after midnight. A time that passed before it was configured, or before the
// process started, is due only until midnight; otherwise the next day's compaction would run early.
func (h *History) periodDue(times []int, now time.Time) bool {
	if !slices.Equal(h.times, times) {
		h.times, h.due = times, 0
	}
	for _, at := range times {
		// Use wall clock time: on a day when daylight saving time changes, it differs from the
		// seconds since midnight.
		if due := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, at, 0, now.Location()); due.Before(now) {
			h.due = max(h.due, due.UnixMilli())
		}
	}
	return h.Ended < h.due
}

// EndedBy returns Ended unless that is after now, where it would pass for the end of a new request.
func (h *History) EndedBy(now time.Time) int64 {
	if h.Ended > now.Add(futureSlack).UnixMilli() {
		return 0
	}
	return h.Ended
}

// ForgetFuture discards times after now, which must be confirmed. They were recorded by a wrong
// clock or before the cluster time went back, and would stop the schedule until then. A requested
// compaction then runs again, and stores a correct time.
func (h *History) ForgetFuture(now time.Time) {
	h.Ended = h.EndedBy(now)
	latest := now.Add(futureSlack)
	if h.due > latest.UnixMilli() {
		h.due = 0
	}
	if h.failed.After(latest) {
		h.failed = time.Time{}
	}
}

// Opened sets the last compaction time from a newly opened store; zero means never.
func (h *History) Opened(ended time.Time) {
	h.Ended = 0
	if !ended.IsZero() {
		h.Ended = ended.UnixMilli()
	}
}

// Queued reports whether a compaction waits or runs.
func (h *History) Queued() bool { return h.queued }

// Queue records that a compaction is queued.
func (h *History) Queue(now time.Time) { h.queued, h.Enqueued = true, now.UnixMilli() }

// Begin records that the compaction is running.
func (h *History) Begin(now time.Time) { h.running, h.Began = true, now.UnixMilli() }

// Finish records that the compaction finished at ended.
func (h *History) Finish(ended time.Time) {
	h.Ended, h.failed = ended.UnixMilli(), time.Time{}
	h.Took = max(1, h.Ended-h.Began)
	h.leave()
}

// Fail records that the compaction was aborted or has failed.
func (h *History) Fail(now time.Time) {
	h.failed = now
	h.leave()
}

func (h *History) leave() { h.queued, h.running, h.Enqueued, h.Began = false, false, 0, 0 }
