package sim

import (
	"fmt"
	"slices"

	"pegasus/metasvc/core"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// Epoch is the true time at the start of a run, in microseconds since 1970.
const Epoch = int64(1_800_000_000_000_000)

// Times of the exchange of clocks, as on real servers.
const (
	probePeriod    = 500 * millisecond // between meta servers
	decisionPeriod = 500 * millisecond // between two counts of unchanged votes
	decisionPause  = 10 * millisecond  // between two counts of changed votes
	timePause      = 50 * millisecond  // between two questions for a confirmed time
	patience       = int64(clustertime.Patience)
)

// wallClock is the wall clock of a host. A time daemon holds it at the right speed.
type wallClock struct {
	host   int
	offset int64 // from the true time, in nanoseconds
	// wasWrong stays set, because a wrong vote or estimate can outlast the correction.
	wasWrong bool
}

// newWallClocks returns the clock of each server, by endpoint.
func newWallClocks(o *Options) []*wallClock {
	clocks := make([]*wallClock, o.Nodes+o.Metas)
	for server := range clocks {
		switch {
		case server >= o.Nodes && o.Hosts == MetasBesideNodes:
			clocks[server] = clocks[server-o.Nodes]
		case server >= o.Nodes && o.Hosts == MetasBesideFirstNode:
			clocks[server] = clocks[0]
		default:
			clocks[server] = &wallClock{host: server}
		}
	}
	return clocks
}

// trueTime is in microseconds since 1970.
func (s *Sim) trueTime() int64 { return Epoch + s.q.now/microsecond }

// SetClock puts the wall clock of a server's host offset nanoseconds ahead of the true time. The
// servers are the nodes, then the metas.
func (s *Sim) SetClock(server int, offset int64) {
	c := s.clocks[server]
	s.note("the clock of host %d is set %d ms ahead", int64(c.host), offset/millisecond)
	c.offset, c.wasWrong = offset, c.wasWrong || offset != 0
	s.clockCheck.stepped(c)
}

// reading pairs a server's monotonic clock, in nanoseconds, with its wall clock.
func (s *Sim) reading(server int, mono int64) clustertime.Reading {
	return clustertime.Reading{Mono: 1 + mono/microsecond, Wall: s.trueTime() + s.clocks[server].offset/microsecond}
}

// voterName names a server by its host. In the simulated addresses only the ports differ.
func (s *Sim) voterName(server int) string {
	return fmt.Sprintf("host%d:%d", s.clocks[server].host, server)
}

// serverAt returns the endpoint of an address, or -1.
func (s *Sim) serverAt(address string) int { return slices.Index(s.addresses, address) }

func (n *node) reading() clustertime.Reading { return n.s.reading(n.id, n.clock()) }

func (n *node) time() clustertime.Time { return n.keeper.Time(n.reading()) }

// timestamp returns the timestamp for the replica's next mutation.
func (r *replica) timestamp() int64 {
	timestamp := max(r.n.time().Micros, r.machine.Timestamp()+1)
	r.n.s.clockCheck.stamped(r, timestamp)
	return timestamp
}

// vote returns the node's report for a beacon.
func (c *conn) vote() *proto.ClockReport {
	now := c.n.reading()
	return c.n.keeper.Report(now, c.metaClock.Echo(now))
}

// takeTime takes the answer to a beacon.
func (c *conn) takeTime(ack *proto.NodeBeaconAck) {
	now := c.n.reading()
	c.metaClock.Heard(now, ack.Clock)
	if fromLeader(ack) {
		c.n.keeper.Follow(now, ack.Clock)
	}
}

func fromLeader(ack *proto.NodeBeaconAck) bool {
	return ack.Err != proto.ErrForwardToOthers && ack.Err != proto.ErrServiceNotActive
}

// wantsTime reports whether a node sends extra beacons to settle its time. It does so only in runs
// with clock steps, since any further message would change the recorded seeds of the other runs.
func (n *node) wantsTime() bool { return n.s.o.On[FaultClockStep] && !n.keeper.Settled() }

// timekeeping is a meta's part in the cluster time, as in the meta server: every meta collects
// votes, the leader counts them, and a follower takes the leader's time from its probes.
type timekeeping struct {
	m       *meta
	keeper  clustertime.Keeper
	poll    clustertime.Poll
	decided int64 // on the meta's clock
	changed bool  // a vote has changed since then
	echo    int64 // for the answer to the beacon that is being served
	lost    int64 // time for which the host was paused with its monotonic clock
}

func (t *timekeeping) reading() clustertime.Reading {
	return t.m.group.s.reading(t.m.endpoint(), t.m.clock()-t.lost)
}

func (t *timekeeping) time() clustertime.Time { return t.keeper.Time(t.reading()) }

func (t *timekeeping) report(echo int64) *proto.ClockReport {
	return t.keeper.Report(t.reading(), echo)
}

// beacon takes the vote of a registered node.
func (t *timekeeping) beacon(from *node, b *proto.NodeBeacon) {
	t.echo = b.Clock.Mono
	if t.m.core.State().Node(b.Node) != nil {
		t.vote(from.id, b.Clock)
	}
}

func (t *timekeeping) vote(server int, r *proto.ClockReport) {
	t.changed = t.poll.Record(t.reading(), t.m.group.s.voterName(server), r) || t.changed
	t.tick()
}

func (t *timekeeping) tick() {
	if age := t.m.clock() - t.decided; age >= decisionPeriod || t.changed && age >= decisionPause {
		t.decide()
	}
}

func (t *timekeeping) decide() {
	m, s := t.m, t.m.group.s
	if m.core.Role() != core.Leading || !m.core.HasNodes() {
		return
	}
	t.decided, t.changed = m.clock(), false
	var electorate []string
	for _, address := range m.core.ClockVoters(m.now()) {
		if server := s.serverAt(address); server >= 0 && server != m.endpoint() {
			electorate = append(electorate, s.voterName(server))
		}
	}
	t.poll.Decide(t.reading(), &t.keeper, s.voterName(m.endpoint()), electorate)
	s.clockCheck.decided(t.time())
}

// probe asks the other metas for their clocks, until this life of the meta ends.
func (t *timekeeping) probe() {
	m, life := t.m, t.m.life
	alive := func() bool { return m.up && m.life == life }
	for _, other := range m.group.metas {
		if other == m {
			continue
		}
		sent := t.reading().Mono
		m.sendProbe(other, func() {
			r := other.timekeeping.report(sent)
			other.sendProbe(m, func() {
				if alive() {
					t.probed(other, r)
				}
			})
		})
	}
	m.group.s.q.after(probePeriod, func() {
		if alive() {
			t.probe()
		}
	})
}

func (t *timekeeping) probed(other *meta, r *proto.ClockReport) {
	t.vote(other.endpoint(), r)
	if t.m.core.Role() == core.Following && t.m.group.leader == other.id {
		t.keeper.Follow(t.reading(), r)
	}
}

// sendProbe carries a probe or its answer. It draws no random number, so probes leave the rest of a
// run unchanged.
func (m *meta) sendProbe(to *meta, arrive func()) {
	s := m.group.s
	if l := s.net.link(m.endpoint(), to.endpoint()); !l.blocked && !l.cut {
		s.q.after(100*microsecond+l.delay+l.slow, func() {
			if to.up {
				arrive()
			}
		})
	}
}
