package proto

// What a node tells meta about itself from time to time, and what meta may tell a node to throw away.

// The kinds of this file; numbers are fixed for ever.
const (
	PeerStatus  PeerKind = 13 // node to meta, every few seconds: NodeStatusReport
	PeerDiscard PeerKind = 14 // meta to node, pushed: Discard
)

// DiskStatus is one data directory of a node.
type DiskStatus struct {
	Tag         string `thrift:"1"`
	Dir         string `thrift:"2"`
	CapacityMB  int64  `thrift:"3"`
	AvailableMB int64  `thrift:"4"`
	Status      int32  `thrift:"5"` // disk_status of the Apache protocol: 0 normal, 1 space insufficient, 2 I/O error
}

// ReplicaLoad is what one replica costs its node. Rates are averages over the time since the status before.
type ReplicaLoad struct {
	GPID           GPID   `thrift:"1"`
	DiskTag        string `thrift:"2"`
	Bytes          int64  `thrift:"3"` // of its store on disk
	ReadsPerSec    int64  `thrift:"4"`
	WritesPerSec   int64  `thrift:"5"`
	ReadBytesPerS  int64  `thrift:"6"`
	WriteBytesPerS int64  `thrift:"7"`
	// ManualCompact is manual_compaction_status of the Apache protocol: 0 idle, 1 queuing, 2 running, 3 finished.
	ManualCompact int32 `thrift:"8"`
	// ManualCompactEnded is when the last manual compaction ended, in unix milliseconds; 0: never.
	ManualCompactEnded int64 `thrift:"9"`
	// Latencies of the requests answered in the last ten seconds, in microseconds; 0 when there were none.
	ReadP50  int64 `thrift:"10,opt"`
	ReadP99  int64 `thrift:"11,opt"`
	WriteP50 int64 `thrift:"12,opt"`
	WriteP99 int64 `thrift:"13,opt"`
	// HotKeys are those that came most often in the last ten seconds, reads and writes; a few, and often none.
	HotKeys []HotKey `thrift:"14,opt"`
	// UnflushedBytes estimates the records that Bytes lacks because they are in no file yet.
	UnflushedBytes int64 `thrift:"15,opt"`
	// SecondaryReads has the local reads per second that it got as a secondary, by their outcome.
	SecondaryReads map[string]int64 `thrift:"16,opt"`
}

// HotKey is a hash key that a replica is asked for often. Only a part of the requests is counted, so the figures are estimates.
type HotKey struct {
	HashKey string `thrift:"1"` // its first 64 bytes
	Write   bool   `thrift:"2"`
	PerSec  int64  `thrift:"3"`
	Percent int32  `thrift:"4"` // of the reads, or writes, of the replica
}

// NodeStatusReport is what a node tells meta for placement, balance and people: it decides nothing about who is a member.
type NodeStatusReport struct {
	Node     NodeID        `thrift:"1"`
	Disks    []DiskStatus  `thrift:"2"`
	Replicas []ReplicaLoad `thrift:"3"`
	// Closed are the replicas on its disks that are not open: those of dropped tables, and those that left their group.
	// Meta has them discarded only when it saw them in several reports.
	Closed []GPID `thrift:"4,opt"`
	// FileLimit is how many files the node may have open; 0: it has not said. MoreReplicas is for how
	// many more replicas that is enough, with its present ones and clients.
	FileLimit    int64 `thrift:"5,opt"`
	MoreReplicas int64 `thrift:"6,opt"`
	// Changes says that Replicas has only those whose loads changed since the report before on this
	// connection, and Gone those that closed since. Digest is that of all, see package loadreport.
	// Only a meta whose NodeHelloAck has StatusChanges is told so.
	Changes bool   `thrift:"7,opt"`
	Gone    []GPID `thrift:"8,opt"`
	Digest  int64  `thrift:"9,opt"`
	// Quarantined are the paths of replica directories that are kept for an operator.
	Quarantined []string `thrift:"10,opt"`
	// Problems are all problems that the node has at present.
	Problems []Problem `thrift:"11,opt"`
	// Queues are those of the tables that use noticeable time, wait or have requests shed.
	Queues []TableQueue `thrift:"12,opt"`
	// Usage is set in the first report after a usage period has ended.
	Usage *NodeUsage `thrift:"13,opt"`
}

// UsagePeriodSeconds is the length of a usage period. Periods begin at its multiples in cluster
// time, so they are the same on all servers.
const UsagePeriodSeconds = 15

// NodeUsage is what a node served in one period. It has no totals that a restart would reset.
type NodeUsage struct {
	Period int64        `thrift:"1"` // its start in Unix seconds, divided by UsagePeriodSeconds
	Tables []TableUsage `thrift:"2"`
}

// TableUsage is the part of a NodeUsage for one table.
type TableUsage struct {
	AppID int32 `thrift:"1"`
	// Reads and Writes are histograms of latencies in nanoseconds, see metric.Histogram.Encode.
	Reads  string `thrift:"2,opt"`
	Writes string `thrift:"3,opt"`
	Errors int64  `thrift:"4,opt"` // requests that were answered with an error
	Bytes  int64  `thrift:"5,opt"` // size of the table's replicas on the node
}

// TableQueue describes the requests of a table on a node in the last five seconds.
type TableQueue struct {
	AppID       int32 `thrift:"1"`
	Delay       int64 `thrift:"2"` // the mean on the worst event loop, in microseconds
	Queued      int64 `thrift:"3"`
	ShedPerSec  int64 `thrift:"4"` // rounded up
	BusyPercent int64 `thrift:"5"` // time used; 100 is one thread
}

// Discard tells a node that meta has no use for a replica that is no member. The node moves it aside (as Apache Pegasus'
// .gar folders) unless the replica knows a ballot above Ballot or is a member by its own knowledge.
type Discard struct {
	GPID   GPID   `thrift:"1"`
	Ballot Ballot `thrift:"2"` // of the register when meta decided
	// Quarantine says that the replica may hold writes that its partition lacks, so that it must be
	// kept for an operator and not expire as garbage.
	Quarantine bool `thrift:"3,opt"`
	// Resumed is ReplicaReport.Resumed of the partition's primary.
	Resumed string `thrift:"4,opt"`
	// QuarantineBelow asks for Quarantine if the replica's ballot is lower. Meta does not know the
	// ballot of a closed replica, and so not whether it is from before a forced revival.
	QuarantineBelow Ballot `thrift:"5,opt"`
	// Expendable allows a nearly full disk to empty the .gar folder before its retention has ended.
	Expendable bool `thrift:"6,opt"`
	// AboveBytes, unless 0, limits the order to a store that is larger and on a full disk.
	AboveBytes int64 `thrift:"7,opt"`
}
