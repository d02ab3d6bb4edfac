package redisserver

import (
	"pegasus/engine/redis"
	"pegasus/netcore/proto"
)

// couldOvertake reports whether a command must be postponed to keep its order with the active
// calls. It changes no state, and ignores queued writes and calls across hash keys; for those,
// startConditionOf decides.
func (c *Conn) couldOvertake(cmd *command) bool {
	// A value that is read before WATCH takes effect may change unnoticed, and a read or WATCH in
	// flight must not see a later write.
	waits := c.pendingWatches > 0
	if cmd.placement.Spread {
		cmd.EachKey(cmd.words, func(i int) bool {
			hash := proto.KeyHash(c.db.layout.HashKey(cmd.words[i]))
			waits = waits || cmd.isWrite && c.calls.hasActiveRead(hash) || !cmd.isWrite && c.calls.readMustWait(hash)
			return !waits
		})
		return waits
	}
	if !cmd.isWrite {
		return waits || c.calls.usesWriteIDs && c.calls.readMustWait(proto.KeyHash(cmd.placement.Hash))
	}
	hash := proto.KeyHash(cmd.placement.Hash)
	mayWriteKeys := cmd.placement.Keys > 0 || cmd.Keys.Optional // a script need not declare its keys
	return waits || mayWriteKeys && c.calls.hasActiveRead(hash) ||
		cmd.Has(redis.Announces) && c.latestWrites.hasUnansweredElsewhere(hash, &c.replies)
}

// Pipelined writes to different partitions run concurrently. But a producer often stores a job and
// pushes its name in one pipeline, and the consumer must find the job. So a push (see
// redis.Announces) waits for the connection's earlier writes under other hash keys, unless those
// are pushes too.

// latestWrites holds a connection's latest write that is not a push (0), and the latest one with
// another hash (1). Replies leave in order, so the two show whether a write outside any given hash
// is unanswered. In the spread layout, pushes count too.
type latestWrites [2]struct {
	hash     uint64
	replyEnd uint64 // replyEnd is the number of the write's reply plus 1, or 0 without a write.
}

// add records a write with the partition hash of its keys.
func (s *latestWrites) add(hash, number uint64) {
	if s[0].hash != hash {
		s[1] = s[0]
	}
	s[0].hash, s[0].replyEnd = hash, number+1
}

// addForAllHashes records a write with several hash keys.
func (s *latestWrites) addForAllHashes(number uint64) {
	s.add(0, number)
	s.add(1, number)
}

// changeTable makes the writes so far count as under another hash key than any later one.
func (s *latestWrites) changeTable() { s[1] = s[0] }

// hasUnanswered reports whether any write is unanswered.
func (s *latestWrites) hasUnanswered(replies *replyQueue) bool {
	return s[0].replyEnd > replies.headNumber
}

// hasUnansweredElsewhere reports whether a write with a hash other than the given one is
// unanswered.
func (s *latestWrites) hasUnansweredElsewhere(hash uint64, replies *replyQueue) bool {
	latest := &s[0]
	if latest.hash == hash {
		latest = &s[1]
	}
	return latest.replyEnd > replies.headNumber
}
