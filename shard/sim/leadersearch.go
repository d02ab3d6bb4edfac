package sim

import (
	"slices"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// The times after which package metalink looks for another leader, with the default settings.
const (
	beaconOverdue = metaSilent / 6
	helloOverdue  = metaSilent / 3
)

// omitted is the delay of a meta that a search must not ask.
const omitted = -1

// leaderSearch is a model of the search of package metalink: it asks all metas at once, with a
// beacon without a Hello, until one of them leads.
type leaderSearch struct {
	link  *metaLink
	conns []*conn
}

// beaconInterval is the time between two beacons of a node to the meta leader.
func (s *Sim) beaconInterval() int64 {
	if s.o.Scenario != "" {
		return second
	}
	return metaBeacon
}

// startSearch looks for the leader, unless a search is under way. The meta of the last connection
// is asked after delay.
func (l *metaLink) startSearch(delay int64) {
	if l.search != nil {
		return
	}
	l.search = &leaderSearch{link: l}
	for _, m := range l.n.s.metas.metas {
		if m != l.last {
			l.search.visitAfter(0, m)
		} else if delay != omitted {
			l.search.visitAfter(delay, m)
		}
	}
}

func (l *metaLink) endSearch() {
	l.overdueAt = 0
	if l.search != nil {
		for _, c := range l.search.conns {
			c.broken()
		}
		l.search = nil
	}
}

// after runs do unless the search has ended by then.
func (ls *leaderSearch) after(d int64, do func()) {
	ls.link.n.after(d, func() {
		if ls.link.search == ls {
			do()
		}
	})
}

func (ls *leaderSearch) visitAfter(d int64, m *meta) {
	n := ls.link.n
	s, redialPause := n.s, n.s.beaconInterval()/2
	ls.after(d, func() {
		switch {
		case !s.net.reachable(n.id, m.endpoint()):
			ls.visitAfter(dialTimeout+redialPause, m)
		case !m.up || !s.net.reliable(n.id, m.endpoint(), func() {}):
			ls.visitAfter(redialPause, m)
		default:
			s.links++
			c := &conn{link: s.links, n: n, life: n.life, m: m, metaLife: m.life, open: true, search: ls}
			m.conns[c.link], ls.conns = c, append(ls.conns, c)
			ls.ask(c)
		}
	})
}

func (ls *leaderSearch) ask(c *conn) {
	answers := c.answers
	c.toMeta(proto.PeerBeacon, 0, proto.Marshal(nil, &proto.NodeBeacon{Node: c.n.name, Incarnation: int64(c.life), Clock: c.vote()}))
	ls.after(metaSilent, func() {
		if c.answers == answers {
			c.broken()
			ls.redial(c)
		}
	})
}

func (ls *leaderSearch) answered(c *conn, body []byte) {
	var ack proto.NodeBeaconAck
	if err := proto.Unmarshal(body, &ack); err != nil {
		invariant.Assertf(false, "answer to a search: %v", err)
	}
	c.answers++
	c.takeTime(&ack)
	awaitsTime := c.n.wantsTime() && !c.n.cluster.IsZero()
	switch now := c.n.clock(); {
	case c.waitsUntil == 0 && !fromLeader(&ack):
		ls.after(c.n.s.beaconInterval()/5, func() { ls.ask(c) })
	case awaitsTime && c.waitsUntil == 0:
		c.waitsUntil = now + patience + timePause
		ls.ask(c)
	case awaitsTime && now <= c.waitsUntil:
		ls.after(timePause, func() { ls.ask(c) })
	default:
		ls.release(c)
		ls.link.adopt(c)
	}
}

// redial replaces a connection that has ended.
func (ls *leaderSearch) redial(c *conn) {
	if c.search == ls {
		ls.release(c)
		ls.visitAfter(c.n.s.beaconInterval()/2, c.m)
	}
}

func (ls *leaderSearch) release(c *conn) {
	c.search, ls.conns = nil, slices.DeleteFunc(ls.conns, func(o *conn) bool { return o == c })
}
