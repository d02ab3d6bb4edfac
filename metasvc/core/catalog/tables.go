package catalog

import (
	"maps"
	"math"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// What becomes of a table after its creation: recall, rename, and the switch atomic_idempotent. Source of the answers: spec
// admin 3 and the recordings.

func (c *Controller) RecallTable(now control.Now, r *proto.RecallAppRequest) (state.Body, state.Result) {
	if a := c.State().App(r.AppID); a != nil && r.NewAppName != "" && r.NewAppName != a.Info.AppName {
		if hint := control.CheckNewName(r.NewAppName); hint != "" {
			return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
		}
	}
	return &state.RecallApp{Request: *r, Now: c.ExpiredThrough(now)}, state.Result{}
}

func (c *Controller) RenameTable(_ control.Now, r *proto.RenameAppRequest) (state.Body, state.Result) {
	cmd := &state.RenameApp{Request: *r}
	if res, done := c.State().Check(cmd); done {
		return nil, res
	}
	if hint := control.CheckNewName(r.NewAppName); hint != "" {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	return cmd, state.Result{}
}

func (c *Controller) ChangeIdempotent(_ control.Now, r *proto.SetAtomicIdempotentRequest) (state.Body, state.Result) {
	switch a := c.State().AppByName(r.AppName); {
	case a == nil:
		return control.Refuse(proto.ErrAppNotExist, "%s", control.NoSuchApp(r.AppName))
	case !a.Available():
		return control.Refuse(proto.ErrInvalidState, "%s", notAvailable(r.AppName))
	default:
		return &state.SetIdempotent{AppID: a.Info.AppID, Value: r.AtomicIdempotent}, state.Result{}
	}
}

func (c *Controller) IdempotentOf(r *proto.GetAtomicIdempotentRequest) *proto.GetAtomicIdempotentResponse {
	a := c.State().AppByName(r.AppName)
	if a == nil {
		return &proto.GetAtomicIdempotentResponse{Err: proto.ErrAppNotExist, HintMessage: control.NoSuchApp(r.AppName)}
	}
	return &proto.GetAtomicIdempotentResponse{AtomicIdempotent: a.Idempotent()}
}

// How tables are made, dropped and at last forgotten.

// CreateTable judges RPC_CM_CREATE_APP in the recorded order.
func (c *Controller) CreateTable(now control.Now, r *proto.CreateAppRequest) (state.Body, state.Result) {
	o, cmd := &r.Options, &state.CreateApp{Request: *r, Now: now.Unix}
	if _, inherited := o.Envs[proto.EnvCopiedUntil]; inherited { // a released shell's merge copies it
		cmd.Request.Options.Envs = maps.Clone(o.Envs)
		delete(cmd.Request.Options.Envs, proto.EnvCopiedUntil)
		delete(cmd.Request.Options.Envs, proto.EnvPredecessors)
	}
	switch {
	case c.Level() <= proto.LevelFreezed:
		return control.Refuse(proto.ErrStateFreezed, "")
	case o.PartitionCount <= 0 || o.PartitionCount > state.MaxAppPartitions,
		c.checkReplicas(o.ReplicaCount) != "",
		!validCreateEnvs(o.Envs),
		len(r.AppName) > state.MaxNameLen, len(o.AppType) > state.MaxNameLen, envBytes(o.Envs) > maxEnvBytes:
		return control.Refuse(proto.ErrInvalidParameters, "")
	}
	if res, done := c.State().Check(cmd); done {
		return nil, res
	}
	if hint := control.CheckNewName(r.AppName); hint != "" && c.State().AppByName(r.AppName) == nil {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	if c.State().PartitionCount()+int(o.PartitionCount) > state.MaxPartitions {
		return control.Refuse(proto.ErrCapacityExceeded, "")
	}
	if r.CheckEnvs != nil && *r.CheckEnvs {
		if hint := createEnvsHint(o.Envs); hint != "" {
			return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
		}
	}
	if err := c.State().RequireEnvs(o.Envs); err != nil {
		return control.Refuse(proto.ErrNotImplemented, "%v", err)
	}
	if hint := c.copyHint(now, r.AppName, cmd.Request.Options.Envs); hint != "" {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	if hint := c.CheckArchiveProvider(o.Envs[backup.EnvArchive]); hint != "" {
		return control.Refuse(proto.ErrInvalidParameters, "%s", hint)
	}
	if hint := c.LacksFiles(int(o.PartitionCount) * int(o.ReplicaCount)); hint != "" {
		return control.Refuse(proto.ErrCapacityExceeded, "%s", hint)
	}
	return cmd, state.Result{}
}

func (c *Controller) DropTable(now control.Now, r *proto.DropAppRequest) (state.Body, state.Result) {
	var hold int64
	if s := r.Options.ReserveSeconds; s != nil {
		hold = *s
	}
	cmd := c.drop(now, hold)
	cmd.Request = *r
	return &cmd, state.Result{}
}

// drop returns the times of a drop. Unless hold is positive, the configured hold applies.
func (c *Controller) drop(now control.Now, hold int64) state.DropApp {
	if hold <= 0 {
		hold = c.opt.HoldSeconds
	}
	expire := int64(math.MaxInt64)
	if hold < expire-now.Unix {
		expire = now.Unix + hold
	}
	return state.DropApp{Now: now.Unix, ExpireAt: expire, Doubtful: now.Unconfirmed}
}

func (c *Controller) ListApps(r *proto.ListAppsRequest) *proto.ListAppsResponse {
	resp := &proto.ListAppsResponse{}
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		if r.AppNamePattern != nil && r.MatchType != nil {
			matched, hint := control.MatchName(a.Info.AppName, *r.AppNamePattern, *r.MatchType)
			if hint != "" {
				return &proto.ListAppsResponse{Err: proto.ErrNotImplemented, HintMessage: &hint}
			}
			if !matched {
				continue
			}
		}
		if r.Status == proto.AppInvalid || r.Status == a.Info.Status {
			resp.Infos = append(resp.Infos, a.Info)
		}
	}
	return resp
}
