package split

import (
	"fmt"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

const (
	// splitDelay is the pause after the start of a split, so that an immediate query finds all
	// parents splitting and can still cancel.
	splitDelay = time.Second
	// splitOrderAgain is how long a primary may take before its order is repeated.
	splitOrderAgain = 5 * time.Second
	// splitsPerNode limits the concurrent splits among the partitions that a node is a member of,
	// because writes to each of them wait meanwhile.
	splitsPerNode = 1
)

// Doing describes the split that a partition waits for, or returns "".
func Doing(a *state.App, i int32) string {
	switch p := &a.Partitions[i]; {
	case p.Unborn():
		return fmt.Sprintf("waiting for partition %d to be split", i-a.Parents())
	case p.Split == proto.SplitPaused:
		return "its split is paused"
	}
	return ""
}

func (c *Controller) RequestSplit(_ control.Now, r *proto.StartPartitionSplitRequest) (state.Body, state.Result) {
	cmd := &state.StartSplit{Count: r.NewPartitionCount}
	if a := c.State().AppByName(r.AppName); a != nil {
		cmd.AppID = a.Info.AppID
		if a.Info.RedisLayout() == proto.LayoutSingle {
			return control.Refuse(proto.ErrInvalidParameters, "a table with redis.layout=single keeps all keys in one partition, so a split would not spread them; `set_layout %s spread` does", r.AppName)
		}
		if hint := c.lacksSplitCapacity(a, r); hint != "" && a.Available() && !a.Splitting {
			return control.Refuse(proto.ErrCapacityExceeded, "%s", hint)
		}
	}
	return cmd, state.Result{}
}

// lacksSplitCapacity returns why the cluster cannot hold the result of a split, or of the series
// that it begins; "" if it can.
func (c *Controller) lacksSplitCapacity(a *state.App, r *proto.StartPartitionSplitRequest) string {
	final := r.NewPartitionCount
	if r.FinalPartitionCount != nil && *r.FinalPartitionCount > final {
		switch final = *r.FinalPartitionCount; {
		case final > state.MaxAppPartitions:
			return fmt.Sprintf("too many partitions: a table can have %d", state.MaxAppPartitions)
		case c.State().PartitionCount()+int(final-a.Info.PartitionCount) > state.MaxPartitions:
			return fmt.Sprintf("too many partitions: a cluster can have %d", state.MaxPartitions)
		}
	}
	return c.LacksFiles(int(final-a.Info.PartitionCount) * int(a.Info.MaxReplicaCount))
}

func (c *Controller) RequestSplitControl(_ control.Now, r *proto.ControlSplitRequest) (state.Body, state.Result) {
	a := c.State().AppByName(r.AppName)
	if a == nil {
		return control.Refuse(proto.ErrAppNotExist, "app not existed")
	}
	switch {
	case r.ControlType < proto.SplitControlPause || r.ControlType > proto.SplitControlCancel:
		return control.Refuse(proto.ErrInvalidParameters, "unknown control type %d", r.ControlType)
	case a.Splitting && r.ControlType == proto.SplitControlCancel && (r.OldPartitionCount == nil || *r.OldPartitionCount != a.Parents()):
		return control.Refuse(proto.ErrInvalidParameters, "wrong partition_count, should be %d", a.Parents())
	}
	return &state.ControlSplit{AppID: a.Info.AppID, Control: r.ControlType, Parent: r.ParentPidx}, state.Result{}
}

// QuerySplit answers RPC_CM_QUERY_PARTITION_SPLIT with the parents whose child is not registered.
func (c *Controller) QuerySplit(r *proto.QuerySplitRequest) (*proto.QuerySplitResponse, *control.Sweep) {
	fail := func(err proto.ErrCode, hint string) (*proto.QuerySplitResponse, *control.Sweep) {
		return &proto.QuerySplitResponse{Err: err, Status: map[int32]proto.SplitStatus{}, HintMsg: &hint}, nil
	}
	a := c.State().AppByName(r.AppName)
	switch {
	case a == nil:
		return fail(proto.ErrAppNotExist, fmt.Sprintf("app(%s) not existed", r.AppName))
	case !a.Available():
		return fail(proto.ErrAppDropped, fmt.Sprintf("app(%s) dropped", r.AppName))
	case !a.Splitting:
		return fail(proto.ErrInvalidState, fmt.Sprintf("app(%s) is not splitting", r.AppName))
	}
	resp := &proto.QuerySplitResponse{NewPartitionCount: a.Info.PartitionCount, Status: map[int32]proto.SplitStatus{}}
	return resp, c.OverTable(a, func(_ control.Now, a *state.App, i int32, _ *control.Effects) {
		if st := a.Partitions[i].Split; i < a.Parents() && st != proto.SplitNotSplit {
			resp.Status[i] = st
		}
	})
}

// RunSplits orders primaries to split their partitions, up to splitsPerNode at a time.
func (c *Controller) RunSplits(now control.Now, out *control.Effects) {
	if c.Level() <= proto.LevelFreezed || !c.splitPace.Due(now) {
		return
	}
	var tables []*state.App
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		since, seen := c.since[a.Info.AppID]
		switch {
		case !a.Splitting || !a.Available():
			delete(c.since, a.Info.AppID)
		case !seen:
			c.since[a.Info.AppID] = now.Mono
		case now.Mono-since >= int64(splitDelay):
			tables = append(tables, a)
		}
	}
	if len(tables) == 0 {
		return
	}
	busy := map[proto.NodeID]int{}
	c.Repeat(now, &c.splitPace, c.OverTables(tables, func(now control.Now, a *state.App, i int32, out *control.Effects) {
		if a.Splitting && i < a.Parents() {
			c.orderSplit(now, a, i, busy, out)
		}
	}), nil, out)
}

// orderSplit tells the primary of a parent to split it, unless a member is busy with another one.
func (c *Controller) orderSplit(now control.Now, a *state.App, i int32, busy map[proto.NodeID]int, out *control.Effects) {
	g, p := proto.GPID{App: a.Info.AppID, Part: i}, &a.Partitions[i]
	if p.Split != proto.SplitSplitting {
		delete(c.orders, g)
		return
	}
	members := append(append(make([]proto.NodeID, 0, 8), p.Primary), p.Secondaries...)
	at, ordered := c.orders[g]
	under := ordered && now.Mono-at < int64(splitOrderAgain)
	free := !slices.ContainsFunc(members, func(m proto.NodeID) bool {
		_, ok := c.Reachable(m)
		return !ok || busy[m] >= splitsPerNode
	})
	if !under && !(free && c.Idle(a, g)) {
		return
	}
	for _, m := range members {
		busy[m]++
	}
	if !under {
		c.orders[g] = now.Mono
		c.OrderSplit(now, g, p.Primary, out)
	}
}
