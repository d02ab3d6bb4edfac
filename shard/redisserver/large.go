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

	wanted   int   // bytes that the next command waits for
	since    int64 // when it began to wait
	granted  int   // bytes that it has received after waiting
	expired  bool  // it has waited for too long
	starting bool  // the calls that start now are covered by a reservation
	staging  staging
}

type largeCommand struct {
	bytes int
	end   uint64 // number of the first reply after it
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
	case l.granted > 0:
		bytes, l.granted = l.granted, 0
	case l.expired:
		return redis.NoMemory
	case cmd.mayBlock: // it could keep the overdraft for ever
		if !l.memory.ResizeWithin(l.memory.Held() + bytes) {
			return redis.NoMemory
		}
	case !l.reserve(bytes):
		l.wanted, l.since = bytes, c.host.Now()
		c.host.After(roomCheckInterval, l.retry)
		return postpone
	}
	if !l.staging.ready(c, cmd) {
		l.granted = bytes
		return postpone
	}
	l.starting = true
	v := c.execute(cmd)
	l.starting, l.staging = false, staging{}
	l.running = append(l.running, largeCommand{bytes, c.replies.headNumber + uint64(c.replies.size())})
	l.release()
	return v
}

// reserve lets only a single command overdraw the budget, not a pipeline.
func (l *largeCommands) reserve(bytes int) bool {
	if held := l.memory.Held(); held > 0 {
		return l.memory.ResizeWithin(held + bytes)
	}
	return l.memory.Resize(bytes)
}

// waits reports whether the next command waits for memory or for its copy. It is not parsed again
// meanwhile.
func (l *largeCommands) waits() bool { return l.wanted > 0 || l.staging.pending() }

// retry asks again for the memory of the waiting command.
func (l *largeCommands) retry() {
	c := l.conn
	switch {
	case c.closed:
		return
	case l.reserve(l.wanted):
		l.granted = l.wanted
	case c.host.Now()-l.since >= int64(maxCommandWait):
		l.expired = true
	default:
		c.host.After(roomCheckInterval, l.retry)
		return
	}
	l.wanted = 0
	c.resumeInput()
}

// consumed is called after each command, which may have been refused after its wait.
func (l *largeCommands) consumed() {
	if l.granted > 0 || l.expired || l.staging.buffer != nil {
		l.free(l.granted)
		l.granted, l.expired, l.staging = 0, false, staging{}
	}
}

// release returns the memory of the commands that are answered.
func (l *largeCommands) release() {
	for len(l.running) > 0 && l.running[0].end <= l.conn.replies.headNumber {
		l.free(l.running[0].bytes)
		l.running = l.running[1:]
	}
}

func (l *largeCommands) free(bytes int) { l.memory.Force(l.memory.Held() - bytes) }

// clear releases everything.
func (l *largeCommands) clear() {
	l.memory.Clear()
	l.running, l.granted, l.staging = nil, 0, staging{}
}
