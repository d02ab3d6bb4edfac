package redisserver

import (
	"bytes"
	"slices"
	"time"

	"pegasus/engine/redis"
)

// blockingCommand describes a blocking command by its non-blocking counterpart, which is tried
// whenever a key has changed. An attempt that finds nothing must write nothing.
type blockingCommand struct {
	timeout time.Duration // 0: none
	keys    [][]byte
	// queue names the commands that compete for the same elements; see blocking.Request.
	queue string
	// opening, unless nil, is a first attempt on all keys.
	opening [][]byte
	// attempt returns the command to try for a key. With joint it covers all keys.
	attempt func(key []byte) [][]byte
	joint   bool
	// result converts the reply to an attempt, or returns nil if it found nothing. key is nil for
	// the opening. With again, all keys are tried again at once.
	result func(key, text []byte, waited bool) (reply []byte, again bool)
}

// The queues of blocking pops.
const (
	listQueue   = "list"
	sortedQueue = "zset"
)

// blockPop blocks for an element of the first key that has one. The keys may be in any partitions.
func blockPop(queue string) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		b, all := singleAttempt(cmd, queue)
		if b.keys = all[2:]; !cmd.placement.Spread && len(b.keys) > 1 {
			b.opening = all
		}
		b.attempt = func(key []byte) [][]byte { return [][]byte{all[1], key} }
		b.result = func(key, text []byte, waited bool) ([]byte, bool) {
			if foundNothing(text, waited) {
				return nil, false
			}
			return redis.WithKey(key, text), false
		}
		return c.block(b)
	}
}

func blockMove(c *Conn, cmd *command) verdict {
	b, move := singleAttempt(cmd, listQueue)
	b.keys = move[1:2]
	b.attempt = func([]byte) [][]byte { return move }
	b.result = unlessEmpty // WRONGTYPE may concern the destination
	return c.block(b)
}

func blockMultiPop(queue string) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		b, all := singleAttempt(cmd, queue)
		options := all[2+cmd.placement.Keys:]
		b.keys, b.opening = all[2:2+cmd.placement.Keys], all
		b.attempt = func(key []byte) [][]byte { return append([][]byte{all[0], []byte("1"), key}, options...) }
		b.result = func(_, text []byte, waited bool) ([]byte, bool) {
			if foundNothing(text, waited) {
				return nil, false
			}
			return text, false
		}
		return c.block(b)
	}
}

// singleAttempt begins the description of a blocking pop or move. It also returns a copy of the
// command that tries all keys once.
func singleAttempt(cmd *command, queue string) (b blockingCommand, attempt [][]byte) {
	timeout, _ := cmd.Timeout(cmd.words) // redis.Authorize has checked it
	_, attempt = cmd.Substitute(cloneWords(cmd.words))
	return blockingCommand{timeout: timeout, queue: queue}, attempt
}

// foundNothing reports whether a pop has to go on waiting. A key that gets another type while the
// command waits counts as empty.
func foundNothing(text []byte, waited bool) bool {
	return redis.Empty(text) || waited && bytes.HasPrefix(text, []byte("-WRONGTYPE"))
}

func unlessEmpty(_, text []byte, _ bool) (reply []byte, again bool) {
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
