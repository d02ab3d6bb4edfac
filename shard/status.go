package shard

import (
	"slices"
	"time"

	"pegasus/engine"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/meter"
	"pegasus/shard/internal/monitor"
)

// What the node tells meta of its disks and of what every replica costs.

// defaultStatusInterval is how often it does so when nothing changes.
const defaultStatusInterval = 3 * time.Second

// trafficTold is the load at the last status, to make rates from.
type trafficTold struct {
	meter.Traffic
	at    int64 // loop time, nanoseconds; 0 = never
	bytes int64 // of the store on disk, at the last survey of sizes

	commits commitWatch
}

// Status gathers what meta is told of the node.
func (s *metaServer) Status(sizes bool, done func(*proto.NodeStatusReport)) {
	n := s.node
	loads, closed := make([][]proto.ReplicaLoad, len(n.shards)), make([][]proto.GPID, len(n.shards))
	problems := make([][]proto.Problem, len(n.shards))
	n.askAll(n.shards[0].call, func(sh *Shard) {
		problems[sh.id] = sh.primaryProblems()
		loads[sh.id], closed[sh.id] = sh.loads(), sh.closed()
		if sizes {
			sh.surveySizes()
		}
	}, func() {
		r := &proto.NodeStatusReport{Node: n.id, Disks: n.diskStatus(), Replicas: slices.Concat(loads...), Closed: slices.Concat(closed...)}
		r.Quarantined = *n.identity.quarantined.Load()
		security := problem.Security(n.opts.TLS.Plain(), n.anonymousHosts(), n.opts.Audit.Err())
		r.Problems = n.problems.List(append(slices.Concat(problems...), security...)...)
		if f := n.files.Load(); f != nil {
			r.FileLimit, r.MoreReplicas = f.limit, f.more
		}
		done(r)
	})
}

func (sh *Shard) loads() (list []proto.ReplicaLoad) {
	now := sh.loop.Now()
	for _, p := range sh.partitions {
		list = append(list, p.tellLoad(now))
	}
	return list
}

// closed are the replicas on the node's disks that would be this shard's if they were open.
func (sh *Shard) closed() (list []proto.GPID) {
	for _, r := range sh.node.disks.All() {
		for _, gpid := range sh.node.disks.In(r) {
			if sh.node.owner(gpid) == sh && sh.partitions[gpid] == nil && !sh.leaving[gpid] {
				list = append(list, gpid)
			}
		}
	}
	return list
}

func (n *Node) diskStatus() []proto.DiskStatus {
	var list []proto.DiskStatus
	told := n.disks.All()
	if n.logsApart {
		told = n.space.Dirs()
	}
	for _, r := range told {
		list = append(list, proto.DiskStatus{
			Tag: r.Name(), Dir: r.Path, CapacityMB: r.Capacity() >> 20, AvailableMB: r.Available() >> 20, Status: int32(r.Status()),
		})
	}
	return list
}

// tellLoad describes the replica's load since the last time.
func (p *partition) tellLoad(now int64) proto.ReplicaLoad {
	l := proto.ReplicaLoad{GPID: p.gpid, DiskTag: p.dir.Tag, Bytes: p.told.bytes,
		ManualCompact: int32(p.compactStatus()), ManualCompactEnded: p.compact.EndedBy(p.shard.node.clock.Now())}
	served := p.meter.Traffic()
	if since := now - p.told.at; p.told.at > 0 && since > 0 {
		rate := func(is, was uint64) int64 { return int64(float64(is-was) * 1e9 / float64(since)) }
		l.ReadsPerSec, l.WritesPerSec = rate(served.Reads, p.told.Reads), rate(served.Writes, p.told.Writes)
		l.ReadBytesPerS, l.WriteBytesPerS = rate(served.ReadBytes, p.told.ReadBytes), rate(served.WriteBytes, p.told.WriteBytes)
	}
	if recent := p.shard.node.recentLoad(p.gpid); recent != nil {
		l.ReadP50, l.ReadP99, l.WriteP50, l.WriteP99 = recent.ReadP50/1e3, recent.ReadP99/1e3, recent.WriteP50/1e3, recent.WriteP99/1e3
		l.HotKeys = recent.Hot
	}
	p.told.Traffic, p.told.at = served, now
	return l
}

func (p *partition) compactStatus() proto.ManualCompactionStatus {
	return p.compact.Status(&p.settings.Compaction, p.shard.node.clock.Now())
}

// recentLoad is what the collector last found out about a replica, or nil.
func (n *Node) recentLoad(g proto.GPID) *monitor.Load {
	if n.collector == nil {
		return nil
	}
	return n.collector.Recent(g)
}

// surveySizes finds out how large the stores are.
func (sh *Shard) surveySizes() {
	sh.sizes.start(sh, func(p *partition) bool { return p.life.Open() },
		func(store engine.Upkeep) int64 { return int64(store.DiskBytes()) },
		func(p *partition, bytes int64) { p.told.bytes = bytes })
}
