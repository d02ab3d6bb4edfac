package bulkload

import (
	"fmt"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Bulk load requests, which answer like Apache Pegasus.

// EnvIngestBehind allows loading files beneath a table's existing records. Deletes then leave
// tombstones.
const EnvIngestBehind = "rocksdb.allow_ingest_behind"

// FindLoad is the asynchronous task that reads which table the files of a bulk load are for, and
// the digests of their file lists.
type FindLoad struct {
	Request proto.StartBulkLoadRequest
	Folder  string
	// Partitions is the partition count of the table. Lists for another count are not read.
	Partitions int32
}

// StartLoad validates RPC_CM_START_BULK_LOAD as far as possible without the provider, checking in
// the same order as Apache Pegasus.
func (c *Controller) StartLoad(_ control.Now, r *proto.StartBulkLoadRequest) control.Decision {
	a := c.State().AppByName(r.AppName)
	switch {
	case c.State().AnyLoading():
		return control.Reject(proto.ErrBusy, proto.HintLoading)
	case a == nil:
		return control.Reject(proto.ErrAppNotExist, "app %s is not existed", r.AppName)
	}
	if res, done := c.State().Check(&state.StartLoad{AppID: a.Info.AppID}); done {
		return control.Decision{Result: res}
	}
	late, invalid := c.ServerWithoutLoads(), control.CheckPaths(r.RemoteRootPath, r.ClusterName)
	switch {
	case r.IngestBehind && a.Info.Envs[EnvIngestBehind] != "true":
		return control.Reject(proto.ErrInconsistentState, "inconsistent ingestion behind option")
	case !c.HasProvider(r.FileProviderType):
		return control.Reject(proto.ErrInvalidParameters, "invalid file_provider")
	case invalid != "":
		return control.Reject(proto.ErrInvalidParameters, "%s", invalid)
	case late != "":
		return control.Reject(proto.ErrOperationDisabled, "%s runs an earlier release, which does not support bulk loads", late)
	default:
		folder := control.JoinPath(r.RemoteRootPath, control.JoinPath(r.ClusterName, r.AppName))
		return control.Decision{Task: &FindLoad{Request: *r, Folder: folder, Partitions: a.Info.PartitionCount}}
	}
}

// FilesFound begins a bulk load whose files were found.
func (c *Controller) FilesFound(now control.Now, do *FindLoad, e control.TaskResult) control.Decision {
	r, a := &do.Request, c.State().AppByName(do.Request.AppName)
	res := state.Result{Err: e.Err}
	switch {
	case e.Err == proto.ErrCorruption:
		res.Hint = "bulk_load_info damaged: " + e.Hint
	case e.Err != proto.ErrOK:
		res.Hint = "read bulk_load_info failed: " + e.Hint
	case a == nil:
		res = state.Result{Err: proto.ErrAppNotExist, Hint: fmt.Sprintf("app %s is not existed", r.AppName)}
	case e.App.AppID != a.Info.AppID || e.App.PartitionCount != a.Info.PartitionCount:
		res = state.Result{Err: proto.ErrInconsistentState, Hint: fmt.Sprintf(
			"app_id or partition_count is inconsistent: the files are for table %d with %d partitions, and table %s is %d with %d",
			e.App.AppID, e.App.PartitionCount, r.AppName, a.Info.AppID, a.Info.PartitionCount)}
	default:
		return control.Decision{Command: &state.StartLoad{AppID: a.Info.AppID, Now: now.Unix, Load: state.Load{
			ID: now.UnixMilli(), Provider: r.FileProviderType, Folder: do.Folder, Behind: r.IngestBehind, Digests: e.Digests,
		}}}
	}
	return control.Decision{Result: res}
}

// LoadStatus returns the status of a table's last bulk load.
func (c *Controller) LoadStatus(a *state.App) proto.BulkLoadStatus {
	if a.Load == nil {
		return proto.BulkLoadInvalid
	}
	j := c.State().Job(a.Load.Job)
	switch {
	case a.Load.End != 0 || j == nil:
		return a.Load.End
	case j.Status == state.JobPaused && c.allAt(a, proto.LoadHeld):
		return proto.BulkLoadPaused
	case j.Status == state.JobPaused:
		return proto.BulkLoadPausing
	case j.Step > 0:
		return proto.BulkLoadIngesting
	case c.allAt(a, proto.LoadReady):
		return proto.BulkLoadDownloaded
	}
	return proto.BulkLoadDownloading
}

// allAt reports whether all replicas of a table have reached a step of its bulk load. For a large
// table it uses the job's last result.
func (c *Controller) allAt(a *state.App, step proto.LoadStep) bool {
	if len(a.Partitions) > control.PieceSize {
		return c.loadOf(a).reached == step
	}
	c.Visit(len(a.Partitions))
	for i := range a.Partitions {
		if !c.partAt(a, int32(i), step) {
			return false
		}
	}
	return true
}

func (c *Controller) partAt(a *state.App, part int32, step proto.LoadStep) bool {
	run, all := c.loadOf(a), !a.Partitions[part].Primary.IsZero()
	control.MembersOf(&a.Partitions[part], func(n proto.NodeID) {
		r := run.members[loadMember{part, n}]
		all = all && r != nil && r.state.Step == step
	})
	return all
}

func notLoading(name string) string { return fmt.Sprintf("app(%s) is not executing bulk load", name) }

// ControlLoad validates RPC_CM_CONTROL_BULK_LOAD.
func (c *Controller) ControlLoad(now control.Now, r *proto.ControlBulkLoadRequest) (state.Body, state.Result) {
	a := c.State().AppByName(r.AppName)
	if a == nil || !a.Available() {
		return control.Refuse(proto.ErrAppNotExist, "app(%s) is not existed or not available", r.AppName)
	}
	if !a.Loading() {
		return control.Refuse(proto.ErrInactiveState, "%s", notLoading(r.AppName))
	}
	status := c.LoadStatus(a)
	jobAction, action, fits := "", "", false
	switch r.Type {
	case proto.BulkLoadControlPause:
		jobAction, action, fits = "pause", "pause", status == proto.BulkLoadDownloading
	case proto.BulkLoadControlRestart:
		jobAction, action, fits = "resume", "restart", status == proto.BulkLoadPaused
	case proto.BulkLoadControlCancel:
		jobAction, action, fits = "cancel", "cancel", status == proto.BulkLoadDownloading || status == proto.BulkLoadPaused
	case proto.BulkLoadControlForceCancel:
		jobAction, action, fits = "cancel", "cancel", a.Load.End == 0
	default:
		return control.Refuse(proto.ErrInvalidParameters, "unknown control type %d", r.Type)
	}
	if !fits {
		return control.Refuse(proto.ErrInvalidState, "can not %s bulk load for app(%s) with status(replication::bulk_load_status::%v)", action, r.AppName, status)
	}
	return c.ControlJob(now, a.Load.Job, jobAction)
}

func (c *Controller) ClearLoad(_ control.Now, r *proto.ClearBulkLoadStateRequest) (state.Body, state.Result) {
	a := c.State().AppByName(r.AppName)
	switch {
	case a == nil || !a.Available():
		return control.Refuse(proto.ErrAppNotExist, "app(%s) is not existed or not available", r.AppName)
	case a.Load == nil:
		return nil, state.Result{}
	}
	return &state.LeaveLoad{AppID: a.Info.AppID, Load: a.Load.ID, Clear: true}, state.Result{}
}

// QueryLoad answers RPC_CM_QUERY_BULK_LOAD_STATUS.
func (c *Controller) QueryLoad(r *proto.QueryBulkLoadRequest) (*proto.QueryBulkLoadResponse, *control.Sweep) {
	a := c.State().AppByName(r.AppName)
	if a == nil || !a.Available() {
		hint := fmt.Sprintf("app(%s) is not existed or not available", r.AppName)
		return &proto.QueryBulkLoadResponse{Err: proto.ErrAppNotExist, AppName: r.AppName, HintMsg: &hint}, nil
	}
	loading, status := a.Loading(), c.LoadStatus(a)
	resp := &proto.QueryBulkLoadResponse{AppName: r.AppName, AppStatus: status, MaxReplicaCount: a.Info.MaxReplicaCount, IsBulkLoading: &loading}
	if !loading {
		hint := fmt.Sprintf("app(%s) is not during bulk load, return last time result", r.AppName)
		resp.HintMsg = &hint
		if a.Load != nil {
			resp.Err = a.Load.Err
			if a.Load.Reason != "" && resp.Err != proto.ErrOK {
				hint += ": " + a.Load.Reason
			}
		}
	}
	had := a.Load != nil
	return resp, c.OverTable(a, func(_ control.Now, a *state.App, part int32, _ *control.Effects) {
		c.Visit(a.Partitions[part].Members())
		own := status
		switch {
		case status == proto.BulkLoadDownloading && c.partAt(a, part, proto.LoadReady):
			own = proto.BulkLoadDownloaded
		case status == proto.BulkLoadIngesting && c.loadOf(a).writers[part].done:
			own = proto.BulkLoadSucceed
		}
		resp.PartitionsStatus = append(resp.PartitionsStatus, own)
		byIP, byName := map[proto.RPCAddress]proto.PartitionBulkLoadState{}, map[proto.HostPort]proto.PartitionBulkLoadState{}
		control.MembersOf(&a.Partitions[part], func(id proto.NodeID) {
			if n := c.State().Node(id); n != nil && a.Load != nil {
				s := c.memberState(a, part, id, own)
				byIP[n.IP], byName[n.Address] = s, s
			}
		})
		resp.BulkLoadStates, resp.HPBulkLoadStates = append(resp.BulkLoadStates, byIP), append(resp.HPBulkLoadStates, byName)
	}).While(func() bool { return had == (a.Load != nil) })
}

// memberState describes a replica as Apache Pegasus does. A replica that has not reported yet is
// listed as not started, because admin-cli crashes on a partition without members.
func (c *Controller) memberState(a *state.App, part int32, node proto.NodeID, status proto.BulkLoadStatus) (s proto.PartitionBulkLoadState) {
	progress, ingested, paused, gone := int32(0), proto.IngestionInvalid, false, a.Load.Left
	s = proto.PartitionBulkLoadState{DownloadProgress: &progress, IngestStatus: &ingested, IsPaused: &paused, IsCleanedUp: &gone}
	if a.Load.Left {
		return s
	}
	r := c.loadOf(a).members[loadMember{part, node}]
	if r == nil {
		r = &memberLoad{}
	}
	switch status {
	case proto.BulkLoadDownloading, proto.BulkLoadDownloaded:
		err := r.state.Err
		s.DownloadStatus = &err
		if r.state.Step == proto.LoadReady {
			progress = 100
		} else if r.state.Total > 0 {
			progress = int32(min(100*r.state.Done/r.state.Total, 99))
		}
	case proto.BulkLoadIngesting:
		ingested = proto.IngestionRunning
	case proto.BulkLoadSucceed:
		if gone = r.state.Step == proto.LoadGone; !gone {
			ingested = proto.IngestionSucceed
		}
	case proto.BulkLoadPausing, proto.BulkLoadPaused:
		if paused = r.state.Step == proto.LoadHeld; !paused {
			s.DownloadStatus = new(proto.ErrCode)
		}
	default:
		if gone = r.state.Step == proto.LoadGone; !gone {
			s.DownloadStatus = new(proto.ErrCode)
		}
	}
	return s
}
