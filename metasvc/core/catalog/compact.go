package catalog

import (
	"fmt"
	"strconv"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Manual compaction: meta sets environments, nodes compact when they see them, and tell in their status how far they are. A
// job follows that, so that people see it beside all others.

const (
	envCompactDisabled = "manual_compact.disabled"
	envCompactOnce     = "manual_compact.once."
	EnvCompactTime     = envCompactOnce + "trigger_time"
	envCompactLevel    = envCompactOnce + "target_level"
	envCompactBottom   = envCompactOnce + "bottommost_level_compaction"
	envCompactMax      = "manual_compact.max_concurrent_running_count"
)

func notExisted(name string) string { return fmt.Sprintf("app %s is not existed", name) }

// tableToCompact finds the table that a request about compactions names, or says what is wrong with
// it.
func (c *Controller) tableToCompact(name string) (a *state.App, err proto.ErrCode, hint string) {
	a = c.State().AppByName(name)
	switch {
	case a == nil:
		return nil, proto.ErrAppNotExist, notExisted(name)
	case !a.Available():
		return nil, proto.ErrAppDropped, fmt.Sprintf("app %s is not available", name)
	}
	return a, proto.ErrOK, ""
}

// StartCompact judges RPC_CM_START_MANUAL_COMPACT in the recorded order (spec admin 10).
func (c *Controller) StartCompact(now control.Now, r *proto.StartAppManualCompactRequest, out *control.Effects) control.Decision {
	a, err, hint := c.tableToCompact(r.AppName)
	switch {
	case a == nil:
		return control.Reject(err, "%s", hint)
	case a.Info.Envs[envCompactDisabled] == "true":
		return control.Reject(proto.ErrOperationDisabled, "app %s disable manual compaction", r.AppName)
	case r.TargetLevel != nil && *r.TargetLevel < -1:
		return control.Reject(proto.ErrInvalidParameters, "invalid target_level(%d), should in range of [-1, num_levels]", *r.TargetLevel)
	case r.MaxRunningCount != nil && *r.MaxRunningCount < 0:
		return control.Reject(proto.ErrInvalidParameters, "invalid max_running_count(%d), should be greater than 0", *r.MaxRunningCount)
	}
	since := now.Unix
	if r.TriggerTime != nil && *r.TriggerTime > 0 {
		since = *r.TriggerTime
	}
	level, bottom := int32(-1), "skip"
	if r.TargetLevel != nil {
		level = *r.TargetLevel
	}
	if r.Bottommost != nil && *r.Bottommost {
		bottom = "force"
	}
	cmd := &state.StartJob{
		Job:  state.Job{Kind: state.JobCompact, App: a.Info.AppID, Started: now.Unix, Changed: now.Unix, Since: since},
		Keys: []string{EnvCompactTime, envCompactLevel, envCompactBottom},
		Values: []string{
			strconv.FormatInt(since, 10), strconv.Itoa(int(level)), bottom,
		},
	}
	if r.MaxRunningCount != nil && *r.MaxRunningCount > 0 {
		cmd.Keys = append(cmd.Keys, envCompactMax)
		cmd.Values = append(cmd.Values, strconv.Itoa(int(*r.MaxRunningCount)))
	}
	// The order of before is superseded: what it still had to do, this one does.
	for _, j := range c.State().Jobs() {
		if j.Active() && j.Kind == state.JobCompact && j.App == a.Info.AppID {
			c.Propose(&state.MoveJob{ID: j.ID, FromStatus: j.Status, FromStep: j.Step, Status: state.JobCanceled,
				Step: j.Step, Reason: "superseded by a newer compaction", Now: now.Unix}, out)
		}
	}
	return control.Decision{Command: cmd}
}

// CompactProgress is the only step of a compaction: replicas do it by themselves.
func (c *Controller) CompactProgress(now control.Now, j *state.Job, _ *control.Effects) control.StepState {
	var st control.StepState
	a := c.State().App(j.App)
	if a == nil || !a.Available() {
		return control.StepState{Failed: "the table was dropped"}
	}
	if a.Info.Envs[EnvCompactTime] == "" {
		return control.StepState{Failed: "the table environment that requested it was removed"}
	}
	if !now.Unconfirmed && now.InFuture(min(j.Started, j.Since)*1000) { // replicas would wait for that time
		return control.StepState{Failed: "the cluster time went back; start the compaction again"}
	}
	n := compacted{since: j.Since}
	return control.After(c.OverTable(a, func(_ control.Now, a *state.App, i int32, _ *control.Effects) { c.countCompacted(&n, a, i) }), func(control.Now, *control.Effects) control.StepState {
		st.All = int64(n.all)
		if st.Left = int64(n.all - n.finished); st.Left > 0 && n.running == 0 {
			st.Waiting = "no replica is compacting right now"
		}
		return st
	})
}

// compacted counts the replicas that compacted since an order, all replicas, and those at it.
type compacted struct {
	since                  int64
	finished, all, running int
}

// countCompacted adds those of a partition.
func (c *Controller) countCompacted(n *compacted, a *state.App, i int32) {
	control.MembersOf(&a.Partitions[i], func(id proto.NodeID) {
		n.all++
		m := c.Member(id)
		if m == nil {
			return
		}
		switch l := m.Loads().Of(proto.GPID{App: a.Info.AppID, Part: i}); {
		case l.ManualCompactEnded/1000 >= n.since && l.ManualCompactEnded > 0:
			n.finished++
		case l.ManualCompact == compactQueuing, l.ManualCompact == CompactRunning:
			n.running++
		}
	})
}

// Values of ReplicaLoad.ManualCompact.
const (
	compactQueuing = 1
	CompactRunning = 2
)

// QueryCompact answers RPC_CM_QUERY_MANUAL_COMPACT_STATUS.
func (c *Controller) QueryCompact(r *proto.QueryAppManualCompactRequest) (*proto.QueryAppManualCompactResponse, *control.Sweep) {
	a, err, hint := c.tableToCompact(r.AppName)
	if a == nil {
		return &proto.QueryAppManualCompactResponse{Err: err, HintMsg: hint}, nil
	}
	since, ordered := envInt(a.Info.Envs[EnvCompactTime], 64)
	if !ordered {
		return &proto.QueryAppManualCompactResponse{Err: proto.ErrInvalidState, HintMsg: fmt.Sprintf("app %s is not manual compaction", r.AppName)}, nil
	}
	progress, n := int32(0), compacted{since: since}
	return &proto.QueryAppManualCompactResponse{HintMsg: "succeed", Progress: &progress}, c.OverTable(a, func(_ control.Now, a *state.App, i int32, _ *control.Effects) {
		c.countCompacted(&n, a, i)
		progress = int32(100 * n.finished / max(n.all, 1))
	})
}

// CompactedSince reports whether all members of a partition have finished a compaction since a Unix
// time.
func (c *Controller) CompactedSince(a *state.App, part int32, since int64) bool {
	n := compacted{since: since}
	c.countCompacted(&n, a, part)
	return n.finished >= n.all
}

// CompactFully starts a full compaction of a table, unless the table disables compactions.
func (c *Controller) CompactFully(now control.Now, a *state.App, out *control.Effects) {
	if d := c.StartCompact(now, &proto.StartAppManualCompactRequest{AppName: a.Info.AppName, Bottommost: new(true)}, out); d.Command != nil {
		c.Propose(d.Command, out)
	}
}
