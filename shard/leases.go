package shard

import (
	"time"

	"pegasus/netcore/clustertime/boottime"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/transport"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/watchdog"
)

// nodeLeases are the leases of the server with their clock. It implements transport.Server.
type nodeLeases struct {
	*transport.Leases
	base   int64
	stalls *watchdog.Watchdog // ends them when a disk stalls
	node   *Node
}

func (n *Node) newLeases() *nodeLeases {
	l := &nodeLeases{base: boottime.Nanos(), node: n}
	l.stalls = watchdog.New(watchdog.Config{
		Node: n.id, Incarnation: n.incarnation, Clock: l.now, Time: n.clock.Now,
		Pending: func(now int64, list []watchdog.Operation) []watchdog.Operation {
			return watchdog.AppendPending(list, now, n.space, l.logWrites)
		},
		Probe: func(often bool) { n.space.ProbeOften(often) },
		Metas: n.metas.All,
		Dial:  n.opts.dialer(), Logger: n.logger,
	})
	l.Leases = transport.NewLeases(n.id, n.incarnation, n.opts.Timing, n.opts.Crowd, l.now, l)
	return l
}

// now returns nanoseconds that never go back and count while the machine is suspended, the same for
// all shards.
func (l *nodeLeases) now() int64 { return boottime.Nanos() - l.base + 1 }

// logWrites yields the start of each shard's current log write, or 0.
func (l *nodeLeases) logWrites(yield func(int64) bool) {
	for _, sh := range l.node.shards {
		if !yield(sh.log.Began()) {
			return
		}
	}
}

// Mute reports whether the server is in no state to keep leases; see package watchdog.
func (l *nodeLeases) Mute(int64) bool { return l.stalls.Verdict().Withdrawn }

// DiskFull reports whether other servers must refuse the writes that need this one.
func (l *nodeLeases) DiskFull() (full, takesDeletes bool) {
	space := l.node.space
	worst := space.LogsShortage()
	for _, sh := range l.node.shards {
		worst = max(worst, min(space.Worst(), datadir.Shortage(sh.membersShortage.Load())))
	}
	return worst > datadir.Ample, worst == datadir.InReserve
}

// DiskSpeed returns the watchdog's verdict on the disks.
func (l *nodeLeases) DiskSpeed() (slow bool, delay time.Duration) {
	v := l.stalls.Verdict()
	return v.Slow, v.Delay
}

// ClusterVersion is the version that the server's messages may use.
func (l *nodeLeases) ClusterVersion() proto.ClusterVersion { return l.node.cluster.Version() }

// LeasesChanged has all replicas look at the leases.
func (l *nodeLeases) LeasesChanged() {
	for _, sh := range l.node.shards {
		sh.deliverLater(&leasesChanged{})
	}
}

type leasesChanged struct{}

func (*leasesChanged) deliver(sh *Shard) { sh.tickNow() }

// LeasesWanted has shard 0 begin with leases that replicas lack.
func (l *nodeLeases) LeasesWanted() { l.node.shards[0].call(l.Welcome) }

// failoverWatch is how long the routes to a silent peer are refreshed even without requests. It
// covers a failover that needs a new meta leader first.
const failoverWatch = 5 * time.Second

// Silent moves requests away from a server that does not answer beacons, and has all shards redial
// it. It runs on shard 0.
func (l *nodeLeases) Silent(node proto.NodeID) {
	n := l.node
	if info, ok := n.shards[0].peers.Node(node); ok {
		n.routes.SuspectServer(info.Address.String(), failoverWatch)
	}
	n.avoidRelayLinks(node)
	for _, sh := range n.shards {
		sh.call(func() { sh.peers.Redial(node) })
	}
}
