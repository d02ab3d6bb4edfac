package redisserver

import (
	"math"
	"time"

	"pegasus/engine/redis"
)

// readStreams runs XREAD or XREADGROUP outside a transaction. A primary ignores BLOCK.
func readStreams(c *Conn, cmd *command) verdict {
	if !cmd.mayBlock {
		return forward(c, cmd)
	}
	words, isGroupRead := cloneWords(cmd.words), cmd.isWrite
	millis, keys, _ := redis.StreamWait(words)
	b := blockingSpec{
		timeout: time.Duration(min(millis, math.MaxInt64/2/int64(time.Millisecond))) * time.Millisecond,
		keys:    keys, attemptCoversAllKeys: true,
		// The IDs "$" and "+" are resolved once, so that no entry between two attempts is missed.
		firstAttempt: redis.StreamPin(words),
		attemptFor:   func([]byte) [][]byte { return words },
	}
	if isGroupRead {
		b.queueName = "group " + string(redis.StreamGroup(words))
	}
	b.convertResult = func(key, text []byte, wasWaiting bool) ([]byte, bool) {
		if key != nil && !isGroupRead && foundNothing(text, wasWaiting) {
			return nil, false // unlike XREADGROUP, XREAD outlasts a change of the key's type
		}
		if key != nil {
			return replyUnlessEmpty(key, text, wasWaiting)
		}
		if words = redis.StreamPinned(words, text); words == nil {
			return text, false
		}
		return nil, true
	}
	return c.block(b)
}
