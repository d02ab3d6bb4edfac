package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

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

// Unrestorable lists the parts of a backed-up state that an operator has to set up again, because
// they refer to other systems or to the old servers and table IDs, or would change what the clients
// of the target cluster see.
func (s *State) Unrestorable(target *State) []proto.RestoreItem {
	items := []proto.RestoreItem{}
	omit := func(kind, name, advice string) {
		items = append(items, proto.RestoreItem{Kind: kind, Name: name, Omitted: advice})
	}
	for _, key := range slices.Sorted(maps.Keys(s.options)) {
		if name, ok := strings.CutPrefix(key, OptRemoteCluster); ok {
			omit("remote cluster", name, "register it again with `add_cluster`")
		} else if key == OptClusterID || key == OptIgnoredApps || key == OptBlackList {
			omit("option", key, fmt.Sprintf("its value %q applies to the old cluster", s.options[key]))
		}
	}
	for _, a := range s.apps {
		if !a.Available() {
			continue
		}
		for _, d := range a.Duplications {
			omit("duplication", fmt.Sprintf("%s to %s", a.Info.AppName, d.Remote), "start it again with `add_dup`")
		}
		if a.Shared {
			omit("duplication", a.Info.AppName+" from another cluster", "point the other cluster at this one")
		}
	}
	if tables := s.databases.Tables; !target.databases.Includes(tables) {
		list := strings.Join(tables, " ")
		omit("Redis databases", list, "this cluster numbers them otherwise; run `set_redis_databases "+list+"`")
	}
	if s.Access().Ranger != nil {
		omit("Ranger policies", s.Access().Ranger.Source, "they apply once the meta servers are configured for Ranger")
	}
	return items
}
