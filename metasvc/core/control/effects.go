package control

import (
	"time"

	"pegasus/metasvc/internal/balance"
	"pegasus/metasvc/state"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
)

// Now is the time of an event. Mono is a monotonic clock in nanoseconds, Unix the cluster time in
// seconds and Milli the milliseconds of that second. The cluster time can jump in both directions.
type Now struct {
	Mono  int64
	Unix  int64
	Milli int64
	// Unconfirmed and Since (unix microseconds) are as in clustertime.Time.
	Unconfirmed bool
	Since       int64
}

// MayDelete is clustertime.Time.MayDelete for a stamp in unix microseconds.
func (n Now) MayDelete(stamp int64, settle time.Duration) bool {
	return clustertime.Time{Micros: n.UnixMilli() * 1000, Confirmed: !n.Unconfirmed, Since: n.Since}.MayDelete(stamp, settle)
}

// UnixMilli is the cluster time in milliseconds.
func (n Now) UnixMilli() int64 { return n.Unix*1000 + n.Milli }

// Effects are the outputs of Step, appended to by it and emptied by the driver between steps.
type Effects struct {
	Propose []Proposed
	Send    []Send
	Reply   []Reply
	Tasks   []AsyncTask
}

// Reset empties e and keeps its memory.
func (e *Effects) Reset() {
	clear(e.Propose)
	clear(e.Send)
	clear(e.Reply)
	clear(e.Tasks)
	e.Propose, e.Send, e.Reply, e.Tasks = e.Propose[:0], e.Send[:0], e.Reply[:0], e.Tasks[:0]
}

// Proposed is an entry for the journal.
type Proposed struct {
	Seq  uint64
	Data []byte
}

// Send is a frame for a node. Msg is a pointer to a message struct and must be encoded before the
// next Step.
type Send struct {
	Link uint64
	Kind proto.PeerKind
	Seq  uint64
	Msg  any
}

// Reply answers a Request. With Err other than ErrOK the call fails at the RPC level and Body is
// nil; else Body is a pointer to the response struct, to be encoded before the next Step. Forward
// marks the answer of a meta that does not lead; Leader is the address that native clients are
// redirected to, 0 if it is unknown. Soon marks the answer of a meta that is about to lead. Large
// marks a Body that takes too long to encode for one step: it belongs to the driver, and no later
// Step changes it.
type Reply struct {
	Token   uint64
	Err     proto.ErrCode
	Body    any
	Forward bool
	Soon    bool
	Large   bool `json:",omitempty"`
	Leader  proto.RPCAddress
}

// AsyncTask is slow work that may fail: a call to a backup provider, or a balance plan. The driver
// runs it outside the loop and reports the result as an event. The tasks of a deposed leader must
// end soon; the next leader may repeat any of them.
type AsyncTask struct {
	ID uint64
	Do any // pointer to a task struct of a controller; immutable
	// Awaited says that a client waits for the outcome.
	Awaited bool
}

// TaskResult is the result of an asynchronous task. Fields of other kinds of task are zero.
type TaskResult struct {
	ID   uint64
	Err  proto.ErrCode
	Hint string // the error, for operators

	Bytes   int64              // CompleteBackup: size of all partitions
	LeftOut []int32            // CompleteBackup: tables of Gone that the backup lacks
	Found   []proto.BackupView // ListRemoteBackups, without an ID
	Cluster *state.State       // ListRemoteBackups, with one: the backed-up state
	App     proto.AppInfo      // FindTable: the table's description; FindLoad: its ID and partition count
	// Backup and Policy say where FindTable found the table. The request need not name the backup,
	// and Policy is empty unless a server before 2.2 made the backup.
	Backup int64
	Policy string
	// Root is the folder that DescribeTables has claimed, or the ClusterName at which FindTable
	// found the backup. Name is the name of the table there.
	Root, Name string
	// These are results of FindTable for a point in time. Partitions is the partition count then.
	// Replaced says that App describes a table which had replaced the requested one. If that table
	// has no backup, Copy identifies its archive.
	Partitions int32
	Replaced   bool
	Copy       string
	Earlier    int64          // with an error of FindTable; see proto.RestoreCheck
	Moves      []balance.Move // PlanMoves
	// Digests are those of the file lists that FindLoad has read, by partition.
	Digests []int64
}
