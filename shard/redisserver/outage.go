package redisserver

import (
	"time"

	"pegasus/shard/internal/routes"
)

// outage remembers the timeouts of a connection for the commands that were waiting behind them.
// Those commands are overdue: they have waited for the time limit already, so they get a single
// attempt, and none at a partition that has just failed. Otherwise a pipeline would take the time
// limit once for each window of commands.
type outage struct {
	until    int64 // the commands in the input are overdue before this time
	failed   map[partitionOf][]byte
	failedAt int64

	calls       uint64 // started so far
	lastOverdue uint64
}

type partitionOf struct {
	table *routes.Table
	index int32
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
	if o.calls++; o.lasts(now) {
		o.lastOverdue = o.calls
	}
	return o.calls
}

func (o *outage) overdue(call *Call) bool { return call.number <= o.lastOverdue && !call.followUp }

// fail makes the started calls overdue, and records the reply for those of a partition.
func (o *outage) fail(p partitionOf, reply []byte, now int64) {
	if o.failed == nil || now-o.failedAt > int64(2*RequestTimeout) {
		o.failed = map[partitionOf][]byte{}
	}
	o.failed[p], o.failedAt, o.lastOverdue = reply, now, o.calls
}
