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
	}
	// The IDs "$" and "+" are resolved once, so that no entry between two attempts is missed.
	pin := redis.StreamPin(words)
	b.attemptFor = func([]keyWait) [][]byte {
		if pin != nil {
			return pin
		}
		return words
	}
	b.convertResult = func(text []byte, wasWaiting bool) ([]byte, bool) {
		if pin == nil { // unlike XREADGROUP, XREAD outlasts a change of the key's type
			return replyIfFound(text, wasWaiting && !isGroupRead)
		}
		if words, pin = redis.StreamPinned(words, text), nil; words == nil {
			return text, false
		}
		return nil, true
	}
	if isGroupRead {
		b.queueName = "group " + string(redis.StreamGroup(words))
	}
	return c.block(b)
}
