package redisserver

import (
	"errors"
	"time"
)

// This file decides how a client learns of an outage. Client libraries and job frameworks take a
// reply that begins with ERR for a permanent error, and Celery's workers exit on it. The replies
// below are those that they treat as temporary.

const (
	// timedOutReply is errorText(proto.ErrTimeout): the last request of a command has had no
	// effect.
	timedOutReply = "-ERR ERR_TIMEOUT\r\n"

	// unavailableReply replaces timedOutReply. LOADING is the only code that redis-py takes for a
	// connection error and that says nothing about passwords; go-redis repeats the command too.
	// Both replies contain the text of timedOutReply for the programs that look for it.
	unavailableReply = "-LOADING" + notExecutedSuffix
	// clusterDownReply replaces it for cluster clients, because ioredis knows only this code.
	clusterDownReply  = "-CLUSTERDOWN" + notExecutedSuffix
	notExecutedSuffix = " ERR ERR_TIMEOUT the server of the key is unavailable: the command was not executed\r\n"

	// maxPipelineWait is how long timedOutReply waits for the rest of its pipeline, whose commands
	// time out at nearly the same moment.
	maxPipelineWait = 500 * time.Millisecond
)

// ErrUnknownOutcome is why a connection is closed in place of a reply. Redis has no error for a
// write that may have been executed, but every client expects that of a lost connection.
var ErrUnknownOutcome = errors.New("the outcome of a write is unknown")

// effect is how a command changes data.
type effect uint8

const (
	noEffect effect = iota
	// atomicEffect describes one write request, or one for each key.
	atomicEffect
	// stepwiseEffect describes a sequence of requests, which a timeout may interrupt.
	stepwiseEffect
)

// hasUnknownOutcome reports whether the reply to a command, or to a part of it, leaves its outcome
// unknown.
func hasUnknownOutcome(reply []byte, stepwise bool) bool {
	return string(reply) == unknownOutcomeReply || stepwise && string(reply) == timedOutReply
}

// pipeline describes the commands since a connection last had neither input nor pending replies.
// redis-py and go-redis send all of them again after unavailableReply, including the executed
// writes.
type pipeline struct {
	pendingWrites    int
	hasExecutedWrite bool // A write has been executed, or may have been.
	hasMoreInput     bool // The input holds more commands, or the beginning of one.
	waitExpired      bool // A timeout reply has waited for maxPipelineWait.
	redirectsBySlot  bool // The clients are cluster clients, and need clusterDownReply.

	burstBytes        int   // burstBytes counts the bytes served since the input was last empty.
	nextBurstDeadline int64 // Input before this loop time may continue the pipeline.
}

// redis-py sends a pipeline in bursts of about 6 kB that end with a command. A burst may be
// answered before the next one arrives.
const (
	minBurstBytes = 4 << 10
	maxBurstGap   = 200 * time.Millisecond
)

// endBurst is called when all commands of the input have started.
func (p *pipeline) endBurst(now int64) {
	if p.burstBytes >= minBurstBytes {
		p.nextBurstDeadline = now + int64(maxBurstGap)
	} else if p.burstBytes > 0 {
		p.nextBurstDeadline = 0
	}
	p.burstBytes, p.hasMoreInput = 0, false
}

// restart is called for input that arrives while no reply is pending.
func (p *pipeline) restart(now int64) {
	*p = pipeline{hasExecutedWrite: p.hasExecutedWrite && now < p.nextBurstDeadline, nextBurstDeadline: p.nextBurstDeadline}
}

// recordWriteReply records the end of a write.
func (p *pipeline) recordWriteReply(reply []byte) {
	p.pendingWrites--
	p.recordExecution(reply)
}

// recordExecution records whether an answered write, or a part of one, may have been executed.
func (p *pipeline) recordExecution(reply []byte) {
	if string(reply) != timedOutReply && string(reply) != overloadedReply && string(reply) != tryAgainReply {
		p.hasExecutedWrite = true
	}
}

// replyForTimeout returns the reply that the client gets for timedOutReply, or "" if that depends
// on commands that have yet to end. It invites the client to resend only if that repeats no write.
func (p pipeline) replyForTimeout() string {
	switch open := p.pendingWrites > 0 || p.hasMoreInput; {
	case p.hasExecutedWrite, open && p.waitExpired:
		return timedOutReply
	case open:
		return ""
	case p.redirectsBySlot:
		return clusterDownReply
	}
	return unavailableReply
}
