// Package portcheck tries the paths that clients and repairs need, but that beacons do not use: the
// copy ports and Redis ports of other servers, and the forwarding of this server's Redis port.
//
// The replica servers check each other, because firewalls treat the meta servers differently. Each
// tries a few peers per round, starting with its successors in the order of the node IDs, so the
// first round covers every port and the cost per server does not grow with the cluster.
//
// A failure counts only while the other end answers beacons. Servers that are down, paused or cut
// off have other entries in the problem list.
package portcheck

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/readiness"
)

const (
	// DefaultInterval is the pause between rounds, and the time for which a check must fail before
	// it is reported.
	DefaultInterval = 10 * time.Second
	// retriesPerInterval shortens the pause while a failure is unconfirmed or no forward succeeds.
	retriesPerInterval = 5
	// Timeout bounds one check.
	Timeout = 3 * time.Second
	// peersPerRound are tried in addition to those that have failed or that a learner copies from.
	peersPerRound = 3
)

// Peer is another replica server.
type Peer struct {
	proto.PeerNode
	// Silent is set if the peer is sent beacons and does not answer them.
	Silent bool
	// Lease changes with every answer to a beacon.
	Lease int64
}

// View is a server's knowledge of its cluster.
type View struct {
	Peers []Peer
	Meta  bool // the meta leader has answered recently
}

// Server is the replica server that a Checker works for. Its functions may block.
type Server struct {
	Node    proto.NodeID
	Address string // as advertised
	// View also makes the server exchange beacons with the given peers.
	View func(watch []proto.NodeID) View
	// CopyPort and RedisPort try the port at an address.
	CopyPort, RedisPort func(ctx context.Context, address string) error
	// Routes queries the table of Redis database 0, and Forward sends a request like the Redis
	// port. Both are nil on a server without that port.
	Routes  func(ctx context.Context) (*proto.QueryCfgResponse, error)
	Forward func(address string, req *proto.Request) error
	Logger  *zap.Logger
}

// Checker runs the checks of one server. The zero value reports nothing. Its methods may be called
// from any goroutine.
type Checker struct {
	result atomic.Pointer[result]

	mu      sync.Mutex
	copying map[proto.GPID]proto.NodeID // the source of each checkpoint that is being fetched
}

// result is the immutable outcome of the rounds so far.
type result struct {
	problems   []proto.Problem
	forwarding readiness.Forwarding
	forwarded  bool
}

func (c *Checker) latest() result {
	if r := c.result.Load(); r != nil {
		return *r
	}
	return result{}
}

// Problems returns the confirmed failures. The caller must not change them.
func (c *Checker) Problems() []proto.Problem { return c.latest().problems }

// Forwarding returns the facts for the readiness of the server.
func (c *Checker) Forwarding() readiness.Forwarding { return c.latest().forwarding }

// Forwarded reports whether a peer has answered a forwarded request in the latest round.
func (c *Checker) Forwarded() bool { return c.latest().forwarded }

// BeginCopy includes the source of a learner's checkpoint in all rounds until EndCopy.
func (c *Checker) BeginCopy(g proto.GPID, source proto.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copying == nil {
		c.copying = map[proto.GPID]proto.NodeID{}
	}
	c.copying[g] = source
}

// EndCopy undoes BeginCopy, if it was called.
func (c *Checker) EndCopy(g proto.GPID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.copying, g)
}

// copies returns the partitions that are being copied, by source.
func (c *Checker) copies() map[proto.NodeID][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	bySource := map[proto.NodeID][]string{}
	for g, source := range c.copying {
		bySource[source] = append(bySource[source], g.String())
	}
	return bySource
}

// Run checks until ctx ends.
func (c *Checker) Run(ctx context.Context, s Server, interval time.Duration) {
	r := runner{Server: s, cursor: s.Node, failures: failures{confirmAfter: interval, logger: s.Logger}}
	for pause := interval / retriesPerInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		next := r.round(ctx, c.copies())
		if ctx.Err() != nil {
			return
		}
		c.result.Store(next)
		pause = interval
		if r.failures.unconfirmed() || !r.stuckSince.IsZero() {
			pause /= retriesPerInterval
		}
	}
}

