// Package identity holds a replica server's own address and the UUID and version of its cluster,
// stores them, and checks the peers that connect.
//
// It does not decide who belongs to the cluster: the meta leader does (metasvc/core, admission.go).
// It knows nothing of replicas.
package identity

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Cluster is a server's knowledge of its cluster. It may be used from any goroutine.
type Cluster struct {
	dirs    *datadir.Set
	uuid    atomic.Pointer[proto.ClusterUUID]
	version atomic.Int32
	stored  atomic.Int32 // the version in the directories; 0 until they have the UUID
	joining atomic.Bool  // Join has a write under way
	storing sync.Mutex   // held during a write, so that concurrent callers share it
}

// Init sets the UUID and the version that the data directories have.
func (c *Cluster) Init(dirs *datadir.Set, stored proto.ClusterUUID, v proto.ClusterVersion) {
	c.dirs = dirs
	c.uuid.Store(&stored)
	c.version.Store(int32(clusterversion.OrBaseline(v)))
	if !stored.IsZero() {
		c.stored.Store(c.version.Load())
	}
}

// UUID is zero until the metas have named one.
func (c *Cluster) UUID() proto.ClusterUUID {
	if id := c.uuid.Load(); id != nil {
		return *id
	}
	return proto.ClusterUUID{}
}

// Version is the highest cluster version that the server has stored or been told.
func (c *Cluster) Version() proto.ClusterVersion { return proto.ClusterVersion(c.version.Load()) }

// StoredVersion is the version in the directories, which keeps older programs from using them.
func (c *Cluster) StoredVersion() proto.ClusterVersion { return proto.ClusterVersion(c.stored.Load()) }

// Raise takes the version that the metas name, and reports whether it is new. Join stores it. Only
// one goroutine may call it.
func (c *Cluster) Raise(v proto.ClusterVersion) bool {
	if v <= c.Version() {
		return false
	}
	c.version.Store(int32(v))
	return true
}

// durable reports whether the directories have the UUID and the current version.
func (c *Cluster) durable() bool { return c.stored.Load() == c.version.Load() }

// Pending reports whether the metas have named a UUID or version that is not durable yet.
func (c *Cluster) Pending() bool { return !c.durable() && !c.UUID().IsZero() }

// Join stores the version and the UUID that the metas name, which the caller has checked. A write
// that fails is repeated with the next call. background runs a job off the caller's loop, and then
// the returned function on it.
func (c *Cluster) Join(id proto.ClusterUUID, background func(job func() (done func())), logger *zap.Logger) {
	if id.IsZero() || c.durable() || c.joining.Swap(true) {
		return
	}
	c.uuid.Store(&id)
	background(func() func() {
		err := c.Store()
		return func() {
			c.joining.Store(false)
			if err != nil {
				logger.Warn("replicas wait for the cluster UUID to be stored", zap.Error(err))
			} else {
				c.Join(id, background, logger) // the version may have risen meanwhile
			}
		}
	})
}

// ErrNotStored is wrapped by the errors of Store.
var ErrNotStored = errors.New("cannot store the cluster UUID in the data directories")

// Store makes a pending UUID and version durable. It blocks.
func (c *Cluster) Store() error {
	c.storing.Lock()
	defer c.storing.Unlock()
	if !c.Pending() {
		return nil
	}
	v := c.Version()
	if err := c.dirs.JoinCluster(c.UUID(), v); err != nil {
		return fmt.Errorf("%w: %w", ErrNotStored, err)
	}
	c.stored.Store(int32(v))
	return nil
}

// ErrReplacedPeer ends the connections of a process that has been replaced.
var ErrReplacedPeer = errors.New("the meta servers have admitted another process with the peer's node ID")

// CheckPeer returns an error for a connection from another cluster, for another server than self,
// or from a process that has been replaced. A peer of an earlier release names no cluster and no
// target.
func (c *Cluster) CheckPeer(intro *proto.NodeIntro, self proto.NodeID, replaced bool) error {
	switch ours := c.UUID(); {
	case intro.Node.IsZero() || intro.Node == self:
		return fmt.Errorf("peer calls itself %v", intro.Node)
	case intro.Cluster.Conflicts(ours):
		return fmt.Errorf("peer belongs to cluster %v, this server to %v", intro.Cluster, ours)
	case intro.Target != "" && intro.Target != self.String():
		return fmt.Errorf("peer expects node %s at this address", intro.Target)
	case replaced:
		return ErrReplacedPeer
	}
	return nil
}
