package redisserver

import (
	"bytes"
	"slices"
	"strconv"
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
	// attemptFor returns the command that tries some keys in order. It gets all keys if
	// attemptCoversAllKeys.
	attemptFor           func(keys []keyWait) [][]byte
	attemptCoversAllKeys bool
	// convertResult converts the reply to an attempt, or returns nil if it found nothing. With
	// again, the keys are tried again at once.
	convertResult func(text []byte, waited bool) (reply []byte, again bool)
}

// The queues of blocking pops are named as TYPE names their keys.
const (
	listQueue      = "list"
	sortedSetQueue = "zset"
)

// blockPop blocks for an element of the first key that has one. The keys may be in any partitions.
func blockPop(queue string) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		b, all := newBlockingSpec(cmd, queue)
		b.keys, b.convertResult = all[2:], replyIfFound
		b.attemptFor = func(keys []keyWait) [][]byte { return insertKeys(all[:2], keys, nil) }
		return c.block(b)
	}
}

func blockMove(c *Conn, cmd *command) verdict {
	b, move := newBlockingSpec(cmd, listQueue)
	b.keys = move[1:2]
	b.attemptFor = func([]keyWait) [][]byte { return move }
	b.convertResult = replyUnlessEmpty // WRONGTYPE may concern the destination
	return c.block(b)
}

func blockMultiPop(queue string) func(*Conn, *command) verdict {
	return func(c *Conn, cmd *command) verdict {
		b, all := newBlockingSpec(cmd, queue)
		options := all[2+cmd.placement.Keys:]
		b.keys, b.convertResult = all[2:2+cmd.placement.Keys], replyIfFound
		b.attemptFor = func(keys []keyWait) [][]byte {
			return insertKeys([][]byte{all[0], []byte(strconv.Itoa(len(keys)))}, keys, options)
		}
		return c.block(b)
	}
}

// insertKeys returns a command that has the names of keys between two lists of words.
func insertKeys(before [][]byte, keys []keyWait, after [][]byte) [][]byte {
	words := append(make([][]byte, 0, len(before)+len(keys)+len(after)), before...)
	for i := range keys {
		words = append(words, keys[i].key)
	}
	return append(words, after...)
}

// newBlockingSpec begins the description of a blocking pop or move. It also returns a copy of the
// command that tries all keys once.
func newBlockingSpec(cmd *command, queue string) (b blockingSpec, attempt [][]byte) {
	timeout, _ := cmd.Timeout(cmd.words) // redis.Authorize has checked it
	_, attempt = cmd.Substitute(cloneWords(cmd.words))
	return blockingSpec{timeout: timeout, queueName: queue}, attempt
}

// replyIfFound is replyUnlessEmpty, but a key that gets another type while the command waits counts
// as empty.
func replyIfFound(text []byte, wasWaiting bool) (reply []byte, again bool) {
	if wasWaiting && bytes.HasPrefix(text, []byte("-WRONGTYPE")) {
		return nil, false
	}
	return replyUnlessEmpty(text, wasWaiting)
}

func replyUnlessEmpty(text []byte, _ bool) (reply []byte, again bool) {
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
