package shard

import (
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// ClusterVersion is the highest version that the server has stored or been told. It may be called
// from any goroutine.
func (n *Node) ClusterVersion() proto.ClusterVersion {
	return proto.ClusterVersion(n.identity.version.Load())
}

// raiseClusterVersion takes the version that the metas name. joinCluster stores it.
func (n *Node) raiseClusterVersion(v proto.ClusterVersion) {
	if v <= n.ClusterVersion() {
		return
	}
	n.identity.version.Store(int32(v))
	for _, sh := range n.shards {
		sh.call(func() {
			for _, p := range sh.partitions {
				p.applyClusterVersion()
			}
		})
	}
}

// applyClusterVersion lets the replica use the formats of the cluster version.
func (p *partition) applyClusterVersion() {
	if p.replica != nil && p.shard.node.ClusterVersion() >= clusterversion.HistoryChecksums {
		p.replica.EnableChecksums()
	}
}
