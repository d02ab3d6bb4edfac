package redisport

import (
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/observability/readiness"
	"pegasus/shard/internal/redis/sentinel"
	"pegasus/shard/internal/request/session"
)

// Sentinel applies the rules of package sentinel to a server. Its methods belong to the loop that
// owns the leases and the meta link. The zero value is that of a server without a Redis port.
type Sentinel struct {
	port    *Port
	leases  *transport.Leases
	clock   func() int64
	brokers *Brokers
	chooser *sentinel.Chooser
	master  sentinel.Server // the last that was named
}

// NewSentinel returns the Sentinel of a port. clock, grace and beacon are those of the leases.
func NewSentinel(p *Port, brokers *Brokers, leases *transport.Leases, clock func() int64, grace, beacon time.Duration) Sentinel {
	p.Sentinel.View.Store(&sentinel.View{Self: p.config.Node})
	chooser := sentinel.NewChooser(p.config.Node, p.config.Advertised, p.offer, grace, beacon)
	p.Directory.Store(chooser.Directory())
	return Sentinel{port: p, leases: leases, clock: clock, brokers: brokers, chooser: chooser}
}

// Start begins the periodic observations.
func (s *Sentinel) Start(timers health.Timers) {
	if s.port == nil {
		return
	}
	var tick func()
	tick = func() {
		s.observe()
		timers.AtMultiple(readiness.Period, tick)
	}
	tick()
}

// Offer returns the report for a beacon to the meta leader, or nil.
func (s *Sentinel) Offer() *proto.RedisOffer {
	if s.port == nil {
		return nil
	}
	offer := s.chooser.Offer()
	return &offer
}

// SetNodes applies the meta leader's list of servers at once, so that clients hear of a drain
// before it ends.
func (s *Sentinel) SetNodes(nodes []proto.PeerNode, complete bool) {
	if s.port != nil && len(nodes) > 0 {
		s.chooser.OldReleases = s.port.ClusterVersion() < clusterversion.AnnouncedRedisAddresses
		s.chooser.SetNodes(nodes, complete)
		s.port.Directory.Store(s.chooser.Directory())
		s.observe()
	}
}

func (s *Sentinel) observe() {
	now := s.clock()
	view := s.chooser.Observe(sentinel.Observation{
		Now: now, Time: s.port.config.Clock.Now().UnixMicro(), State: s.port.Readiness(),
		Contact: func(node proto.NodeID) sentinel.Contact {
			switch watched, answering, lost := s.leases.ContactWith(node, now); {
			case lost:
				return sentinel.Silent
			case answering:
				return sentinel.Answering
			case watched:
				return sentinel.Overdue
			}
			return sentinel.Unknown
		},
	})
	s.port.Sentinel.View.Store(view)
	master, ok := view.Master()
	if ok && master.Node != view.Self && s.port.Sentinel.Asked.Load() {
		// In a large cluster only these servers watch the master, which spares it many beacons.
		s.leases.Want(master.Node)
	}
	if ok && master != s.master {
		if s.master.Port != 0 {
			s.announce(s.master, master)
		}
		s.master = master
	}
}

// announce notifies the subscribers of all loops. Switches are too rare to keep a list of them.
func (s *Sentinel) announce(from, to sentinel.Server) {
	notify := func(conn *loop.Session) {
		if state, ok := conn.State.(*session.State); ok {
			if front, ok := state.Front.(interface{ client() *Client }); ok {
				front.client().Conn.AnnounceMaster(from, to)
			}
		}
	}
	for _, b := range s.brokers.all {
		b.Auth.Loop.Post(func() { b.Auth.Loop.EachSession(notify) })
	}
}

// client returns the Client that a session's front embeds.
func (r *Client) client() *Client { return r }
