package redisserver

import (
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/routes"
)

// outage remembers the timeouts of a connection for the commands that were waiting behind them.
// Those commands are overdue: they have waited for the time limit already, so they get a single
// attempt, and none at a partition that has just failed. Otherwise a pipeline would take the time
// limit once for each window of commands.
type outage struct {
	inputOverdueUntil int64 // The commands in the input are overdue before this loop time.
	failures          map[tablePartition]partitionFailure

	startedCalls  uint64 // startedCalls is the latest Call.startNumber.
	lastOverdue   uint64 // The calls up to this startNumber are overdue.
	lastFailureAt int64
}

type tablePartition struct {
	table *routes.Table
	index int32
}

// partitionFailure is a timeout at a partition that has executed no request since.
type partitionFailure struct {
	refusal proto.ErrCode
	at      int64
}

// maxOverduePeriod bounds the time for which input is overdue, since a stream of commands never
// ends.
const maxOverduePeriod = time.Second

// markInputOverdue makes the waiting input overdue.
func (o *outage) markInputOverdue(now int64) { o.inputOverdueUntil = now + int64(maxOverduePeriod) }

// clearInputOverdue is called when no input is left.
func (o *outage) clearInputOverdue() { o.inputOverdueUntil = 0 }

func (o *outage) isInputOverdue(now int64) bool { return now < o.inputOverdueUntil }

// nextStartNumber returns the number of a call that starts now.
func (o *outage) nextStartNumber(now int64) uint64 {
	o.startedCalls++
	if o.isInputOverdue(now) {
		o.lastOverdue = o.startedCalls
	}
	return o.startedCalls
}

// isOverdue reports whether a call gets a single attempt. A write in doubt keeps the time limit
// that was running at the latest failure.
func (o *outage) isOverdue(call *Call) bool {
	return call.startNumber <= o.lastOverdue && !call.isFollowUp && (!call.retry.InDoubt() || call.firstAttemptAt >= o.lastFailureAt)
}

// recordFailure makes the started calls overdue, and records the refusal for those of a partition.
func (o *outage) recordFailure(p tablePartition, refusal proto.ErrCode, now int64) {
	if o.failures == nil {
		o.failures = map[tablePartition]partitionFailure{}
	}
	o.failures[p], o.lastOverdue, o.lastFailureAt = partitionFailure{refusal, now}, o.startedCalls, now
}

// recentFailure reports whether a partition has just failed, and with which refusal. A failure
// outlasts the next timeout, so that two silent partitions do not alternate in delaying a pipeline.
func (o *outage) recentFailure(p tablePartition, now int64, timeout time.Duration) (refusal proto.ErrCode, failed bool) {
	f, ok := o.failures[p]
	return f.refusal, ok && now-f.at < int64(timeout+maxOverduePeriod)
}
