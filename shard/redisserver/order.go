package redisserver

import "pegasus/engine/redis"

// Pipelined writes to different partitions run concurrently. But a producer often stores a job and
// pushes its name in one pipeline, and the consumer must find the job. So a push waits for the
// connection's earlier writes under other hash keys, unless those are pushes too.

// announces reports whether a command makes an element available to consumers.
func announces(cmd *redis.Command) bool {
	switch cmd.Name {
	case "lpush", "rpush", "lpushx", "rpushx", "xadd", "publish", "spublish":
		return true
	}
	return false
}

// stores holds a connection's latest write that is not a push, and the latest one with another
// hash.
type stores [2]struct {
	hash uint64
	end  uint64 // the number of its reply, plus 1
}

// add records a write with the partition hash of its keys.
func (s *stores) add(hash, number uint64) {
	if s[0].hash != hash {
		s[1] = s[0]
	}
	s[0].hash, s[0].end = hash, number+1
}

// addSpread records a write with several hash keys.
func (s *stores) addSpread(number uint64) {
	s.add(0, number)
	s.add(1, number)
}

// storing reports whether a write with a hash other than the given one is unanswered.
func (c *Conn) storing(hash uint64) bool {
	latest := &c.stores[0]
	if latest.hash == hash {
		latest = &c.stores[1]
	}
	return latest.end > c.first
}
