package shard

import (
	"maps"
	"slices"

	"go.uber.org/zap"

	"pegasus/consensus/split"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/identity"
	"pegasus/shard/internal/network/metalink"
)

// The link to the meta leader belongs to shard 0. Other shards send their messages through it, and
// it routes incoming messages to the shard that they concern.

// metaServer implements metalink.Server.
type metaServer struct{ node *Node }

func (n *Node) newMetaLink() *metalink.Link {
	return metalink.New(metalink.Config{
		Life: n.life, Metas: n.metas, ClusterName: n.opts.ClusterName, Node: n.id, Incarnation: n.incarnation, Cluster: n.cluster.UUID,
		ClusterVersion: n.cluster.Version, Clock: n.clock,
		DialTimeout:    n.opts.DialTimeout,
		BeaconInterval: n.opts.BeaconInterval, AckTimeout: n.opts.AckTimeout, StatusInterval: n.opts.StatusInterval,
		MaxFrame: n.opts.Limits.MaxFrame, Dial: n.opts.dialer(), Logger: n.shards[0].logger.Named("metalink"),
		Integrity: integrityLink{n}, Links: func() *proto.LinkReport { return n.leases.LinkReport() },
		Redis: n.redisOffer, Disk: n.diskSpeed, DiskVerdict: n.logSpeed.TakeVerdict,
	}, &metaServer{n}, n.shards[0].loop, n.dialer)
}

// restoreMetas reads the meta group of the last start.
func (n *Node) restoreMetas() {
	n.metas.Restore(n.cluster.UUID())
	n.updateHome()
}

// updateHome passes the meta group to the server's client of its own cluster, for which the
// configured addresses are only the key.
func (n *Node) updateHome() {
	client, err := n.home.Client(n.opts.Metas)
	if err == nil {
		err = client.SetMetas(n.metas.Current())
	}
	if err != nil {
		n.logger.Debug("cannot update the list of meta servers", zap.Error(err)) // the server is stopping
	}
}

// MetasNamed implements metalink.Server.
func (s *metaServer) MetasNamed(changed bool) {
	if changed {
		s.node.updateHome()
	}
	s.node.storeMetas()
}

func (n *Node) storeMetas() {
	if n.cluster.Version() < clusterversion.MetaMembership {
		return
	}
	if err := n.background.Submit(n.metas.Write); err != nil {
		n.logger.Debug("cannot schedule writing the list of meta servers", zap.Error(err))
	}
}

func (n *Node) diskSpeed() *proto.DiskSpeed {
	if n.cluster.Version() < clusterversion.DiskProbation {
		return nil
	}
	return n.logSpeed.Report()
}

// Describe builds the NodeHello, which lists all replicas on the node's disks.
func (s *metaServer) Describe(done func(*proto.NodeHello)) {
	n := s.node
	reports, tables := make([][]proto.ReplicaReport, len(n.shards)), make([]metalink.Tables, len(n.shards))
	held := make([]map[proto.TableIdentity]bool, len(n.shards))
	n.askAll(n.shards[0].call, func(sh *Shard) {
		tables[sh.id], held[sh.id] = sh.described(), map[proto.TableIdentity]bool{}
		for g, p := range sh.partitions {
			reports[sh.id] = append(reports[sh.id], p.report())
			held[sh.id][sh.tableOf(g)] = true
		}
		for _, p := range sh.lost.all {
			reports[sh.id] = append(reports[sh.id], p.report())
		}
		for _, g := range sh.offline.All() {
			held[sh.id][sh.tableOf(g)] = true
		}
	}, func() {
		for _, t := range tables[1:] {
			tables[0].AddAll(t)
		}
		for _, h := range held[1:] {
			maps.Copy(held[0], h)
		}
		done(&proto.NodeHello{
			Loads: true, Sparse: true,
			Node: n.id, Address: n.advertised, IP: n.shards[0].replies.Address, Shards: int32(len(n.shards)), ShardPort: int32(n.opts.ShardPort),
			Incarnation: n.incarnation, Replicas: slices.Concat(reports...), Transfer: n.transferAddress, Zone: n.opts.Zone,
			Apps: tables[0].Apps(), Version: Version, Tables: slices.Collect(maps.Keys(held[0])),
		})
	})
}

// described returns the table descriptions that the shard's replicas have stored.
func (sh *Shard) described() metalink.Tables {
	tables := metalink.Tables{}
	for _, p := range sh.partitions {
		if p.app.AppID != 0 {
			tables.Add(&p.app, p.assigned.described)
		}
	}
	return tables
}

