package sim

import (
	"slices"

	"pegasus/netcore/health/linkhealth"
	"pegasus/netcore/proto"
)

// Partial faults act on packets, and a server sees them through TCP: nothing is lost or reported,
// but a connection stands still until its oldest segment gets through or it is redialled.

const (
	// Linux doubles the retransmission timeout from the first to the second.
	minRetransmit = 200 * millisecond
	maxRetransmit = 120 * second
	// mtu is the size above which a message needs a full-size packet.
	mtu = 1400
	// The defaults of a replica server.
	dialTimeout                = second
	minDialPause, maxDialPause = 50 * millisecond, second
)

// path is the condition of the packets in one direction between two endpoints.
type path struct {
	cut        bool  // all are dropped
	dropsLarge bool  // those of full size are dropped
	loss       int   // percent
	repaired   int   // percent of the losses, by a fast retransmission that costs no time
	delay      int64 // of each
}

// impairment is a condition of some paths.
type impairment struct {
	path
	affects func(from, to int) bool
}

// impair adds a condition to the paths that it affects, until end is called or the network heals.
func (w *network) impair(p path, affects func(from, to int) bool) (end func()) {
	added := &impairment{p, affects}
	w.impairments = append(w.impairments, added)
	w.combineImpairments()
	return func() {
		w.impairments = slices.DeleteFunc(w.impairments, func(i *impairment) bool { return i == added })
		w.combineImpairments()
	}
}

func (w *network) combineImpairments() {
	for from := range w.n {
		for to := range w.n {
			var p path
			for _, i := range w.impairments {
				if from != to && i.affects(from, to) {
					p = path{p.cut || i.cut, p.dropsLarge || i.dropsLarge, max(p.loss, i.loss), max(p.repaired, i.repaired), p.delay + i.delay}
				}
			}
			w.link(from, to).path = p
		}
	}
}

// reachable reports whether a handshake between two endpoints can complete.
func (w *network) reachable(a, b int) bool { return !w.link(a, b).cut && !w.link(b, a).cut }

// open reports whether two endpoints can exchange messages of any size.
func (w *network) open(a, b int) bool {
	there, back := w.link(a, b), w.link(b, a)
	return w.reachable(a, b) && !there.blocked && !back.blocked && !there.dropsLarge && !back.dropsLarge
}

// isLarge reports whether a replication message of a size needs full-size packets. The model's
// values are tiny, so the batch of every fourth decree stands for a large one.
func (w *network) isLarge(m *proto.ReplMessage, size int) bool {
	return size > mtu || !w.smallWrites && len(m.Batch) > 0 && m.Decree%4 == 0
}

// drops decides the fate of one packet.
func (w *network) drops(l *link, large bool) bool {
	return l.cut || large && l.dropsLarge || l.loss > 0 && w.s.rng.IntN(100) < l.loss
}

// repairs decides whether a lost packet is retransmitted at once.
func (w *network) repairs(l *link, large bool) bool {
	return l.repaired > 0 && !l.cut && !(large && l.dropsLarge) && w.s.rng.IntN(100) < l.repaired
}

// stream is one direction of a TCP connection.
type stream struct {
	// forgotten: a firewall has lost the connection's state, and drops its packets for good.
	forgotten bool
	held      []segment // behind a lost packet
	resets    int       // tells a retransmission timer that its connection is gone

	timeouts       int  // of the oldest held segment
	replicates     bool // a replication message is among the held ones
	segments, lost int  // since they were last read
}

type segment struct {
	large    bool
	transmit func()
}

// write calls transmit when the segment and all before it have got past the path's condition.
func (w *network) write(l *link, st *stream, large bool, transmit func()) {
	dropped := w.drops(l, large)
	st.segments++
	if dropped {
		st.lost++
	}
	switch {
	case st.forgotten:
	case len(st.held) > 0:
		st.held = append(st.held, segment{large, transmit})
	case dropped && !w.repairs(l, large):
		st.held = append(st.held, segment{large, transmit})
		w.retransmit(l, st, minRetransmit)
	default:
		transmit()
	}
}

func (w *network) retransmit(l *link, st *stream, timeout int64) {
	resets := st.resets
	w.s.q.after(timeout, func() {
		if st.resets != resets || st.forgotten {
			return
		}
		st.segments++
		if w.drops(l, st.held[0].large) {
			st.lost++
			st.timeouts++
		} else {
			st.timeouts = 0
			for len(st.held) > 0 && !(st.held[0].large && l.dropsLarge) {
				next := st.held[0]
				st.held = st.held[1:]
				next.transmit()
			}
		}
		if len(st.held) > 0 {
			w.retransmit(l, st, min(2*timeout, maxRetransmit))
		} else {
			st.replicates = false
		}
	})
}

// holdsBack reports whether a message is dropped because its connection is new and keeps getting
// blocked: small messages must pass first.
func (w *network) holdsBack(from, to int, m *proto.ReplMessage) bool {
	return to >= 0 && w.s.q.now < w.link(from, to).holdsUntil && (m.Type == proto.ReplPrepare || m.Type == proto.ReplLearnData)
}

// sentReplication is told of each replication message, after it was written.
func (w *network) sentReplication(from, to int) {
	if to >= 0 {
		st := &w.link(from, to).peer
		st.replicates = len(st.held) > 0
	}
}

// reset ends the connection; its unsent segments are lost.
func (st *stream) reset() { *st = stream{resets: st.resets + 1} }

// redial replaces the connection that carries the messages of a node to another one, as package
// peer does. Messages are dropped until the new connection is up.
func (n *node) redial(to int) {
	l := n.s.net.link(n.id, to)
	if l.dialing {
		return
	}
	l.peer.reset()
	relapsed := l.redialledAt != 0 && n.s.q.now-l.redialledAt < int64(linkhealth.BlockedAgain)
	l.dialing, l.redialledAt = true, n.s.q.now
	n.dial(to, minDialPause, relapsed)
}

// checkDelivery redials the connections on which replication messages keep timing out, as package
// transport does.
func (n *node) checkDelivery() {
	for _, peer := range n.s.nodes {
		if st := &n.s.net.link(n.id, peer.id).peer; st.replicates && linkhealth.Delivery.Undelivered(st.timeouts) {
			n.s.noteNode(n, "redials %d, which acknowledges no data", int64(peer.id))
			n.redial(peer.id)
		}
	}
	n.after(int64(linkhealth.DeliveryPeriod), n.checkDelivery)
}

func (n *node) dial(to int, pause int64, relapsed bool) {
	w, l := n.s.net, n.s.net.link(n.id, to)
	if !w.reachable(n.id, to) {
		n.after(dialTimeout+pause-n.s.rng.Int64N(pause/2), func() { n.dial(to, min(2*pause, maxDialPause), relapsed) })
		return
	}
	n.after(l.delay+w.link(to, n.id).delay, func() {
		l.dialing = false
		if relapsed {
			l.holdsUntil = n.s.q.now + int64(linkhealth.SmallMessagesFirst)
		}
		w.reconnect(n.id, to)
		n.leases.BeaconSoon(n.s.nodes[to].name)
		n.beacon()
	})
}

// closeConnections ends the connections of a process that has died. Its peers are told by a reset.
func (w *network) closeConnections(n *node) {
	for _, o := range w.s.nodes {
		out := w.link(n.id, o.id)
		out.peer.reset()
		out.dialing, out.redialledAt, out.holdsUntil = false, 0, 0
		if w.reachable(n.id, o.id) {
			w.link(o.id, n.id).peer.reset()
		}
	}
}
