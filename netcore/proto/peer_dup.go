package proto

import (
	"maps"
	"slices"
)

// PeerDuplicationState carries a DuplicationReport from a primary to the meta leader, every few
// seconds.
const PeerDuplicationState PeerKind = 16

// TableDuplication describes a duplication to the replica servers of its table.
type TableDuplication struct {
	ID int32 `thrift:"1"`
	// Cluster is the name of the destination cluster, ClusterID its ID in timetags, and Metas its
	// meta servers.
	Cluster   string   `thrift:"2"`
	ClusterID int32    `thrift:"3"`
	Metas     []string `thrift:"4"`
	// Table is the name of the destination table. If it is missing, it is created with Replicas
	// replicas.
	Table    string `thrift:"5"`
	Replicas int32  `thrift:"6"`
	// Copy means that the records from before the duplication are sent too.
	Copy   bool `thrift:"7"`
	Paused bool `thrift:"8"`
	// Confirmed is, per partition, the last decree that the destination is known to have; -1: none.
	Confirmed []Decree `thrift:"9"`
	// HoldBack is the delay of each write in milliseconds, because Apache Pegasus servers exit on a
	// write with a future timestamp.
	HoldBack int32 `thrift:"10"`
	// Rate is how many bytes per second each server may send; 0: no limit.
	Rate     int64               `thrift:"11"`
	FailMode DuplicationFailMode `thrift:"12"` // only displayed
	// There is, per partition, the ID of the destination table that has the confirmed writes.
	There map[int32]int32 `thrift:"13"`
	// Newest is, per partition, the DuplicationState.Newest that was reported with Confirmed.
	Newest map[int32]int64 `thrift:"14,opt"`
	// Sparse means that Some replaces Confirmed, There, Newest and Receipts, and has only the
	// partitions that the message concerns. Earlier values for other partitions remain valid.
	Sparse bool                          `thrift:"15,opt"`
	Some   map[int32]DuplicationProgress `thrift:"16,opt"`
	// Receipts is, per partition, the last reported receipt.
	Receipts map[int32]DuplicationReceipt `thrift:"17,opt"`
	// Partitions is the partition count when the duplication was added; 0: unknown.
	Partitions int32 `thrift:"18,opt"`
	// Halved has a bit for each of those partitions that a running split had already divided.
	Halved []byte `thrift:"19,opt"`
}

// DuplicationProgress is the part of a TableDuplication for one partition.
type DuplicationProgress struct {
	Confirmed Decree             `thrift:"1"`
	There     int32              `thrift:"2"`
	Newest    int64              `thrift:"3"`
	Receipt   DuplicationReceipt `thrift:"4,opt"`
}

// Of returns the progress of a partition; known is false until the node has received it.
func (d *TableDuplication) Of(part int32) (p DuplicationProgress, known bool) {
	if d.Sparse {
		p, known = d.Some[part]
		return p, known
	}
	p = DuplicationProgress{Confirmed: -1, There: d.There[part], Newest: d.Newest[part], Receipt: d.Receipts[part]}
	if int(part) < len(d.Confirmed) {
		p.Confirmed = d.Confirmed[part]
	}
	return p, true
}

// After merges these settings with the preceding ones, which must not be used afterwards. The
// result's sparse duplications share no memory with t.
func (t TableSettings) After(old *TableSettings) TableSettings {
	t.Duplications = slices.Clone(t.Duplications)
	for i := range t.Duplications {
		d := &t.Duplications[i]
		if !d.Sparse {
			continue
		}
		known := map[int32]DuplicationProgress{}
		for j := range old.Duplications {
			if was := &old.Duplications[j]; was.ID == d.ID && was.Sparse {
				known = was.Some
			}
		}
		maps.Copy(known, d.Some)
		d.Some = known
	}
	return t
}

// DuplicationReport is a primary's report on the duplications of its partition. The meta servers
// store it.
type DuplicationReport struct {
	GPID      GPID               `thrift:"1"`
	Committed Decree             `thrift:"2"`
	States    []DuplicationState `thrift:"3"`
	// Receives means that another cluster duplicates into the partition, which all its replicas
	// must know.
	Receives bool `thrift:"4"`
}

// DuplicationState is the progress of one duplication of a partition.
type DuplicationState struct {
	ID        int32  `thrift:"1"`
	Confirmed Decree `thrift:"2"` // the destination has everything up to here; -1 during the initial copy
	Copied    int64  `thrift:"3"` // records sent by the initial copy
	Lag       int64  `thrift:"4"` // age in milliseconds of the oldest unsent commit; -1: not known yet
	Trouble   string `thrift:"5"` // why there is no progress
	Sent      int64  `thrift:"6"` // records, since this primary began
	There     int32  `thrift:"7"` // see TableDuplication; 0: not known, or the copy is not complete
	// Newest is the timestamp up to which the destination has all writes of this cluster; 0: not
	// known.
	Newest int64 `thrift:"8,opt"`
	// Refused means that Trouble is permanent until an operator acts.
	Refused bool `thrift:"9,opt"`
	// Receipt is zero while records are copied.
	Receipt DuplicationReceipt `thrift:"10,opt"`
}

// DuplicationHandover is the batch of a ReplDuplicated: the state that the next primary needs.
type DuplicationHandover struct {
	Readers  []FeedReader                 `thrift:"1,opt"`
	Receipts map[int32]DuplicationReceipt `thrift:"2,opt"` // by duplication
}

// FeedReader is a change feed client for which the log is retained.
type FeedReader struct {
	Name int64  `thrift:"1"` // ChangesRequest.Reader
	Has  Decree `thrift:"2"`
	Idle int64  `thrift:"3"` // nanoseconds since its last request
}

// DuplicationReceipt records which table has received the writes of a partition, and the watermarks
// that this table must have as long as it has those writes.
type DuplicationReceipt struct {
	Cluster ClusterUUID `thrift:"1,opt"`
	Table   TableUUID   `thrift:"2,opt"`
	// Stream is part of the keys of the watermarks. It changes when everything is sent again.
	Stream int64 `thrift:"3"`
	// Mark is the timestamp that all watermarks have reached; 0: none was written.
	Mark int64 `thrift:"4"`
	// The partition that wrote the watermarks, and the partition counts of both tables at that time.
	Source  int32 `thrift:"5"`
	Sources int32 `thrift:"6"`
	Targets int32 `thrift:"7"`
}

// IsLeftover reports whether a key in a partition's store went to another partition in a split
// before the duplication. That partition may have deleted it without a tombstone.
func (d *TableDuplication) IsLeftover(part int32, hash uint64) bool {
	count := d.Partitions
	if count <= 0 {
		return false
	}
	if parent := int(part % count); parent/8 < len(d.Halved) && d.Halved[parent/8]>>(parent%8)&1 != 0 {
		count *= 2
	}
	return hash%uint64(count) != uint64(part%count)
}
