package control

import (
	"pegasus/metasvc/state"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// Member is the leader's knowledge of a registered replica server, beyond the replicated state. It
// is for reading, like everything that it returns. Times are monotonic, and 0 means never.
type Member interface {
	ID() proto.NodeID
	Link() uint64 // its connection to this leader; 0: none
	Alive() bool  // it was heard within the grace period
	// OnProbation reports whether its network is bad, see package probation.
	OnProbation() bool
	Usable() bool // it is alive and connected, and has not withdrawn for a stalled disk

	Heard() int64    // time of its last sign of life
	Welcomed() int64 // time of its Hello
	StatusAt() int64 // time of its last status report

	MaxClusterVersion() proto.ClusterVersion // the newest that it supports, by its Hello
	// RedisSince is its latest proto.RedisOffer.Since; 0 if it offers no Redis port.
	RedisSince() int64
	// Settings are those on which servers must agree, by its Hello.
	Settings() map[string]string

	Disks() []proto.DiskStatus
	Full() bool    // no disk has room for another replica
	FreeMB() int64 // room on its good disks; -1 before it has reported

	Counts() ReplicaCounts
	PrimariesOf(app int32) int
	Loads() *loadreport.List
	// Reports has its latest report on each replica. Report is never nil.
	Reports() map[proto.GPID]*proto.ReplicaReport
	Report(g proto.GPID) *proto.ReplicaReport
	// Failure returns the failure that it has reported for a replica, or "".
	Failure(g proto.GPID) string
	// HasClosed reports whether a replica is on its disks but not open.
	HasClosed(g proto.GPID) bool
	// HasReplicas reports whether it has any replica, open or closed.
	HasReplicas() bool
}

// ReplicaCounts are the partitions that a server serves or has been asked to serve.
type ReplicaCounts struct {
	Primaries, Replicas int
	Assigns             int // primaries that were asked for and are not taken yet
	Learning            int // secondaries that were asked for and are not added yet
}

// LogTag is the disk of a node's log, which all its replicas need, if it is not one of the data
// disks.
const LogTag = "(log)"

// NodeOf returns the description of a server in its Hello, as the state stores it.
func NodeOf(m *proto.NodeHello) state.Node {
	n := state.Node{
		ID: m.Node, Address: m.Address, IP: m.IP, Incarnation: m.Incarnation, Shards: m.Shards, ShardPort: m.ShardPort,
		Zone: m.Zone, Version: m.Version,
	}
	if m.Transfer.IsValid() {
		n.Transfer = m.Transfer.String()
	}
	return n
}
