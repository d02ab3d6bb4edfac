package proto

// ChangesRequest is the argument of RPC_PEGASUS_CHANGES, which reads a partition's writes from its
// log. Apache Pegasus does not have it.
type ChangesRequest struct {
	// Next is the first decree wanted; 0 asks only for the partition's current position.
	Next Decree `thrift:"1"`
	// Reader identifies the reader, for which the log is retained until it has been idle for a
	// while.
	Reader int64 `thrift:"2"`
	// WaitMS is how long the server may wait for a new write.
	WaitMS int32 `thrift:"3"`
	// Partitions is the table's partition count as the reader knows it for this partition.
	Partitions int32 `thrift:"4"`
	// Follow is the partition index plus one if the reader follows it through a split, otherwise 0.
	Follow int32 `thrift:"5,opt"`
	// Cluster and Table identify the table that Next refers to; zero if the reader does not know.
	Cluster ClusterUUID `thrift:"6,opt"`
	Table   TableUUID   `thrift:"7,opt"`
	// AskBlock asks only for ChangesResponse.Block. The request names its partition in Follow.
	AskBlock bool `thrift:"8,opt"`
	// Pages lets the server answer with a part of a large mutation, and Skip is the number of
	// records of Next that earlier answers have covered.
	Pages bool  `thrift:"9,opt"`
	Skip  int32 `thrift:"10,opt"`
}

// ChangesResponse answers a ChangesRequest.
type ChangesResponse struct {
	Err  ErrCode `thrift:"1"` // ErrObjectNotFound: the log no longer has Next
	Next Decree  `thrift:"2"` // to ask for next
	// Changes are in the order of the writes. A response without changes reports the end of the log
	// only if Next is that of the request and Partitions is 0.
	Changes []RecordChange `thrift:"3"`
	// Partitions, if not 0, is the table's new partition count: the reader has all changes up to
	// SplitAt, and later ones are in this partition and in its child.
	Partitions int32  `thrift:"4,opt"`
	SplitAt    Decree `thrift:"5,opt"`
	// Cluster and Table identify the table that answers. If they conflict with those of the request,
	// Err is ErrObjectNotFound.
	Cluster ClusterUUID `thrift:"6,opt"`
	Table   TableUUID   `thrift:"7,opt"`
	// Block answers AskBlock with the block that the primary enforces.
	Block *ClientBlock `thrift:"8,opt"`
	// Skip, if not 0, says that Changes are only a part of the mutation Next. It is the Skip of the
	// request for the next part.
	Skip int32 `thrift:"9,opt"`
}

// RecordChange is a record that was written or deleted.
type RecordChange struct {
	Decree    Decree `thrift:"1"`
	Timestamp int64  `thrift:"2"` // microseconds since 1970
	Key       []byte `thrift:"3"` // raw
	Value     []byte `thrift:"4"`
	Expire    int32  `thrift:"5"` // seconds since 2016; 0: never
	Deleted   bool   `thrift:"6"`
	Cluster   int32  `thrift:"7"` // where it was written, see TableSettings.ClusterID
}
