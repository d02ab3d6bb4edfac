package split

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Leader adds the needs of splits to the common view of the leader.
type Leader interface {
	control.Leader
	// Idle reports whether a partition has all its members and no change under way.
	Idle(a *state.App, g proto.GPID) bool
	// OrderSplit asks the primary of a parent partition to split it.
	OrderSplit(now control.Now, g proto.GPID, primary proto.NodeID, out *control.Effects)
	// PrimaryLoad returns the size and traffic of a partition, or nil before its primary reports.
	PrimaryLoad(a *state.App, part int32) *proto.ReplicaLoad
	// CompactedSince reports whether all members have finished a compaction since a Unix time.
	CompactedSince(a *state.App, part int32, since int64) bool
	// CompactFully starts a full compaction of a table, unless the table disables compactions.
	CompactFully(now control.Now, a *state.App, out *control.Effects)
	// Note adds an event about a table to the cluster's event list.
	Note(now control.Now, text string, out *control.Effects)
}

// Controller runs the partition splits of one leadership.
type Controller struct {
	Leader
	control.Sweeper
	opt *Options

	since     map[int32]int64      // by table: when this leader first saw it splitting
	orders    map[proto.GPID]int64 // by parent: when its primary got the last order
	overgrown map[int32]int        // by table: consecutive checks that found it too large
	noticed   map[int32]int64      // by table: see splitEnded
	looksAt   int64                // monotonic time of the next size check

	splitPace, sizePace control.Pace
}

// New returns a controller.
func New(l Leader, opt *Options) *Controller {
	return &Controller{
		Leader: l, Sweeper: control.NewSweeper(l), opt: opt,
		since: map[int32]int64{}, orders: map[proto.GPID]int64{}, overgrown: map[int32]int{}, noticed: map[int32]int64{},
	}
}
