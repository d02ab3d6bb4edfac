package backup

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// A restore creates a table whose first primaries load their data from a backup before they open;
// secondaries then learn from them as usual. The restore.* settings identify the backup and stay on
// the table, as in Apache Pegasus. A job tracks the restore. If it fails or is canceled, the table
// is dropped, so that partial data is not mistaken for the whole table.

const (
	envRestoreProvider = state.EnvRestore + "block_service_provider"
	envRestoreCluster  = state.EnvRestore + "cluster_name"
	envRestorePolicy   = state.EnvRestore + "policy_name"
	envRestoreAppID    = state.EnvRestore + "app_id"
	envRestoreSkip     = state.EnvRestore + "skip_bad_partition"
	envRestorePath     = state.EnvRestore + "restore_path"
	// These two are our extensions: the backup's partition count, if it differs from the table's,
	// and the point in time in Unix microseconds.
	envRestoreCount = state.EnvRestore + "partition_count"
	envRestoreTime  = state.EnvRestore + "time"
	// envRestoreCopy is control.TaskResult.Copy.
	envRestoreCopy = state.EnvRestore + "copy"
)

// StartRestore validates RPC_CM_START_RESTORE as far as possible without the provider.
func (c *Controller) StartRestore(_ control.Now, r *proto.RestoreRequest) control.Decision {
	invalid := control.CheckPaths(r.ClusterName, r.PolicyName)
	if r.RestorePath != nil {
		invalid = cmp.Or(invalid, control.CheckPaths(*r.RestorePath))
	}
	if r.NewAppName != "" && r.NewAppName != r.AppName {
		invalid = cmp.Or(invalid, control.CheckNewName(r.NewAppName))
	}
	switch {
	case invalid != "":
		return control.Reject(proto.ErrInvalidParameters, "%s", invalid)
	case !c.HasProvider(r.BackupProviderName):
		return control.Reject(proto.ErrInvalidParameters, "%s", c.UnknownProvider(r.BackupProviderName))
	default:
		do := &FindTable{Request: *r, Claimant: c.claimant(r.BackupProviderName, r.ClusterName)}
		if a := c.State().App(r.AppID); a != nil && !a.Available() && a.Info.Envs[proto.EnvSuccessor] == "" {
			do.Dropped = a.Info.DropSecond
		}
		return control.Decision{Task: do}
	}
}

// CheckRestore makes the checks of StartRestore and TableFound, but creates no table.
func (c *Controller) CheckRestore(now control.Now, r *proto.RestoreCheckRequest) control.Decision {
	return c.StartRestore(now, &r.Restore)
}

// RestoreChecked answers CheckRestore once the backup has been read.
func (c *Controller) RestoreChecked(now control.Now, r *proto.RestoreCheckRequest, do *FindTable, e control.TaskResult) *proto.RestoreCheck {
	check := &proto.RestoreCheck{Earlier: e.Earlier}
	if e.Err == proto.ErrOK {
		check.Backup, check.Created = e.Backup, e.App.CreateSecond
		check.NameTaken = c.State().AppByName(cmp.Or(r.Restore.NewAppName, r.Restore.AppName)) != nil
	}
	cmd, res := c.TableFound(now, do, e)
	if restore, ok := cmd.(*state.RestoreApp); ok {
		o := &restore.Create.Request.Options
		check.Partitions, check.Replicas = int(o.PartitionCount), int(o.PartitionCount)*int(o.ReplicaCount)
		if lacks := c.lacksRoom(r.Partitions+check.Partitions, r.Replicas+check.Replicas); lacks != "" {
			res = state.Result{Err: proto.ErrCapacityExceeded, Hint: lacks}
		}
	}
	if res.Err != proto.ErrOK {
		check.Problem = cmp.Or(res.Hint, res.Err.String())
	}
	return check
}

// lacksRoom returns why the cluster cannot take more partitions and replicas, or "".
func (c *Controller) lacksRoom(partitions, replicas int) string {
	if c.State().PartitionCount()+partitions > state.MaxPartitions {
		return "the cluster would have too many partitions"
	}
	return c.LacksFiles(replicas)
}

