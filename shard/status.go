package shard

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/health"
	"pegasus/shard/internal/observability/monitor"
)

// What the node tells meta of its disks and of what every replica costs.

// defaultStatusInterval is how often it does so when nothing changes.
const defaultStatusInterval = 3 * time.Second

// Status gathers what meta is told of the node.
func (s *metaServer) Status(sizes bool, done func(*proto.NodeStatusReport)) {
	n := s.node
	loads, closed := make([][]proto.ReplicaLoad, len(n.shards)), make([][]proto.GPID, len(n.shards))
	problems := make([][]proto.Problem, len(n.shards))
	n.askAll(n.shards[0].call, func(sh *Shard) {
		for _, p := range sh.partitions {
			problems[sh.id] = appendProblems(problems[sh.id], p)
			loads[sh.id] = append(loads[sh.id], loadOf(p))
		}
		closed[sh.id] = sh.offline.List()
		if sizes {
			sh.sizes.start(sh, func(p *partition) bool { return p.life.Open() },
				health.SizeOf, func(p *partition, size health.Size) { p.told.Size = size })
		}
	}, func() {
		r := &proto.NodeStatusReport{Node: n.id, Disks: n.space.Report(n.logsApart), Replicas: slices.Concat(loads...), Closed: slices.Concat(closed...)}
		r.Quarantined = n.quarantined.Paths()
		var anonymous map[string]int // connections without a login, by host
		if n.opts.Login != nil {
			anonymous = n.opts.Login.UnauthenticatedHosts()
		}
		security := problem.Security(n.opts.TLS.Plain(), anonymous, n.opts.Audit.Err())
		r.Problems = n.problems.List(append(slices.Concat(problems...), security...)...)
		r.Queues, r.Usage = n.collector.Pressure.Queues(), n.collector.TakeUsage(r.Replicas)
		r.FileLimit, r.MoreReplicas = n.files.Room()
		done(r)
	})
}

func (p *partition) compactStatus() proto.ManualCompactionStatus {
	if p.awaitsFilterPass() {
		return proto.CompactionRunning
	}
	return p.compact.Status(&p.settings.Compaction, p.shard.node.clock.Now())
}

// loadOf describes a replica's load since the last report.
func loadOf(p *partition) proto.ReplicaLoad {
	n := p.shard.node
	var recent *monitor.Load
	if n.collector != nil {
		recent = n.collector.Recent(p.gpid)
	}
	l := p.told.Load(p.shard.loop.Now(), p.meter.Traffic(), p.secondaryReads(), recent)
	l.GPID, l.DiskTag = p.gpid, p.dir.Tag
	l.ManualCompact, l.ManualCompactEnded = int32(p.compactStatus()), p.compact.EndedBy(n.clock.Now())
	if p.awaitsFilterPass() {
		l.ManualCompactEnded = 0
	}
	return l
}

// appendProblems appends the problems of a replica, if it is a primary.
func appendProblems(list []proto.Problem, p *partition) []proto.Problem {
	if p.replica == nil || p.replica.Role() != consensus.Primary {
		p.told.NotPrimary()
		return list
	}
	l := p.shard.loop
	state := health.Primary{
		GPID: p.gpid, Ballot: p.replica.Ballot(), Prepared: p.replica.Prepared(), Committed: p.replica.Committed(), ArchiveLag: p.archiveLag(),
		Transactions: p.txnStats.Counters(), Doubts: p.txns.Doubts(health.DoubtTime),
	}
	if state.Prepared > state.Committed {
		if member, ok := p.shard.peers.Node(p.replica.Laggard()); ok {
			state.Awaited = member.Address.String()
		}
	}
	if newest := max(p.writes.Floor(), p.integrity.newestRecord); l.Wall().Confirmed && p.assigned.inFuture(newest) {
		state.FutureUntil = newest
	}
	if p.settings.Archive != "" {
		state.ArchiveError = p.archived.LastError()
	}
	return p.told.AppendProblems(list, l.Now(), time.UnixMicro(l.WallMicros()), state)
}

// readinessServer describes the server to its readiness watch, which runs on shard 0.
func (n *Node) readinessServer() health.Server {
	return health.Server{
		Life: n.life, Clock: n.leases.now, Grace: n.opts.Timing.Grace, BeaconInterval: n.opts.BeaconInterval, Leases: n.leases, Logger: n.logger,
		Forwarding:   n.checks.Forwarding,
		MetaAnswered: func(within time.Duration) bool { return n.link.AnsweredWithin(within) },
		DiskStalled:  func() bool { return n.leases.stalls.Verdict().Withdrawn },
		Isolated: func() {
			for _, sh := range n.shards {
				sh.call(func() { sh.loop.EachSession(disconnectRedis) })
			}
		},
	}
}
