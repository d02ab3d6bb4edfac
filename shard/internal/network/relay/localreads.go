package relay

import (
	"maps"
	"time"

	"pegasus/netcore/proto"
)

// A local read (proto.Request.Local) has the primary to fall back on. So it never waits for a
// connection, takes no detour, and gives a silent server up long before other requests do.

const (
	// localPingAfter is the silence after which a server with local reads is pinged, and
	// localPatience the one after which they are rejected.
	localPingAfter = watchInterval
	localPatience  = 3 * watchInterval

	// A partition gets no local reads for refusalPause after each refusal that leaves its score at
	// maxRefusalScore. A refusal adds 1 and a result takes resultScore off, so it takes a partition
	// that refuses more than two thirds.
	maxRefusalScore = 16
	resultScore     = 2
	refusalPause    = 100 * time.Millisecond
)

// localReads is a link's knowledge of the local reads at its server.
type localReads struct {
	pending  int                     // sent and unanswered
	refusals map[proto.GPID]refusals // only partitions with a positive score
}

type refusals struct {
	score  int
	latest int64 // loop time
}

// TakesLocalRead reports whether a secondary is likely to answer a local read soon. It connects to
// the server for later reads.
func (r *Relays) TakesLocalRead(address string, g proto.GPID) bool {
	l := r.at(address)
	if l == nil {
		return false
	}
	l.used = r.loop.Now()
	refused := l.local.refusals[g]
	return l.isResponsive() && (refused.score < maxRefusalScore || l.used-refused.latest >= int64(refusalPause))
}

func (l *link) isResponsive() bool {
	return l.up && !l.avoided && !(l.pinged && l.silence.Duration() >= localPatience)
}

// watchLocalReads acts on a silence. The ping tells a slow read from a silent server, and keeps the
// silence counting when the reads are gone.
func (l *link) watchLocalReads() {
	switch {
	case l.local.pending == 0:
	case !l.isResponsive():
		l.failSent(func(c *call) bool { return c.local })
	case l.silence.Duration() >= localPingAfter:
		l.ping()
	}
}

// record scores the reply to a local read.
func (s *localReads) record(g proto.GPID, code proto.ErrCode, now int64) {
	refused := s.refusals[g]
	switch {
	case code != proto.ErrOK:
		s.refusals[g] = refusals{min(refused.score+1, maxRefusalScore), now}
	case refused.score > resultScore:
		s.refusals[g] = refusals{refused.score - resultScore, refused.latest}
	default:
		delete(s.refusals, g)
	}
}

// expire forgets the partitions that are no longer read.
func (s *localReads) expire(now int64) {
	maps.DeleteFunc(s.refusals, func(_ proto.GPID, r refusals) bool { return now-r.latest > int64(wantedFor) })
}
