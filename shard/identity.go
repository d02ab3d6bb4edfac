package shard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/datadir"
	"pegasus/shard/internal/session"
)

// The replica server's side of the identity checks. The meta leader decides (metasvc/core,
// admission.go); the server stores the UUIDs, reports them, and checks its peers.

// identity is a server's knowledge of its cluster. It may be used from any goroutine.
type identity struct {
	cluster atomic.Pointer[proto.ClusterUUID]
	version atomic.Int32 // the cluster version
	stored  atomic.Int32 // the version in the directories; 0 until they have the cluster UUID
	joining atomic.Bool  // joinCluster has a write under way
	storing sync.Mutex   // held during a write, so that concurrent callers share it

	quarantined atomic.Pointer[[]string]
	rescan      chan struct{} // has room for one
}

// ClusterUUID is the UUID of the server's cluster; zero until the metas have named one. It may be
// called from any goroutine.
func (n *Node) ClusterUUID() proto.ClusterUUID {
	if id := n.identity.cluster.Load(); id != nil {
		return *id
	}
	return proto.ClusterUUID{}
}

func (id *identity) init(stored proto.ClusterUUID, v proto.ClusterVersion) {
	id.cluster.Store(&stored)
	id.version.Store(int32(clusterversion.OrBaseline(v)))
	if !stored.IsZero() {
		id.stored.Store(id.version.Load())
	}
	id.rescan = make(chan struct{}, 1)
	id.quarantined.Store(new([]string))
}

// durable reports whether the directories have the cluster UUID and the current version.
func (id *identity) durable() bool { return id.stored.Load() == id.version.Load() }

// joinCluster stores the cluster version and the UUID that the metas name, which the link has
// checked. A write that fails is repeated with their next message.
func (n *Node) joinCluster(id proto.ClusterUUID) {
	if id.IsZero() || n.identity.durable() || n.identity.joining.Swap(true) {
		return
	}
	n.identity.cluster.Store(&id)
	n.shards[0].background(func() message {
		err := n.storeIdentity()
		return onLoop(func() {
			n.identity.joining.Store(false)
			if err != nil {
				n.logger.Warn("replicas wait for the cluster UUID to be stored", zap.Error(err))
			} else {
				n.joinCluster(id) // the version may have risen meanwhile
			}
		})
	})
}

var errClusterUUID = errors.New("cannot store the cluster UUID in the data directories")

// identityPending reports whether the metas have named a UUID or version that is not durable yet.
func (n *Node) identityPending() bool {
	return !n.identity.durable() && !n.ClusterUUID().IsZero()
}

// storeIdentity makes a pending cluster UUID and version durable. It blocks.
func (n *Node) storeIdentity() error {
	n.identity.storing.Lock()
	defer n.identity.storing.Unlock()
	if !n.identityPending() {
		return nil
	}
	v := n.ClusterVersion()
	if err := n.disks.JoinCluster(n.ClusterUUID(), v); err != nil {
		return fmt.Errorf("%w: %w", errClusterUUID, err)
	}
	n.identity.stored.Store(int32(v))
	return nil
}

// assignedTable identifies a table as the metas have described it to the shard.
func (sh *Shard) assignedTable(app int32) proto.TableIdentity {
	return proto.TableIdentity{AppID: app, UUID: sh.tables[app].Table, Created: sh.apps[app].CreateSecond}
}

// tableOf identifies the table of a replica on this server, open or closed.
func (sh *Shard) tableOf(g proto.GPID) proto.TableIdentity {
	found, assigned := sh.node.disks.FoundTable(g), sh.assignedTable(g.App)
	if found.Conflicts(assigned) {
		return found
	}
	return proto.TableIdentity{AppID: g.App, UUID: cmp.Or(found.UUID, assigned.UUID), Created: cmp.Or(found.Created, assigned.Created)}
}

// heldTables returns the tables of the shard's open and closed replicas.
func (sh *Shard) heldTables() map[proto.TableIdentity]bool {
	tables := map[proto.TableIdentity]bool{}
	for g := range sh.partitions {
		tables[sh.tableOf(g)] = true
	}
	for _, g := range sh.closed() {
		tables[sh.tableOf(g)] = true
	}
	for g := range sh.leaving {
		tables[sh.tableOf(g)] = true
	}
	return tables
}

