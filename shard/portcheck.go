package shard

import (
	"cmp"
	"context"
	"net"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/transfer"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/observability/portcheck"
)

// startPortChecks connects package portcheck to the dialers and relays that real requests use.
func (n *Node) startPortChecks() {
	if n.opts.CheckInterval < 0 {
		return
	}
	s := portcheck.Server{
		Node: n.id, Address: n.advertised.String(), View: n.viewPeers, RedisPort: n.tryRedisPort, Logger: n.logger,
		CopyPort: func(ctx context.Context, address string) error { return transfer.Probe(ctx, address, n.fetchOptions()) },
	}
	if n.redis != nil {
		s.Forward = n.tryForward
		s.Routes = func(ctx context.Context) (*proto.QueryCfgResponse, error) {
			return n.home.QueryRouting(ctx, n.opts.Metas, n.redis.Databases()[0])
		}
	}
	n.problems.Watch(n.checks.Problems)
	n.watching.Go(func() { n.checks.Run(n.life, s, cmp.Or(n.opts.CheckInterval, portcheck.DefaultInterval)) })
}

// fromFirstLoop runs ask on the loop that owns the leases, and waits for its answer. It returns the
// zero value if the server stops first.
func fromFirstLoop[T any](n *Node, ask func(sh *Shard, answer func(T))) (result T) {
	answers := make(chan T, 1)
	n.shards[0].call(func() { ask(n.shards[0], func(v T) { answers <- v }) })
	select {
	case result = <-answers:
	case <-n.life.Done():
	}
	return result
}

func (n *Node) viewPeers(watch []proto.NodeID) portcheck.View {
	return fromFirstLoop(n, func(sh *Shard, answer func(portcheck.View)) {
		view, now := portcheck.View{Meta: n.link.AnsweredWithin(max(2*n.opts.BeaconInterval, health.MinMetaSilence))}, n.leases.now()
		for _, id := range sh.peers.Nodes() {
			if info, ok := sh.peers.Node(id); ok {
				watched, answering, _ := n.leases.ContactWith(id, now)
				view.Peers = append(view.Peers, portcheck.Peer{PeerNode: info, Silent: watched && !answering, Lease: n.leases.End(id)})
			}
		}
		for _, id := range watch {
			n.leases.Want(id)
		}
		answer(view)
	})
}

// tryForward needs no context, because the request has a timeout.
func (n *Node) tryForward(address string, req *proto.Request) error {
	return fromFirstLoop(n, func(sh *Shard, answer func(error)) { sh.relays.Probe(address, req, answer) })
}

// tryRedisPort sends no command, which would show in MONITOR and in the statistics of commands.
func (n *Node) tryRedisPort(ctx context.Context, address string) error {
	conn, err := n.opts.connect(ctx, address)
	if err == nil {
		_ = conn.Close() // the port has answered
	}
	return err
}

// redisOffer returns the report on the Redis port for a beacon to the meta leader, or nil.
func (n *Node) redisOffer() *proto.RedisOffer {
	offer := n.sentinel.Offer()
	if offer != nil {
		offer.Checkable, offer.Forwards = n.opts.redisOnAdvertisedHost(), n.checks.Forwarded()
	}
	return offer
}

// redisOnAdvertisedHost reports whether the Redis port listens where other servers reach this one.
// A port with its own announced address may be open only to a gateway.
func (o *Options) redisOnAdvertisedHost() bool {
	if o.Redis.Advertise != "" {
		return false
	}
	hostOf := func(address string) string {
		host, _, _ := net.SplitHostPort(address) // Start has validated the addresses
		return host
	}
	host := hostOf(o.Redis.Listen)
	return host == "" || net.ParseIP(host).IsUnspecified() || host == hostOf(o.Listen) || host == hostOf(o.Advertise)
}
