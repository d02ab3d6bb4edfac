package proto

// The messages of the write barrier that makes a backup one moment of its table; see package
// consensus/cut. They need clusterversion.ConsistentBackups.
const (
	PeerBarrierOrder PeerKind = 33 // meta to the node of primaries: BarrierOrder
	PeerBarrierState PeerKind = 34 // node to meta, from each loop with such a primary: BarrierState
)

// Barrier identifies a step of one attempt to cut a table.
type Barrier struct {
	BackupID int64 `thrift:"1"`
	App      int32 `thrift:"2"`
	Cut      int64 `thrift:"3"` // not 0, and different for each attempt
	Release  bool  `thrift:"4"` // otherwise the step is the hold
}

// BarrierOrder has primaries hold or release their writes. It is never repeated.
type BarrierOrder struct {
	Barrier Barrier `thrift:"1"`
	Parts   []int32 `thrift:"2"`
}

// BarrierState answers a BarrierOrder for some of its partitions.
type BarrierState struct {
	Barrier Barrier `thrift:"1"`
	Passed  int32   `thrift:"2"` // how many partitions have carried out the step
	Failed  []int32 `thrift:"3"` // the others
	Reason  string  `thrift:"4"` // of the first failure
}
