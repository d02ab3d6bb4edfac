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
	until  int64 // the commands in the input are overdue before this time
	failed map[partitionOf]partitionFailure

	calls       uint64 // started so far
	lastOverdue uint64
	failedAt    int64
}

type partitionOf struct {
	table *routes.Table
	index int32
}

// partitionFailure is a timeout at a partition that has executed no request since.
type partitionFailure struct {
	refusal proto.ErrCode
	at      int64
}

// outageMemory bounds the time for which input is overdue, since a stream of commands never ends.
const outageMemory = time.Second

// begin makes the waiting input overdue.
func (o *outage) begin(now int64) { o.until = now + int64(outageMemory) }

// end is called when no input is left.
func (o *outage) end() { o.until = 0 }

func (o *outage) lasts(now int64) bool { return now < o.until }

// number returns the number of a call that starts now.
func (o *outage) number(now int64) uint64 {
	o.calls++
	if o.lasts(now) {
		o.lastOverdue = o.calls
	}
	return o.calls
}

// overdue reports whether a call gets a single attempt. A write in doubt keeps the time limit that
// was running at the latest failure.
func (o *outage) overdue(call *Call) bool {
	return call.number <= o.lastOverdue && !call.followUp && (!call.attempts.InDoubt() || call.began >= o.failedAt)
}

// fail makes the started calls overdue, and records the refusal for those of a partition.
func (o *outage) fail(p partitionOf, refusal proto.ErrCode, now int64) {
	if o.failed == nil {
		o.failed = map[partitionOf]partitionFailure{}
	}
	o.failed[p], o.lastOverdue, o.failedAt = partitionFailure{refusal, now}, o.calls, now
}

// failure reports whether a partition has just failed, and with which refusal. A failure outlasts
// the next timeout, so that two silent partitions do not take turns in delaying a pipeline.
func (o *outage) failure(p partitionOf, now int64, timeout time.Duration) (refusal proto.ErrCode, failed bool) {
	f, ok := o.failed[p]
	return f.refusal, ok && now-f.at < int64(timeout+outageMemory)
}