// TableFound returns the command that creates the table found in a backup.
func (c *Controller) TableFound(now control.Now, do *FindTable, e control.TaskResult) (state.Body, state.Result) {
	r := &do.Request
	name := r.NewAppName
	if name == "" {
		name = r.AppName
	}
	more := proto.RestoreMore{}
	if r.More != nil {
		more = *r.More
	}
	if more.PartitionCount <= 0 {
		more.PartitionCount = cmp.Or(e.Partitions, e.App.PartitionCount)
	}
	count := more.PartitionCount
	lacks := c.lacksRoom(int(count), int(count)*int(e.App.MaxReplicaCount))
	switch {
	case e.Err != proto.ErrOK:
		return control.Refuse(e.Err, "%s", e.Hint)
	case c.State().AppByName(name) != nil:
		return control.Refuse(proto.ErrInvalidParameters, "a table named %s exists; choose another name for the restored one", name)
	case e.App.AppID != r.AppID && !e.Replaced, e.App.AppName != r.AppName && r.More == nil: // Apache Pegasus policies keep a renamed table's old name
		return control.Refuse(proto.ErrInvalidParameters, "the backup is of table %s (%d), not of %s (%d)", e.App.AppName, e.App.AppID, r.AppName, r.AppID)
	case name != e.App.AppName && name != e.Name && !(e.Replaced && name == r.AppName) && control.CheckNewName(name) != "":
		return control.Refuse(proto.ErrInvalidParameters, "%s", control.CheckNewName(name))
	case count <= 0 || count > state.MaxAppPartitions || len(name) > state.MaxNameLen:
		return control.Refuse(proto.ErrInvalidParameters, "a table of %d partitions", count)
	case lacks != "":
		return control.Refuse(proto.ErrCapacityExceeded, "%s", lacks)
	case c.Level() <= proto.LevelFreezed:
		return control.Refuse(proto.ErrStateFreezed, control.HintFrozen)
	}
	envs := restoreEnvs(r, &more, e)
	if err := c.State().RequireEnvs(envs); err != nil {
		return control.Refuse(proto.ErrNotImplemented, "%v", err)
	}
	cmd := &state.RestoreApp{InitPartitions: e.App.InitPartitionCount, Now: now.Unix, Create: state.CreateApp{
		Now: e.App.CreateSecond,
		Request: proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{
			PartitionCount: count, ReplicaCount: min(max(e.App.MaxReplicaCount, c.minReplicas, 1), c.maxReplicas),
			AppType: e.App.AppType, IsStateful: e.App.IsStateful, AtomicIdempotent: e.App.AtomicIdempotent,
			Envs: envs,
		}},
	}}
	if users := c.allowedUsers(&e.App); users != "" {
		cmd.Create.Request.Options.Envs[access.AllowedEnv] = users
	}
	if count != e.App.PartitionCount {
		cmd.InitPartitions = count
	}
	return cmd, state.Result{}
}

// allowedUsers is the access list of a restored table, which must not be open to more users than
// its source: the current list of that table if it has one, otherwise the one in the backup.
func (c *Controller) allowedUsers(backedUp *proto.AppInfo) string {
	if a := c.State().App(backedUp.AppID); a != nil && a.Info.CreateSecond == backedUp.CreateSecond && a.Info.Envs[access.AllowedEnv] != "" {
		return a.Info.Envs[access.AllowedEnv]
	}
	return backedUp.Envs[access.AllowedEnv]
}

// restoreEnvs returns the settings of a restored table: the location of the backup and, on request,
// the original settings. One-time compaction orders and duplication settings are dropped.
func restoreEnvs(r *proto.RestoreRequest, more *proto.RestoreMore, e control.TaskResult) map[string]string {
	envs := map[string]string{}
	if more.KeepEnvs {
		envs = maps.Clone(e.App.Envs)
		maps.DeleteFunc(envs, func(k, _ string) bool {
			return strings.HasPrefix(k, state.EnvRestore) || strings.HasPrefix(k, "manual_compact.once.") || strings.HasPrefix(k, state.EnvDuplication) ||
				strings.HasPrefix(k, proto.EnvReplacement)
		})
	}
	if envs == nil {
		envs = map[string]string{}
	}
	if layout := e.App.RedisLayout(); layout != "" { // its records would not be found otherwise
		envs[proto.EnvRedisLayout] = layout
	}
	if e.App.RedisNumbered() { // restored under its name, it is the same database again
		envs[proto.EnvRedisNumbered] = "true"
	}
	envs[envRestoreProvider], envs[envRestoreCluster] = r.BackupProviderName, cmp.Or(e.Root, r.ClusterName)
	envs[envRestorePolicy], envs[state.EnvRestoreAppName] = e.Policy, cmp.Or(e.Name, r.AppName)
	envs[envRestoreAppID], envs[state.EnvRestoreBackup] = strconv.Itoa(int(r.AppID)), strconv.FormatInt(e.Backup, 10)
	if e.Copy != "" {
		envs[envRestoreCopy] = e.Copy
	} else if e.Replaced {
		envs[envRestoreAppID] = strconv.Itoa(int(e.App.AppID))
	}
	if r.SkipBadPartition {
		envs[envRestoreSkip] = "true"
	}
	if r.RestorePath != nil && *r.RestorePath != "" {
		envs[envRestorePath] = *r.RestorePath
	}
	if n := more.PartitionCount; n > 0 && n != e.App.PartitionCount {
		envs[envRestoreCount] = strconv.Itoa(int(e.App.PartitionCount))
	} else if e.App.InitPartitionCount > 0 && e.App.InitPartitionCount != e.App.PartitionCount {
		envs[state.EnvValidateHash] = "true" // a table that was split may hold records that belong to the other half
	}
	if more.Time > 0 {
		envs[envRestoreTime] = strconv.FormatInt(more.Time, 10)
	}
	return envs
}

