package server

import (
	"slices"
	"sync"
	"time"

	"pegasus/metasvc/core"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/health/clockhealth"
	"pegasus/netcore/proto"
)

const (
	// decisionPeriod is how often the leader counts votes that have not changed.
	decisionPeriod = 500 * time.Millisecond
	// decisionPause separates the counts for changed votes, which all servers can send at once.
	decisionPause = 10 * time.Millisecond
)

// timekeeping connects the server's Clock to the other servers: every meta server collects their
// votes, the leader counts them, and a follower takes the leader's time. It belongs to the loop.
type timekeeping struct {
	s       *Server
	poll    clustertime.Poll
	decided int64 // loop time
	changed bool  // a vote has changed since then
	echo    int64 // for the answer to the beacon that is being served
	ended   sync.WaitGroup
}

func (t *timekeeping) start() {
	s := t.s
	t.ended.Go(func() { clockhealth.Watch(s.Running, s.Clock, &s.Problems, s.Export, s.Log) })
}

// beacon takes the vote of a replica server. A server asks for the time before its Hello, so it
// only has to be registered.
func (t *timekeeping) beacon(b *proto.NodeBeacon) {
	t.echo = 0
	if b.Clock != nil {
		t.echo = b.Clock.Mono
	}
	if n := t.s.Core.State().Node(b.Node); n != nil {
		t.vote(n.Address.String(), b.Clock)
	}
}

// answer adds the time to the answer to a beacon.
func (t *timekeeping) answer(ack *proto.NodeBeaconAck) { ack.Clock = t.s.Clock.Report(t.echo) }

// probed takes the clock in another meta server's answer to a probe.
func (t *timekeeping) probed(member string, r *proto.ClockReport) {
	t.vote(member, r)
	if leader := &t.s.Leader; leader.Role == core.Following && leader.Address.String() == member {
		t.s.Clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) { k.Follow(now, r) })
	}
}

func (t *timekeeping) vote(server string, r *proto.ClockReport) {
	t.s.Clock.Update(func(now clustertime.Reading, _ *clustertime.Keeper) {
		t.changed = t.poll.Record(now, server, r) || t.changed
	})
	t.tick()
}

func (t *timekeeping) tick() {
	if age := time.Duration(t.s.Loop.Now() - t.decided); age >= decisionPeriod || t.changed && age >= decisionPause {
		t.decide()
	}
}

func (t *timekeeping) decide() {
	s := t.s
	// In a new cluster the replica servers have a say before any time is confirmed.
	if s.Core.Role() != core.Leading || !s.Core.HasNodes() {
		return
	}
	t.decided, t.changed = s.Loop.Now(), false
	self := s.Options.Advertise
	electorate := slices.DeleteFunc(s.Core.ClockVoters(s.Now()), func(address string) bool { return address == self })
	s.Clock.Update(func(now clustertime.Reading, k *clustertime.Keeper) { t.poll.Decide(now, k, self, electorate) })
}
