package state

import (
	"fmt"

	"pegasus/netcore/proto"
)

// Table settings that commands interpret.
const (
	EnvRestore        = "restore."
	EnvRestoreAppName = EnvRestore + "app_name"
	EnvRestoreBackup  = EnvRestore + "backup_id"
	EnvValidateHash   = "replica.split.validate_partition_hash"
)

// Filled reports whether the first primaries of a table load their data from a backup or from
// another cluster.
func (a *App) Filled() bool {
	return a.Info.Envs[EnvRestoreBackup] != "" || a.Info.Envs[EnvMaster] != ""
}

// RestoreApp creates a table and the job that restores its data.
type RestoreApp struct {
	Create         CreateApp `thrift:"1"`
	InitPartitions int32     `thrift:"2"`
	Now            int64     `thrift:"3"` // Unix seconds; Create.Now is the original table's creation time
}

// halfRestoredSeconds is how long a table is kept after a failed restore has dropped it.
const halfRestoredSeconds = 7 * 86400

func (c *RestoreApp) apply(s *State, d *Delta) Result {
	if s.activeJobs() >= maxActiveJobs {
		return tooManyJobs()
	}
	res := s.do(&c.Create, d)
	if res.Err != proto.ErrOK {
		return res
	}
	s.App(res.AppID).Info.InitPartitionCount = c.InitPartitions
	res.Job = s.addJob(Job{Kind: JobRestore, App: res.AppID, Started: c.Now, Changed: c.Now}, d).ID
	return res
}

func (c *RestoreApp) tell(*State, *Delta) (kind, text string) {
	r := &c.Create.Request
	return "table", fmt.Sprintf("table %s created from backup %s of %s", r.AppName, r.Options.Envs[EnvRestoreBackup], r.Options.Envs[EnvRestoreAppName])
}

// dropHalfRestored drops a table whose restore did not complete.
func (s *State) dropHalfRestored(app int32, now int64, d *Delta) {
	if a := s.App(app); a != nil && a.Available() {
		s.do(&DropApp{Request: proto.DropAppRequest{AppName: a.Info.AppName}, Now: now, ExpireAt: now + halfRestoredSeconds}, d)
	}
}
