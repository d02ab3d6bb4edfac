package shard

import (
	"time"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/clusterversion"
)

// forCompactions removes the default TTL and the rules from the options of a store, once package
// filterpass applies them.
func (n *Node) forCompactions(o engine.TableOptions) engine.TableOptions {
	if n.primariesFilter() {
		o.DefaultTTL, o.Rules = 0, nil
	}
	return o
}

func (n *Node) primariesFilter() bool { return n.cluster.Version() >= clusterversion.FilterPasses }

// tickFilterPass starts or resumes a pass that is due.
func (p *partition) tickFilterPass(now clustertime.Time) {
	if now.Confirmed && p.life.Open() && p.shard.started {
		once, periodic := p.compact.Requested(&p.settings.Compaction, time.UnixMicro(now.Micros))
		p.pass.Tick(&p.env, now.Micros/1000, max(once, periodic))
	}
}

// awaitsFilterPass reports whether a primary has yet to finish the pass of the requested manual
// compaction, which is not complete without it.
func (p *partition) awaitsFilterPass() bool {
	if !p.env.HasFilter() || !p.life.Open() || p.replica.Role() != consensus.Primary || !p.shard.node.primariesFilter() {
		return false
	}
	once, _ := p.compact.Requested(&p.settings.Compaction, p.shard.node.clock.Now())
	return p.pass.Unserved(once)
}

// TakesFilterSteps completes filterpass.Replica. Like a bulk load, a pass ignores
// replica.deny_client_request, but not the block of a table that is being replaced.
func (r featureReplica) TakesFilterSteps() bool {
	splitting := r.split.under() || r.settings.ValidateHash && (r.own == split.Unknown || r.env.PartitionVersion == -1)
	return r.mayWrite() && !splitting && r.settings.Block.Lease == 0 && !r.lacksSpace()
}

// Filter completes filterpass.Replica.
func (r featureReplica) Filter(args []byte, keys [][]byte) {
	if r.txns == nil {
		r.WriteInBackground(args)
	} else {
		r.txns.WriteInBackground(args, keys)
	}
}