// Rejected acts on the meta leader's refusal to admit the server.
func (s *metaServer) Rejected(why *proto.HelloRefusal) {
	for _, sh := range s.node.shards {
		sh.call(func() {
			switch {
			case sh.draining || sh.stopped:
			case why.Duplicate:
				sh.standDown()
			default:
				sh.quarantineOtherTables(why.Tables)
			}
		})
	}
}

// standDown stops all replication: another process has this node ID.
func (sh *Shard) standDown() {
	if sh.peers.SetNodes(nil, true); sh.id == 0 {
		sh.node.leases.SetNodes(nil)
	}
	for _, p := range sh.partitions {
		p.close()
	}
}

// quarantineOtherTables moves aside the replicas that have the number of one of these tables but
// belong to another. Open ones are closed first; the leader repeats its refusal until all are gone.
func (sh *Shard) quarantineOtherTables(tables []proto.TableIdentity) {
	for _, ours := range tables {
		for g, p := range sh.partitions {
			switch {
			case g.App != ours.AppID || !sh.tableOf(g).Conflicts(ours):
			case p.life.Failed():
				p.life.Quarantine(otherTable(sh.tableOf(g), ours))
				p.moveAside()
			default:
				p.close()
			}
		}
		for _, g := range sh.closed() {
			if dir, ok := sh.node.disks.Find(g); ok && g.App == ours.AppID && sh.tableOf(g).Conflicts(ours) {
				sh.quarantineClosed(g, dir, otherTable(sh.tableOf(g), ours))
			}
		}
	}
}

func otherTable(held, ours proto.TableIdentity) string {
	describe := func(t proto.TableIdentity) string {
		return fmt.Sprintf("UUID %q, created %s", t.UUID, time.Unix(t.Created, 0).UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("the replica belongs to another table (%s) than table %d of the meta servers (%s)",
		describe(held), ours.AppID, describe(ours))
}

func (sh *Shard) quarantineClosed(g proto.GPID, dir datadir.Replica, reason string) {
	sh.putAway(g, func() error { return dir.SetAside(datadir.AsQuarantined, reason) }, func(err error) {
		if err != nil {
			sh.logger.Error("cannot quarantine replica", zap.Stringer("gpid", g), zap.Error(err))
			return
		}
		sh.logger.Error("replica quarantined", zap.Stringer("gpid", g), zap.String("reason", reason))
		delete(sh.former, g)
		sh.node.disks.Removed(g)
		sh.node.statusChanged()
	})
}

// forgetOtherTable drops the ballots that replicas of an earlier table with this number have left.
func (sh *Shard) forgetOtherTable(app int32) {
	for g := range sh.former {
		if g.App == app {
			delete(sh.former, g)
		}
	}
}

// watchQuarantined keeps the list of quarantined directories current. It reads the disks after a
// replica has gone, and regularly while there are some, because operators delete them by hand.
func (n *Node) watchQuarantined() {
	const pause = time.Second
	for {
		paths := n.disks.Quarantined()
		if old := n.identity.quarantined.Swap(&paths); !slices.Equal(*old, paths) {
			n.statusChanged()
		}
		select {
		case <-time.After(pause):
		case <-n.life.Done():
			return
		}
		if len(paths) > 0 {
			continue
		}
		select {
		case <-n.identity.rescan:
		case <-n.life.Done():
			return
		}
	}
}

func (id *identity) rescanQuarantined() {
	select {
	case id.rescan <- struct{}{}:
	default:
	}
}

var errReplacedPeer = errors.New("the meta servers have admitted another process with the peer's node ID")

// checkPeer returns an error for a connection from another cluster, for another server, or from a
// process that has been replaced. A peer of an earlier release names no cluster and no target.
func (sh *Shard) checkPeer(intro *proto.NodeIntro) error {
	switch ours := sh.node.ClusterUUID(); {
	case intro.Cluster.Conflicts(ours):
		return fmt.Errorf("peer belongs to cluster %v, this server to %v", intro.Cluster, ours)
	case intro.Target != "" && intro.Target != sh.node.id.String():
		return fmt.Errorf("peer expects node %s at this address", intro.Target)
	case sh.peers.Replaced(intro.Node, intro.Incarnation):
		return errReplacedPeer
	}
	return nil
}

// dropReplacedPeers closes the connections of processes that have been replaced.
func (sh *Shard) dropReplacedPeers() {
	sh.loop.EachSession(func(s *loop.Session) {
		if st, ok := s.State.(*session.State); ok && sh.peers.Replaced(st.Peer, st.PeerIncarnation) {
			s.Abort(errReplacedPeer)
		}
	})
}