// runner is the state of Checker.Run.
type runner struct {
	Server
	cursor     proto.NodeID // the last peer of the rotation
	failures   failures
	routes     routes
	queries    int64     // of the routes
	stuckSince time.Time // the first of the consecutive rounds in which all forwards failed
}

func (r *runner) round(ctx context.Context, copies map[proto.NodeID][]string) *result {
	failing := r.failures.peers()
	view := r.View(failing)
	var checks []check
	if r.Routes != nil && view.Meta && !time.Now().Before(r.routes.due) {
		checks = append(checks, r.checkRoutes(ctx, len(view.Peers)))
	}
	for _, p := range r.choose(view.Peers, failing, copies) {
		checks = append(checks, r.checksOf(p)...)
	}
	var all sync.WaitGroup
	for i := range checks {
		if c := &checks[i]; c.try != nil {
			all.Go(func() { c.err = withTimeout(ctx, c.try) })
		}
	}
	all.Wait()
	if ctx.Err() == nil {
		r.failures.update(checks)
	}
	res := &result{problems: r.failures.problems(copies)}
	res.forwarded, res.forwarding = r.judgeForwarding(view, checks)
	return res
}

func withTimeout(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return try(ctx)
}

// choose returns the peers of a round.
func (r *runner) choose(peers []Peer, failing []proto.NodeID, copies map[proto.NodeID][]string) (chosen []Peer) {
	peers = slices.DeleteFunc(slices.Clone(peers), func(p Peer) bool { return !p.Alive || p.Silent })
	slices.SortFunc(peers, func(a, b Peer) int { return slices.Compare(a.Node[:], b.Node[:]) })
	first := max(0, slices.IndexFunc(peers, func(p Peer) bool { return slices.Compare(p.Node[:], r.cursor[:]) > 0 }))
	for i, p := range slices.Concat(peers[first:], peers[:first]) {
		if i < peersPerRound {
			r.cursor = p.Node
		} else if copies[p.Node] == nil && !slices.Contains(failing, p.Node) {
			continue
		}
		chosen = append(chosen, p)
	}
	return chosen
}

func (r *runner) checksOf(p Peer) (checks []check) {
	add := func(kind kind, address string, try func(context.Context, string) error) {
		checks = append(checks, check{
			target: target{kind, p.Node, p.Incarnation, address}, witness: p.Lease,
			try: func(ctx context.Context) error { return try(ctx, address) },
		})
	}
	if p.Transfer.IsValid() {
		add(copyPort, p.Transfer.String(), r.CopyPort)
	}
	if p.Redis != nil && p.Redis.Checkable {
		add(redisPort, proto.NewHostPort(p.Address.Host, uint16(p.Redis.Port)).String(), r.RedisPort)
	}
	if r.Forward != nil {
		req := r.routes.request(p.Address.String())
		add(forward, p.Address.String(), func(_ context.Context, address string) error { return r.Forward(address, req) })
	}
	return checks
}

// judgeForwarding reports whether a forward of the round succeeded, and the facts for readiness.
func (r *runner) judgeForwarding(view View, checks []check) (forwarded bool, f readiness.Forwarding) {
	tried := slices.ContainsFunc(checks, func(c check) bool { return c.kind == forward })
	forwarded = slices.ContainsFunc(checks, func(c check) bool { return c.kind == forward && c.err == nil })
	if !tried || forwarded {
		r.stuckSince = time.Time{}
	} else if r.stuckSince.IsZero() {
		r.stuckSince = time.Now()
	}
	// With routes from an earlier query, the Redis port works until the primaries move.
	unrouted := !r.routes.known && r.failures.confirmed(routeQuery)
	stuck := !r.stuckSince.IsZero() && time.Since(r.stuckSince) >= r.failures.confirmAfter
	f.Failing = unrouted || stuck && r.failures.confirmed(forward)
	f.Useless = unrouted || r.routes.needsForwarding
	f.PeerForwards = view.Meta && slices.ContainsFunc(view.Peers, func(p Peer) bool {
		return p.Alive && !p.Silent && !p.Draining && p.Redis != nil && p.Redis.Since != 0 && p.Redis.Forwards
	})
	return forwarded && r.routes.known, f
}
