package route

import (
	"time"

	"pegasus/netcore/health/silence"
)

// A server that cannot be reached is left alone for a time that doubles from the first to the most.
const (
	openFirst = 50 * time.Millisecond
	openMost  = 2 * time.Second
)

// Circuit remembers whether a server is worth a connection. The zero value has no doubts. While it is open, requests for
// the server count as Unsent, which makes the client ask meta for another; the first attempt after that is the probe.
type Circuit struct {
	failures  int
	openUntil time.Duration
}

// Allow tells whether a connection may be attempted.
func (c *Circuit) Allow(now time.Duration) bool { return c.failures == 0 || now >= c.openUntil }

// Doubtful tells whether the server failed last: it must then answer something before it is sent requests, for the kernel
// of a machine accepts connections for a process that stands still.
func (c *Circuit) Doubtful() bool { return c.failures > 0 }

// Failed reports that the server could not be connected to, or fell silent.
func (c *Circuit) Failed(now time.Duration, rnd *Rand) {
	c.openUntil = now + rnd.Spread(doubled(openFirst, openMost, c.failures))
	c.failures++
}

// Probe allows the next attempt at once.
func (c *Circuit) Probe() { c.openUntil = 0 }

// Succeeded reports an answer of the server.
func (c *Circuit) Succeeded() { *c = Circuit{} }

// How long a connection with requests in flight may be silent. After SuspectAfter the routes of its
// requests are in doubt, and the server is pinged, since a request may just be slow. It has
// pingPatience to answer. The connection is given up after silentMost, or after
// deadRetransmissions, which take about 1.5 s in a local network.
const (
	pingPatience        = 250 * time.Millisecond
	silentMost          = 4 * time.Second
	deadRetransmissions = 3
	// maxLookGap is the most that counts between two looks: a process that was paused could hear
	// nothing.
	maxLookGap = 250 * time.Millisecond
	// repeatAlarm is the interval of AvoidIt.
	repeatAlarm = 50 * time.Millisecond
)

// Silence watches one connection for a server that has stopped answering, or a path that has stopped carrying. The zero
// value is that of a new connection.
type Silence struct {
	seen   uint64        // replies when last looked
	looked time.Duration // the time of the last look
	silent silence.Detector
	due    time.Duration // the length of the silence at the next AvoidIt
	stage  Alarm
}

// Alarm is the reaction that a silence needs.
type Alarm uint8

// The alarms, in their order. Only AvoidIt is repeated.
const (
	NoAlarm   Alarm = iota
	SuspectIt       // the routes of the requests in flight are in doubt
	PingIt          // send something that is answered at once
	AvoidIt         // the ping is unanswered: keep refreshing the routes to this server
	DropIt          // give the connection up; the server's Circuit has failed
)

// Path is the kernel's view of a connection.
type Path interface {
	// Retransmissions counts the attempts to deliver data since the other host last acknowledged
	// any; 0 if unknown.
	Retransmissions() int
}

// Look is called a few times per SuspectAfter. replies grows with everything that arrives. path is
// consulted only while a ping is unanswered.
func (s *Silence) Look(now time.Duration, replies uint64, inFlight bool, path Path) Alarm {
	if !inFlight || !s.silent.Waiting() || replies != s.seen {
		if *s = (Silence{seen: replies, looked: now}); inFlight {
			s.silent.Expect(int64(now))
		}
		return NoAlarm
	}
	s.silent.Discount(max(now-s.looked-maxLookGap, 0))
	s.looked = now
	switch {
	case s.stage == DropIt, s.Duration() < max(s.due, SuspectAfter):
		return NoAlarm
	case s.stage == NoAlarm:
		s.stage = SuspectIt
	case s.stage == SuspectIt:
		s.stage, s.due = PingIt, s.Duration()+pingPatience
	case s.silent.Dead(int64(now), silence.Rule{Limit: silentMost, Retransmissions: deadRetransmissions}, path.Retransmissions()):
		s.stage = DropIt
	default:
		s.stage, s.due = AvoidIt, s.Duration()+repeatAlarm
	}
	return s.stage
}

// Duration returns the length of the silence at the last look.
func (s *Silence) Duration() time.Duration { return s.silent.Length(int64(s.looked)) }
