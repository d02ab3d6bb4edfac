package relay

import (
	"errors"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// A server that has stopped answering gets no new requests: they are rejected as not executed, so
// their clients can repeat them wherever the partition has moved. The connection is closed only
// when route.Silence gives it up, because that leaves the outcome of its writes unknown.

const (
	watchInterval = 50 * time.Millisecond
	// verifyAfter is the idle time after which a write waits for the answer to a ping. Otherwise
	// the first write after the loss of a host would have an unknown outcome, however late it came.
	verifyAfter = time.Second
	// readPatience is the silence after which reads are rejected, to be repeated elsewhere.
	readPatience = 1500 * time.Millisecond
	// retryInterval is the time between attempts to reach an avoided server, by each path, while
	// there have been requests for it within wantedFor.
	retryInterval = 250 * time.Millisecond
	wantedFor     = 2 * time.Second
	// fullSize is the size of a ping after a failure, which a path that loses large packets must
	// fail.
	fullSize = 16 << 10
)

var (
	errSilent = errors.New("relay: the server does not answer")
	padding   = make([]byte, fullSize)
)

// health is a link's knowledge of whether its server answers.
type health struct {
	silence  route.Silence
	arrivals uint64
	heard    int64 // loop time of the last arrival
	retried  int64 // loop time
	backlog  int   // unsent bytes of the connection at the last watch

	// Any arrival clears the following.
	pinged    bool
	verifying bool // requests wait for the answer to the ping
	avoided   bool // the connection has failed, or the server is silent
	silent    bool
	reported  bool  // the server is silent on other connections too
	failure   error // why the last connection or attempt ended
}

// ready reports whether requests may be sent on the link's connection.
func (l *link) ready() bool { return l.up && !l.avoided && !l.verifying }

// answered records an arrival.
func (l *link) answered() {
	l.arrivals++
	l.heard = l.relays.loop.Now()
	l.pinged, l.verifying, l.avoided, l.silent, l.reported = false, false, false, false, false
	l.detour.via, l.failure = nil, nil
	l.flush()
}

// ping sends a request without a name, which every release rejects at once and does not count.
func (l *link) ping() {
	if !l.up || l.pinged {
		return
	}
	l.seq++
	l.pinged = true
	f := frame{seq: l.seq, user: userOf(member)}
	if l.avoided {
		f.args = padding
	}
	_ = l.conn.Write(f) // a connection that is too full for it has enough requests to answer
	l.relays.startWatching()
}

func (l *link) verifyIfIdle(now int64) {
	if now-l.heard > int64(verifyAfter) && l.calls.len == 0 && l.ready() {
		l.verifying = true
		l.ping()
	}
}

// avoid stops sending requests to a silent server.
func (l *link) avoid() {
	l.avoided, l.silent = true, true
	l.rejectQueued(ofClient)
}

// noteUpload counts the progress of a large request as a sign of life: a ping would wait behind it.
func (l *link) noteUpload() {
	if conn, ok := l.conn.(interface{ Unsent() int }); ok {
		unsent := conn.Unsent()
		if unsent < l.backlog-progressBytes {
			l.arrivals++
		}
		l.backlog = unsent
	}
}

// watch acts on a silence. It reports whether the link needs further watching.
func (l *link) watch(now int64) bool {
	l.flush()
	l.noteUpload()
	waiting := l.calls.len+len(l.queue) > 0 || l.pinged
	wanted := now-l.used < int64(wantedFor)
	alarm := l.silence.Look(time.Duration(now), l.arrivals, waiting, l.conn)
	if l.reported && l.up && l.conn.Retransmissions() > 0 { // the report has done the rest of the waiting
		alarm, l.reported = route.DropIt, false
	}
	switch alarm {
	case route.SuspectIt:
		if !l.ready() { // the handshake or the ping is unanswered already
			l.avoid()
			l.relays.Suspect(l.address)
		}
	case route.PingIt:
		l.ping()
	case route.AvoidIt:
		l.avoid()
		if l.silence.Duration() >= readPatience {
			l.failSent(func(c *call) bool { return ofClient(c) && !c.To.Code.IsWrite() && c.To.Code != proto.CodeScan })
		}
		if wanted && l.detour.via == nil {
			l.relays.Suspect(l.address)
		}
	case route.DropIt:
		l.avoid()
		l.conn.Drop(errSilent)
	}
	l.watchLocalReads()
	if l.avoided && wanted && now-l.retried >= int64(retryInterval) {
		l.retried = now
		l.conn.Hurry()
		l.probeDetour(now)
	}
	return waiting || l.avoided && wanted
}

// Avoid reports that a server has stopped answering on other connections. An idle connection to it
// is replaced. A busy connection gets no more requests until the server has answered, and is
// replaced at its first retransmission.
func (r *Relays) Avoid(node proto.NodeID) {
	for _, l := range r.links {
		if id, ok := r.Identify(l.address); !ok || id != node {
			continue
		}
		if l.up && r.loop.Now()-l.heard < int64(route.SuspectAfter) {
			continue // this connection works
		}
		l.avoid()
		if l.calls.len == 0 {
			l.conn.Drop(errSilent)
		} else {
			l.reported = true
			l.ping()
		}
	}
}

// Unreachable reports whether a server was silent and cannot be connected to by any path.
func (r *Relays) Unreachable(address string) bool {
	l := r.links[address]
	return l != nil && l.silent && !l.up && l.detour.via == nil
}

func (r *Relays) startWatching() {
	if !r.watching {
		r.watching = true
		r.loop.After(watchInterval, r.watchFunc)
	}
}

func (r *Relays) watch() {
	r.watching = false
	now := r.loop.Now()
	for _, l := range r.links {
		if l.watch(now) {
			r.startWatching()
		}
	}
}
