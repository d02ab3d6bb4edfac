package redisserver

import (
	"errors"
	"time"
)

// This file decides how a client learns of an outage. Client libraries and job frameworks take a
// reply that begins with ERR for a permanent error, and Celery's workers exit on it. The signals
// below are those that they know as temporary.

const (
	// timedOut is errorText(proto.ErrTimeout): the last request of a command has had no effect.
	timedOut = "-ERR ERR_TIMEOUT\r\n"

	// unavailable replaces timedOut. LOADING is the only code that redis-py takes for a connection
	// error and that says nothing about passwords; go-redis repeats the command too. Both replies
	// contain timedOut's text for the programs that look for it.
	unavailable = "-LOADING" + notExecuted
	// slotUnavailable is unavailable for cluster clients, of which ioredis knows only this code.
	slotUnavailable = "-CLUSTERDOWN" + notExecuted
	notExecuted     = " ERR ERR_TIMEOUT the server of the key is unavailable: the command was not executed\r\n"

	// pipelinePatience is how long timedOut waits for the rest of its pipeline, whose commands
	// time out at nearly the same moment.
	pipelinePatience = 500 * time.Millisecond
)

// ErrUnknownOutcome is why a connection is closed in place of a reply. Redis has no error for a
// write that may have been executed, but every client expects that of a lost connection.
var ErrUnknownOutcome = errors.New("the outcome of a write is unknown")

// effect is how a command changes data.
type effect uint8

const (
	noEffect effect = iota
	// atomicEffect is that of one write request, or one for each key; see mergeErrors.
	atomicEffect
	// stepwiseEffect is that of a sequence of requests, which a timeout may interrupt.
	stepwiseEffect
)

// closes reports whether the reply to a command, or to a part of it, leaves its outcome unknown.
func closes(reply []byte, stepwise bool) bool {
	return string(reply) == unknownOutcome || stepwise && string(reply) == timedOut
}

// pipeline describes the commands since a connection last had neither input nor pending replies.
// redis-py and go-redis send all of them again after unavailable, including the executed writes.
type pipeline struct {
	writes   int  // unanswered ones
	executed bool // a write has been executed, or may have been
	unread   bool // more commands are in the input
	overdue  bool // pipelinePatience has passed
	bySlot   bool // the table redirects its clients by slot

	piece     int   // bytes of commands since the input last ended
	continues int64 // input before this time may be the next piece
}

// redis-py sends a pipeline in pieces of about 6 kB that end with a command. A piece may be
// answered before the next one arrives.
const (
	minPiece    = 4 << 10
	maxPieceGap = 200 * time.Millisecond
)

// inputEnded is called when all commands of the input have started.
func (p *pipeline) inputEnded(now int64) {
	if p.piece >= minPiece {
		p.continues = now + int64(maxPieceGap)
	} else if p.piece > 0 {
		p.continues = 0
	}
	p.piece, p.unread = 0, false
}

// restart is called for input that arrives while no reply is pending.
func (p *pipeline) restart(now int64) {
	*p = pipeline{executed: p.executed && now < p.continues, continues: p.continues}
}

// answered takes the reply to a write.
func (p *pipeline) answered(reply []byte) {
	p.writes--
	if string(reply) != timedOut && string(reply) != overloaded && string(reply) != tryAgain {
		p.executed = true
	}
}

// timeoutReply returns the reply that the client gets for timedOut, or "" if that depends on
// commands that have yet to end. It invites the client to resend only if that repeats no write.
func (p pipeline) timeoutReply() string {
	switch open := p.writes > 0 || p.unread; {
	case p.executed, open && p.overdue:
		return timedOut
	case open:
		return ""
	case p.bySlot:
		return slotUnavailable
	}
	return unavailable
}
