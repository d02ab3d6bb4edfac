package catalog

import (
	"pegasus/metasvc/core/control"
	"pegasus/netcore/proto"
)

// Leader adds the backup providers to the common view of the leader.
type Leader interface {
	control.Leader
	// CheckArchiveProvider returns why a table cannot be archived at a provider, or "".
	CheckArchiveProvider(name string) string
	// ExpiredThrough is Holds.ExpiredThrough.
	ExpiredThrough(now control.Now) int64
}

// Options are the limits of tables; see core.Options.
type Options struct {
	MinReplicas, MaxReplicas int32
	HoldSeconds              int64
}

// Controller decides on the requests about tables during one leadership.
type Controller struct {
	Leader
	control.Sweeper
	Replacements Replacements

	opt   Options
	rooms map[proto.NodeID]fileHeadroom
	// prepared has, by table ID, the monotonic time of a replacement's first step.
	prepared map[int32]int64
}

// New returns a controller.
func New(l Leader, opt Options) *Controller {
	c := &Controller{Leader: l, Sweeper: control.NewSweeper(l), opt: opt, rooms: map[proto.NodeID]fileHeadroom{}}
	c.prepared = map[int32]int64{}
	c.Replacements = Replacements{c, map[int64]int64{}, map[int32]int64{}}
	return c
}
