package sim

import (
	"slices"
	"time"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// The bounds of the cluster time.
const (
	// maxTimeError bounds every confirmed time, apart from drift. The clocks of a majority may
	// disagree by Agreement, and the first answer to a server may be late by Patience.
	maxTimeError = int64(clustertime.Agreement) + patience + syncedError
	// syncedError bounds the time of a server that has been connected to a majority for syncBound.
	// It covers Tolerance, and the drift between two beacons.
	syncedError = 250 * millisecond
	// syncBound covers a vote, a decision, its answer and a dispute.
	syncBound = 6 * second
	// driftShare: a monotonic clock is off by at most this fraction of the time that has passed.
	driftShare = 12

	clockCheckPeriod = 100 * millisecond
)

// clockChecker compares the servers' cluster times with the time that most clocks show.
type clockChecker struct {
	s       *Sim
	servers []watchedServer // by endpoint
	term    int             // of the meta leader
	// agreed is the offset of most clocks from the true time. Until all servers have followed a
	// jump, former is the offset before it.
	agreed, former int64
	jumpedAt       int64 // 0: no jump began a timeline
	syncedAt       int64 // when all running servers last had the right time
	// outvoted: a leader has taken a wrong time from an electorate that lacked enough right clocks.
	// Nothing is promised until all servers have the right time again.
	outvoted  bool
	droppedAt int64 // 0: the table is not dropped
}

type watchedServer struct {
	steadySince int64 // connected to the leader, without a step of its clock
	confirmedIn int   // the life in which its time was last confirmed
	paused      bool  // with its clocks, and so excused until it has the right time
}

func newClockChecker(s *Sim) *clockChecker {
	return &clockChecker{s: s, servers: make([]watchedServer, len(s.clocks))}
}

func abs(v int64) int64 { return max(v, -v) }

// errorOf returns how far a time is ahead of clocks with an offset, in microseconds.
func (c *clockChecker) errorOf(t clustertime.Time, offset int64) int64 {
	return t.Micros - c.s.trueTime() - offset/microsecond
}

func (c *clockChecker) isNear(t clustertime.Time, offset, bound int64) bool {
	return abs(c.errorOf(t, offset)) <= bound/microsecond
}

func (c *clockChecker) isSynced(t clustertime.Time) bool {
	return t.Confirmed && c.isNear(t, c.agreed, syncedError)
}

// bound is the error that a confirmed time may have now.
func (c *clockChecker) bound() int64 {
	if c.s.o.On[FaultDrift] {
		return maxTimeError + (c.s.q.now-c.syncedAt)/driftShare
	}
	return maxTimeError
}

// timeOf returns a server's time and the number of its life, which is 0 if it is down.
func (s *Sim) timeOf(server int) (t clustertime.Time, life int) {
	if server < s.o.Nodes && s.nodes[server].up {
		return s.nodes[server].time(), s.nodes[server].life
	}
	if i := server - s.o.Nodes; i >= 0 && s.metas.metas[i].up {
		return s.metas.metas[i].timekeeping.time(), s.metas.metas[i].life
	}
	return t, 0
}

// watch checks all servers periodically.
func (c *clockChecker) watch() {
	s := c.s
	s.q.after(clockCheckPeriod, c.watch)
	for server := range c.servers {
		if c.term != s.metas.term || !c.isConnected(server) {
			c.servers[server].steadySince = s.q.now
		}
	}
	c.term = s.metas.term
	synced, majority := true, c.hasSteadyMajority()
	for server := range c.servers {
		t, life := s.timeOf(server)
		if life == 0 {
			continue
		}
		c.checkConfirmed(server, t, life)
		if majority && c.isSteady(server) && !c.isSynced(t) {
			s.fail("clock-sync", -1, "after %d s with a majority, the time of server %d is off by %d ms (confirmed: %v)",
				syncBound/second, server, c.errorOf(t, c.agreed)/1000, t.Confirmed)
		}
		// A paused node may have old answers to read.
		synced = synced && c.isSynced(t) && (server >= s.o.Nodes || s.nodes[server].pausedUntil <= s.q.now)
	}
	if synced && majority {
		c.syncedAt, c.former, c.outvoted = s.q.now, c.agreed, false
	}
}

// isConnected reports whether a server exchanges clocks with the leader without delay.
func (c *clockChecker) isConnected(server int) bool {
	s := c.s
	if _, life := s.timeOf(server); life == 0 || c.servers[server].paused || s.metas.leader < 0 {
		return false
	}
	leader := s.metas.metas[s.metas.leader]
	if server >= s.o.Nodes {
		there, back := s.net.link(server, leader.endpoint()), s.net.link(leader.endpoint(), server)
		return server == leader.endpoint() || s.net.open(server, leader.endpoint()) && there.slow+there.delay+back.slow+back.delay == 0
	}
	n := s.nodes[server]
	l := &n.link
	return l.up && l.c != nil && l.c.m == leader && l.roundTrip < 50*millisecond && n.clock()-l.lastAck < 5*s.beaconInterval()/4
}

func (c *clockChecker) isSteady(server int) bool {
	return c.s.q.now-c.servers[server].steadySince >= syncBound
}

// hasSteadyMajority reports whether most hosts have a right clock and only steady servers.
func (c *clockChecker) hasSteadyMajority() bool {
	hosts := c.s.hosts()
	all := len(hosts)
	for server, clock := range c.s.clocks {
		if clock.offset != c.agreed || !c.isSteady(server) {
			hosts = slices.DeleteFunc(hosts, func(host int) bool { return host == clock.host })
		}
	}
	return 2*len(hosts) > all
}

func (c *clockChecker) checkConfirmed(server int, t clustertime.Time, life int) {
	s, w := c.s, &c.servers[server]
	if !t.Confirmed {
		if w.confirmedIn == life {
			s.fail("clock", -1, "server %d has given up a confirmed time", server)
		}
		return
	}
	w.confirmedIn = life
	followed := c.isNear(t, c.agreed, c.bound())
	switch {
	case c.outvoted || w.paused:
	case !followed && !c.isNear(t, c.former, c.bound()):
		s.fail("clock", -1, "the confirmed time of server %d is off by %d ms", server, c.errorOf(t, c.agreed)/1000)
	case followed && c.jumpedAt != 0 && !c.beganAfterJump(t):
		s.fail("timeline", -1, "server %d has followed the jump, but its timeline began %d s ago", server, (t.Micros-t.Since)/1e6)
	}
}

// beganAfterJump reports whether a timeline began between the jump and the present.
func (c *clockChecker) beganAfterJump(t clustertime.Time) bool {
	age, slack := t.Micros-t.Since, c.bound()/microsecond
	return -slack <= age && age <= (c.s.q.now-c.jumpedAt)/microsecond+slack
}

// stepped is told of each step of a host's clock.
func (c *clockChecker) stepped(clock *wallClock) {
	for server := range c.servers {
		if c.s.clocks[server] == clock {
			c.servers[server].steadySince = c.s.q.now
		}
	}
}

// jumped is told before most clocks are set to an offset.
func (c *clockChecker) jumped(offset int64) {
	if abs(offset-c.agreed) > int64(clustertime.MinJump)+maxTimeError {
		c.jumpedAt = c.s.q.now
	}
	c.former, c.agreed = c.agreed, offset
}

// decided is told of the result of each poll.
func (c *clockChecker) decided(t clustertime.Time) {
	if t.Confirmed && !c.isSynced(t) && c.s.o.Scenario == "" && c.mayBeOutvoted() {
		c.outvoted = true
	}
}

// mayBeOutvoted reports whether wrong clocks may be a majority of the electorate, which lacks the
// nodes that are not registered.
func (c *clockChecker) mayBeOutvoted() bool {
	s, right, wrong := c.s, map[int]bool{}, map[int]bool{}
	for server, clock := range s.clocks {
		if clock.wasWrong {
			wrong[clock.host] = true
		} else if server >= s.o.Nodes || s.registers.state.Node(s.nodes[server].name) != nil {
			right[clock.host] = true
		}
	}
	return len(wrong) > len(right)
}

// mayBeWrong reports whether nothing is promised about a node's time. A provisional time is the
// estimate of a minority, whose clocks may all be wrong.
func (c *clockChecker) mayBeWrong(n *node) bool {
	return c.outvoted || n.keeper.Report(n.reading(), 0).Status == proto.ClockProvisional
}

// stamped is told of the timestamp of each new mutation.
func (c *clockChecker) stamped(r *replica, timestamp int64) {
	limit := c.s.trueTime() + (max(c.agreed, c.former)+c.bound())/microsecond
	if c.mayBeWrong(r.n) {
		return
	}
	if timestamp > max(limit, r.machine.Timestamp()+1) {
		c.s.fail("timestamp", r.part, "node %d gives a mutation a timestamp %d ms in the future",
			r.n.id, (timestamp-c.s.trueTime()-c.agreed/microsecond)/1000)
	}
}

// committed is told of each entry of the metas' journal.
func (c *clockChecker) committed() {
	s := c.s
	switch a := s.table(); {
	case a != nil && a.Info.Status != proto.AppDropped:
		c.droppedAt = 0
	case a != nil && c.droppedAt == 0:
		c.droppedAt = s.q.now
	case a == nil && c.droppedAt != 0:
		// An expiry after the deletion delay of a jump would be right, but no run waits that long.
		if held := s.q.now - c.droppedAt; held < holdSeconds*second-c.bound() {
			s.fail("dropped", -1, "the table has expired %v after its drop", time.Duration(held))
		}
	}
}