// Assign distributes assignments: tables and nodes to all shards, and each configuration to its
// owner.
func (s *metaServer) Assign(a *proto.Assignments, complete bool) {
	n, shards := s.node, s.node.shards
	if n.cluster.Raise(a.ClusterVersion) {
		n.forPartitions((*partition).applyClusterVersion)
		n.storeMetas()
	}
	n.cluster.Join(a.Cluster, featureHost{shards[0]}.Background, n.logger)
	s.applyACL(a.Access, complete)
	parts := make([]assignment, len(shards))
	for _, c := range a.Partitions {
		i := proto.Placement(c.GPID, len(shards))
		parts[i].partitions = append(parts[i].partitions, c)
	}
	for i := range parts {
		parts[i].apps, parts[i].settings, parts[i].nodes, parts[i].complete = a.Apps, a.Settings, a.Nodes, complete
		shards[i].deliverLater(&parts[i])
	}
	if complete {
		n.readiness.Joined()
	}
	n.sentinel.SetNodes(a.Nodes, complete)
}

// applyACL applies the users and grants from the meta leader.
func (s *metaServer) applyACL(text []byte, first bool) {
	n := s.node
	if !n.aclCache.Apply(text, first) {
		return
	}
	for _, sh := range n.shards {
		sh.call(sh.auth.CloseRevoked)
	}
	if err := n.background.Submit(n.aclCache.Write); err != nil {
		n.logger.Debug("cannot schedule writing the users and grants", zap.Error(err))
	}
}

func (s *metaServer) Propose(p *proto.Proposal) {
	s.node.owner(p.Config.GPID).deliverLater(&proposal{*p})
}

func (s *metaServer) Discard(d *proto.Discard) { s.node.owner(d.GPID).deliverLater(&discard{*d}) }

func (s *metaServer) Refused(g proto.GPID, err proto.ErrCode) {
	s.node.owner(g).deliverLater(&askRefused{gpid: g})
	if parent, ok := split.ParentOf(g); ok && err == proto.ErrInvalidState {
		s.node.owner(parent).deliverLater(&childRefused{parent: parent, child: g})
	}
}

// tell runs say on the link's loop. It may be called from any goroutine.
func (n *Node) tell(say toMeta) { n.shards[0].deliverLater(say) }

type toMeta func(*metalink.Link)

func (say toMeta) deliver(sh *Shard) { say(sh.node.link) }

func (n *Node) updateConfig(u proto.UpdateConfig) {
	n.tell(func(l *metalink.Link) { l.Ask(&u) })
}

func (n *Node) reportChanged(p *partition) {
	r := p.report()
	n.tell(func(l *metalink.Link) { l.Report(&r) })
}

// statusChanged schedules a status report. It may be called from any goroutine.
func (n *Node) statusChanged() {
	if n.complete.Load() {
		n.quarantined.Rescan()
		n.tell((*metalink.Link).StatusDue)
	}
}

// assignedTable identifies a table as the metas have described it to the shard.
func (a *assigned) assignedTable(app int32) proto.TableIdentity {
	return proto.TableIdentity{AppID: app, UUID: a.tables[app].Table, Created: a.apps[app].CreateSecond}
}

// tableOf identifies the table of a replica on this server, open or closed.
func (sh *Shard) tableOf(g proto.GPID) proto.TableIdentity {
	return identity.HeldTable(sh.node.disks.FoundTable(g), sh.assignedTable(g.App))
}

// Rejected acts on the meta leader's refusal to admit the server.
func (s *metaServer) Rejected(why *proto.HelloRefusal) {
	for _, sh := range s.node.shards {
		sh.deliverLater((*rejection)(why))
	}
}

type rejection proto.HelloRefusal

func (why *rejection) deliver(sh *Shard) {
	switch {
	case sh.draining || sh.stopped:
	case why.Duplicate: // another process has this node ID, so all replication stops
		sh.peers.SetNodes(nil, true)
		if sh.id == 0 {
			sh.node.leases.SetNodes(nil)
		}
		for _, p := range sh.partitions {
			p.close()
		}
	default:
		why.quarantineOtherTables(sh)
	}
}

// quarantineOtherTables moves aside the replicas that have the number of one of the tables but
// belong to another. Open ones are closed first; the leader repeats its refusal until all are gone.
func (why *rejection) quarantineOtherTables(sh *Shard) {
	for _, ours := range why.Tables {
		for g, p := range sh.partitions {
			switch {
			case g.App != ours.AppID || !sh.tableOf(g).Conflicts(ours):
			case p.life.Failed():
				p.life.Quarantine(identity.OtherTable(sh.tableOf(g), ours))
				p.tasks.moveAside()
			default:
				p.close()
			}
		}
		for _, g := range sh.offline.List() {
			if dir, ok := sh.node.disks.Find(g); ok && g.App == ours.AppID && sh.tableOf(g).Conflicts(ours) {
				sh.offline.Quarantine(g, dir, identity.OtherTable(sh.tableOf(g), ours))
			}
		}
	}
}
