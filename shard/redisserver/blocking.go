package redisserver

import (
	"bytes"
	"slices"
	"time"

	"pegasus/engine/redis"
)

// blockingSpec describes a blocking command by its non-blocking counterpart, which is tried
// whenever a key has changed. An attempt that finds nothing must write nothing.
type blockingSpec struct {
	timeout time.Duration // 0 means no timeout.
	keys    [][]byte
	// queueName groups the commands that compete for the same elements. It is "" for XREAD.
	queueName string
	// firstAttempt, unless nil, is a command that tries all keys. It is cleared by its result.
	firstAttempt [][]byte
	// attemptFor returns the command that tries one key, or all keys if attemptCoversAllKeys.
	attemptFor           func(key []byte) [][]byte
	attemptCoversAllKeys bool
	// convertResult converts the reply to an attempt, or returns nil if it found nothing. key is
	// nil for firstAttempt. With again, all keys are tried again at once.
	convertResult func(key, text []byte, waited bool) (reply []byte, again bool)
}

// The queues of blocking pops.
const (
	listQueue      = "list"
	sortedSetQueue = "zset"
)

// blockPop blocks for an element of the first key that has one. The keys may be in any partitions.
func blockPop(queue string) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		b, all := newBlockingSpec(cmd, queue)
		if b.keys = all[2:]; (!cmd.placement.Spread || c.db.layout.Spread) && len(b.keys) > 1 {
			b.firstAttempt = all
		}
		b.attemptFor = func(key []byte) [][]byte { return [][]byte{all[1], key} }
		b.convertResult = func(key, text []byte, wasWaiting bool) ([]byte, bool) {
			if foundNothing(text, wasWaiting) {
				return nil, false
			}
			return redis.WithKey(key, text), false
		}
		return c.block(b)
	}
}

func blockMove(c *Conn, cmd *command) verdict {
	b, move := newBlockingSpec(cmd, listQueue)
	b.keys = move[1:2]
	b.attemptFor = func([]byte) [][]byte { return move }
	b.convertResult = replyUnlessEmpty // WRONGTYPE may concern the destination
	return c.block(b)
}

func blockMultiPop(queue string) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		b, all := newBlockingSpec(cmd, queue)
		options := all[2+cmd.placement.Keys:]
		b.keys, b.firstAttempt = all[2:2+cmd.placement.Keys], all
		b.attemptFor = func(key []byte) [][]byte { return append([][]byte{all[0], []byte("1"), key}, options...) }
		b.convertResult = func(_, text []byte, wasWaiting bool) ([]byte, bool) {
			if foundNothing(text, wasWaiting) {
				return nil, false
			}
			return text, false
		}
		return c.block(b)
	}
}

// newBlockingSpec begins the description of a blocking pop or move. It also returns a copy of the
// command that tries all keys once.
func newBlockingSpec(cmd *command, queue string) (b blockingSpec, attempt [][]byte) {
	timeout, _ := cmd.Timeout(cmd.words) // redis.Authorize has checked it
	_, attempt = cmd.Substitute(cloneWords(cmd.words))
	return blockingSpec{timeout: timeout, queueName: queue}, attempt
}

// foundNothing reports whether a pop has to go on waiting. A key that gets another type while the
// command waits counts as empty.
func foundNothing(text []byte, wasWaiting bool) bool {
	return redis.Empty(text) || wasWaiting && bytes.HasPrefix(text, []byte("-WRONGTYPE"))
}

func replyUnlessEmpty(_, text []byte, _ bool) (reply []byte, again bool) {
	if redis.Empty(text) {
		return nil, false
	}
	return text, false
}

// cloneWords returns words that outlive the input buffer.
func cloneWords(words [][]byte) [][]byte {
	words = slices.Clone(words)
	for i := range words {
		words[i] = append([]byte{}, words[i]...)
	}
	return words
}
