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
	words, grouped := cloneWords(cmd.words), cmd.isWrite
	millis, keys, _ := redis.StreamWait(words)
	b := blockingCommand{
		timeout: time.Duration(min(millis, math.MaxInt64/2/int64(time.Millisecond))) * time.Millisecond,
		keys:    keys, joint: true,
		// The IDs "$" and "+" are resolved once, so that no entry between two attempts is missed.
		opening: redis.StreamPin(words),
		attempt: func([]byte) [][]byte { return words },
	}
	if grouped {
		b.queue = "group " + string(redis.StreamGroup(words))
	}
	b.result = func(key, text []byte, waited bool) ([]byte, bool) {
		if key != nil && !grouped && foundNothing(text, waited) {
			return nil, false // unlike XREADGROUP, XREAD outlasts a change of the key's type
		}
		if key != nil {
			return unlessEmpty(key, text, waited)
		}
		if words = redis.StreamPinned(words, text); words == nil {
			return text, false
		}
		return nil, true
	}
	return c.block(b)
}
