package redisserver

import (
	"time"

	"pegasus/engine/redis"
	"pegasus/shard/internal/limits/membudget"
)

const (
	// largeWordBytes estimates the memory for a word besides its text: its copy and its reply.
	largeWordBytes = 64
	// maxCommandWait limits the time for which a large command waits for memory.
	maxCommandWait = 30 * time.Second
)

// largeCommands reserves memory for the large commands of a connection before they are copied out
// of the input, and keeps it until they are answered. A command that gets none stays in the input.
type largeCommands struct {
	conn    *Conn
	memory  membudget.Claim
	running []largeCommand // in order

	wantedBytes  int   // bytes that the next command waits for
	waitStart    int64 // when it began to wait
	grantedBytes int   // bytes that it has received after waiting
	waitExpired  bool  // it has waited for too long
	isStarting   bool  // the calls that start now are covered by a reservation
	staging      staging
}

type largeCommand struct {
	bytes    int
	replyEnd uint64 // number of the first reply after it
}

// execute is Conn.execute for a command that may need a reservation.
func (l *largeCommands) execute(cmd *command) verdict {
	c, bytes := l.conn, len(cmd.raw)+largeWordBytes*len(cmd.words)
	if bytes > membudget.Little && c.hasTooLargeValue(cmd) {
		return commandTooLarge
	}
	// Transactions have memory of their own.
	if bytes <= membudget.Little || cmd.inTransaction || cmd.handler.respond != nil && !cmd.usesGeoIndex {
		return c.execute(cmd)
	}
	switch {
	case l.grantedBytes > 0:
		bytes, l.grantedBytes = l.grantedBytes, 0
	case l.waitExpired:
		return redis.NoMemory
	case cmd.mayBlock: // it could keep the overdraft for ever
		if !l.memory.ResizeWithin(l.memory.Held() + bytes) {
			return redis.NoMemory
		}
	case !l.reserve(bytes):
		l.wantedBytes, l.waitStart = bytes, c.host.Now()
		c.host.After(roomCheckInterval, l.retry)
		return postpone
	}
	if !l.staging.prepare(c, cmd) {
		l.grantedBytes = bytes
		return postpone
	}
	l.isStarting = true
	v := c.execute(cmd)
	l.isStarting, l.staging = false, staging{}
	l.running = append(l.running, largeCommand{bytes, c.replies.nextNumber()})
	l.releaseAnswered()
	return v
}

// reserve lets only a single command overdraw the budget, not a pipeline.
func (l *largeCommands) reserve(bytes int) bool {
	if held := l.memory.Held(); held > 0 {
		return l.memory.ResizeWithin(held + bytes)
	}
	return l.memory.Resize(bytes)
}

// isWaiting reports whether the next command waits for memory or for its copy. It is not parsed
// again meanwhile.
func (l *largeCommands) isWaiting() bool { return l.wantedBytes > 0 || l.staging.isCopying() }

// retry asks again for the memory of the waiting command.
func (l *largeCommands) retry() {
	c := l.conn
	switch {
	case c.closed:
		return
	case l.reserve(l.wantedBytes):
		l.grantedBytes = l.wantedBytes
	case c.host.Now()-l.waitStart >= int64(maxCommandWait):
		l.waitExpired = true
	default:
		c.host.After(roomCheckInterval, l.retry)
		return
	}
	l.wantedBytes = 0
	c.resumeInput()
}

// resetAfterCommand is called after each command, which may have been refused after its wait.
func (l *largeCommands) resetAfterCommand() {
	if l.grantedBytes > 0 || l.waitExpired || l.staging.buffer != nil {
		l.free(l.grantedBytes)
		l.grantedBytes, l.waitExpired, l.staging = 0, false, staging{}
	}
}

// releaseAnswered returns the memory of the commands that are answered.
func (l *largeCommands) releaseAnswered() {
	for len(l.running) > 0 && l.running[0].replyEnd <= l.conn.replies.headNumber {
		l.free(l.running[0].bytes)
		l.running = l.running[1:]
	}
}

func (l *largeCommands) free(bytes int) { l.memory.Force(l.memory.Held() - bytes) }

// clear releases everything.
func (l *largeCommands) clear() {
	l.memory.Clear()
	l.running, l.grantedBytes, l.staging = nil, 0, staging{}
}
