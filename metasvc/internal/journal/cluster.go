package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.uber.org/zap"
)

// A member refuses the leaders and candidates of another cluster, which reach it when an address is
// reused. The cluster UUID travels in the deprecated fields Leader and Candidate, which Raft
// ignores when the header has the sender's address (v1.7.3), so earlier releases are not affected.

// clusterPrefix distinguishes a cluster UUID from the address that earlier releases send in these
// fields.
const clusterPrefix = "cluster="

// keyCluster stores the tag, because a member answers before it has applied its log.
var keyCluster = []byte("Cluster")

// SetCluster names the cluster that this member belongs to. It does not wait.
func (j *Journal) SetCluster(uuid string) {
	tag := []byte(clusterPrefix + uuid)
	if bytes.Equal(j.gate.clusterTag(), tag) {
		return
	}
	j.gate.cluster.Store(&tag)
	j.closing.Lock()
	defer j.closing.Unlock()
	if j.closed {
		return
	}
	j.workers.Go(func() {
		if err := j.store.Set(keyCluster, tag); err != nil {
			j.log.Warn("cannot store the cluster UUID", zap.Error(err))
		}
	})
}

func (j *Journal) loadCluster() error {
	tag, err := j.store.Get(keyCluster)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return fmt.Errorf("journal: %w", err)
	}
	j.gate.cluster.Store(&tag)
	return nil
}

// clusterTag is empty until the cluster has a UUID.
func (g *gate) clusterTag() []byte {
	if tag := g.cluster.Load(); tag != nil {
		return *tag
	}
	return nil
}

// senderField returns the field of a request that carries the tag; nil if it has none.
func senderField(command any) *[]byte {
	switch c := command.(type) {
	case *raft.AppendEntriesRequest:
		//lint:ignore SA1019 the field is used because Raft no longer reads it
		return &c.Leader
	case *raft.InstallSnapshotRequest:
		return &c.Leader
	case *raft.RequestVoteRequest:
		//lint:ignore SA1019 likewise
		return &c.Candidate
	}
	return nil
}

// tagged returns a copy of a request with the tag: Raft sends one request to several members at
// once.
func tagged[Request any](g *gate, q *Request) *Request {
	tag := g.clusterTag()
	if len(tag) == 0 {
		return q
	}
	own := *q
	*senderField(&own) = tag
	return &own
}

// foreign returns an error for a request from another cluster.
func (g *gate) foreign(command any) error {
	ours, theirs := g.clusterTag(), senderField(command)
	if len(ours) == 0 || theirs == nil || !bytes.HasPrefix(*theirs, []byte(clusterPrefix)) || bytes.Equal(ours, *theirs) {
		return nil
	}
	return fmt.Errorf("the meta server at this address has %s, the sender %s", ours, *theirs)
}

// AppendEntries implements raft.Transport.
func (g *gate) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	return g.transport.AppendEntries(id, to, tagged(g, q), r)
}

// InstallSnapshot implements raft.Transport.
func (g *gate) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest,
	r *raft.InstallSnapshotResponse, data io.Reader) error {
	return g.transport.InstallSnapshot(id, to, tagged(g, q), r, data)
}
