package redisserver

import (
	"errors"
	"time"

	"pegasus/netcore/resp"
)

// The primary applies limits.max_redis_write. The port refuses a command that no request could
// carry, without buffering it, and values that the primary would accept only because of
// FramingBytes.

// FramingBytes is the room for keys and framing beside a value of the largest size.
const FramingBytes = 256 << 10

// requestOverheadBytes is an upper bound on the size of a request's hash key and headers.
const requestOverheadBytes = 72 << 10

// MaxCommand returns Server.MaxBytes for servers that accept frames and writes of some sizes.
func MaxCommand(frame, write int) int { return max(frame-requestOverheadBytes, write) }

const commandTooLarge = "ERR ERR_INVALID_DATA the command is larger than the server takes, see limits.max_write and limits.max_redis_write"

// skipsTooLarge handles an error of the parser, and reports whether the connection continues. It
// refuses a command as soon as its length is known.
func (c *Conn) skipsTooLarge(err error) bool {
	if err == nil {
		return false
	}
	if errors.Is(err, resp.ErrSkipped) {
		return true
	}
	if c.host.NeedsLogin() || !c.parser.Skip() {
		return false
	}
	if c.transaction != nil {
		c.transaction.isAborted = true
	}
	c.scripts.discardLookup()
	c.replyWithError(commandTooLarge)
	return true
}

// hasTooLargeValue reports whether a write has a word above Server.MaxValue. The payload of RESTORE
// is larger than the value in it.
func (c *Conn) hasTooLargeValue(cmd *command) bool {
	limit := c.server.MaxValue
	if limit == 0 || len(cmd.raw) <= limit || !cmd.isWrite || cmd.Name == "restore" {
		return false
	}
	for _, word := range cmd.words {
		if len(word) > limit {
			return true
		}
	}
	return false
}

// minTransferRate is the rate, in bytes per second, at which a large request still has the time to
// reach its primary and the secondaries.
const minTransferRate = 1 << 20

// transferTime is added to the time limits of a call. It is 0 below 1 MiB.
func (c *Call) transferTime() time.Duration {
	return time.Duration(len(c.Args)/minTransferRate) * time.Second
}