// restoring is the last report on a partition that is being restored.
type restoring struct {
	node     proto.NodeID
	at       int64
	err      proto.ErrCode
	reason   string
	progress int32 // in thousandths; never decreases
}

// RestoreTimeout is how long the guardian waits for the next report of a node that is restoring a
// partition.
const RestoreTimeout = time.Minute

// RecordRestore records a server's progress with a restore, and reports whether the restore
// continues.
func (c *Controller) RecordRestore(now control.Now, m control.Server, msg *proto.RestoreState) bool {
	g := msg.GPID
	if a := c.State().App(g.App); c.State().Partition(g) == nil || !a.Filled() {
		return false
	}
	c.restores[g] = restoring{m.ID, now.Mono, msg.Err, msg.Reason, max(c.restores[g].progress, msg.Progress)}
	return msg.Err == proto.ErrOK || msg.Err == proto.ErrIgnoreBadData
}

// Restorer chooses the first primary of a restored partition: the server that is already restoring
// it. A zero node leaves the choice to the guardian. With wait, none may be chosen yet: the job is
// paused, or this leader is new and may not have heard from that server.
func (c *Controller) Restorer(now control.Now, g proto.GPID) (node proto.NodeID, wait bool) {
	if !c.State().App(g.App).Filled() {
		return node, false
	}
	r, told := c.restores[g]
	if _, ok := c.Reachable(r.node); told && r.err == proto.ErrOK && now.Mono-r.at < int64(RestoreTimeout) && ok {
		return r.node, false
	}
	for _, j := range c.State().Jobs() {
		if j.Kind != state.JobRestore || j.App != g.App || !j.Active() {
			continue
		}
		leads := now.Mono - c.LeadingSince()
		return node, j.Status == state.JobPaused || !told && leads < int64(settledAfter) && now.Unix-j.Started > leads/1e9
	}
	return node, false
}

// RestorePartitions is the only step of a restore job.
func (c *Controller) RestorePartitions(_ control.Now, j *state.Job, _ *control.Effects) control.StepState {
	var st control.StepState
	a := c.State().App(j.App)
	if a == nil || !a.Available() {
		return control.StepState{Failed: "the table was dropped"}
	}
	skipped := 0
	st.All = int64(len(a.Partitions))
	return control.After(c.OverTable(a, func(_ control.Now, a *state.App, i int32, _ *control.Effects) {
		g := proto.GPID{App: j.App, Part: i}
		r, why := c.restores[g], ""
		if r.err != proto.ErrOK {
			why = fmt.Sprintf("%s on %s: %s", c.State().PartitionName(g), c.ServerName(r.node), r.reason)
		}
		switch {
		case r.err == proto.ErrIgnoreBadData:
			if skipped++; skipped == 1 {
				st.Remark = why
			}
		case r.err != proto.ErrOK && a.Partitions[i].Fresh() && damaged(r.err):
			st.Failed = why
		case r.err != proto.ErrOK && a.Partitions[i].Fresh():
			st.Waiting = why
		}
		if a.Partitions[i].Fresh() {
			st.Left++
		}
	}), func(control.Now, *control.Effects) control.StepState {
		if skipped > 0 {
			st.Remark = fmt.Sprintf("%d damaged partitions are empty: %s", skipped, st.Remark)
		}
		return st
	})
}

// QueryRestore answers RPC_CM_QUERY_RESTORE_STATUS.
func (c *Controller) QueryRestore(r *proto.QueryRestoreRequest) (*proto.QueryRestoreResponse, *control.Sweep) {
	a := c.State().App(r.RestoreAppID)
	switch {
	case a == nil:
		return &proto.QueryRestoreResponse{Err: proto.ErrAppNotExist}, nil
	case !a.Available():
		return &proto.QueryRestoreResponse{Err: proto.ErrAppDropped}, nil
	}
	resp := &proto.QueryRestoreResponse{}
	return resp, c.OverTable(a, func(_ control.Now, a *state.App, i int32, _ *control.Effects) {
		r := c.restores[proto.GPID{App: r.RestoreAppID, Part: i}]
		status, progress := proto.ErrOK, r.progress
		if r.err == proto.ErrIgnoreBadData {
			status, progress = r.err, 1000
		}
		if !a.Partitions[i].Fresh() {
			progress = 1000
		}
		resp.RestoreStatus, resp.RestoreProgress = append(resp.RestoreStatus, status), append(resp.RestoreProgress, progress)
	})
}
