package redisserver

import (
	"bytes"

	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
)

// A producer changes keys and then pushes a job. A worker that caches those keys must get their
// invalidations before the job, as from a single Redis. So a reply that delivers elements waits for
// the invalidations of all earlier writes, and is sent behind them.

// mayDeliverJob reports whether the reply to a command may be a job. t is the open transaction, or
// nil.
func (cmd *command) mayDeliverJob(t *transaction) bool {
	return !cmd.inTransaction && (cmd.Has(redis.Blocking) || cmd.Has(redis.Consumes) || t != nil && t.hasPop && cmd.Name == "exec")
}

// delayForInvalidations reports whether a reply has to wait for invalidations. If so, it calls
// fillReply again after them.
func (t *trackingState) delayForInvalidations(number uint64, text []byte) bool {
	c := t.conn
	if !t.isOn() || t.target != nil || !c.v3 || c.replies.willDrop(number) {
		return false
	}
	a := c.replies.at(number)
	deliversJob, isCrossTagWrite := a.mayDeliverJob && text[0] != '-' && !redis.Empty(text), a.isCrossTagWrite
	a.mayDeliverJob, a.isCrossTagWrite = false, false
	if !deliversJob && !isCrossTagWrite || !t.client.Relies() {
		return false
	}
	if !c.server.hasVersion(clusterversion.InvalidationBarriers) {
		return false
	}
	text = bytes.Clone(text)
	c.host.Queued(len(text))
	t.client.AfterInvalidations(func() {
		if c.closed {
			return
		}
		c.host.Queued(-len(text))
		if deliversJob { // a tracked read whose reply comes later needs the invalidations after it too
			text = append(t.ownQueue.encodePending(t.readsEnd > number), text...)
		}
		c.fillReply(number, 0, text)
	})
	return true
}
