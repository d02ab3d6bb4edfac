package acl

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// The servers copy data with their own credentials, so a request that moves data is authorized on
// its source and its destination here, after names and IDs have been resolved.

// Requirement is a permission that a request needs in addition to that of its RPC. The control
// permission on the cluster satisfies every Requirement, since its holder can grant any permission.
type Requirement struct {
	Need   proto.Need
	Table  access.Table // if Need is on a table
	Reason string
}

// Requirements returns the permissions that the source and the destination of a request need.
// Any meta server can call it: it reads only the replicated state and the configuration.
func (c *Controller) Requirements(args any) []Requirement {
	switch r := args.(type) {
	case *proto.CreateAppRequest:
		return c.createRequirements(r)
	case *proto.UpdateAppEnvRequest:
		// A partition reads these settings when it gets its first primary, which may be still to
		// come.
		if r.Op == proto.AppEnvOpSet && slices.ContainsFunc(r.Keys, namesSource) {
			return clusterControl("the setting changes the source of the table's records")
		}
	case *proto.RecallAppRequest:
		if old := c.State().AccessToID(r.AppID); r.NewAppName != "" && r.NewAppName != old.Name {
			const reason = "a recall under another name moves the records"
			return []Requirement{
				{proto.OnTable(proto.RightRead | proto.RightControl), old, reason},
				{proto.OnTable(proto.RightCreate | proto.RightControl), c.State().AccessTo(r.NewAppName), reason},
			}
		}
	case *proto.RestoreRequest:
		return c.restoreRequirements(r)
	case *proto.StartBackupAppRequest:
		if r.BackupPath != nil && *r.BackupPath != "" {
			return clusterControl("the backup has a path of its own")
		}
	case *proto.DuplicationAddRequest:
		// The other cluster sees this cluster and not the user, so the user's permissions on the
		// name of the destination are checked here.
		if r.RemoteAppName != nil && *r.RemoteAppName != "" {
			return []Requirement{{proto.OnTable(proto.RightControl), c.State().AccessTo(*r.RemoteAppName), "the duplication writes to a table of that name"}}
		}
	}
	return nil
}

func clusterControl(reason string) []Requirement {
	return []Requirement{{Need: proto.OnCluster(proto.RightControl), Reason: reason}}
}

// The settings with which Apache Pegasus has a new table copy a table of its own.
const (
	envMasterPrefix = state.EnvDuplication + "master_"
	envMasterMetas  = envMasterPrefix + "metas"
	envMasterTable  = envMasterPrefix + "app_name"
)

// namesSource reports whether a table setting says where the table's records are copied from.
func namesSource(key string) bool {
	return strings.HasPrefix(key, state.EnvRestore) || strings.HasPrefix(key, envMasterPrefix)
}

func (c *Controller) createRequirements(r *proto.CreateAppRequest) []Requirement {
	envs, copies := r.Options.Envs, false
	for key := range envs {
		if strings.HasPrefix(key, state.EnvRestore) {
			return clusterControl("the restore.* settings read a backup; use `restore`")
		}
		copies = copies || namesSource(key)
	}
	if !copies {
		return nil
	}
	if c.masterMetas(envs) == nil {
		return clusterControl("the duplication.master_* settings name a cluster that `add_cluster` has not registered")
	}
	source := c.State().AccessTo(cmp.Or(envs[envMasterTable], r.AppName))
	return []Requirement{{proto.OnTable(proto.RightRead | proto.RightControl), source, "the new table copies a table of that name"}}
}

// masterMetas returns the registered addresses of the cluster that the settings of a new table
// name, by its name or by one of its addresses, or nil.
func (c *Controller) masterMetas(envs map[string]string) []string {
	clusters := c.RemoteMetas()
	if metas := clusters[envs[state.EnvMaster]]; len(metas) > 0 {
		return metas
	}
	named := strings.Split(envs[envMasterMetas], ",")
	for _, name := range slices.Sorted(maps.Keys(clusters)) {
		if metas := clusters[name]; slices.ContainsFunc(metas, func(m string) bool { return slices.Contains(named, m) }) {
			return metas
		}
	}
	return nil
}

// Confine completes the authorization of a request that has met its Requirements, before it is
// passed on to the leader. It may change the request or refuse it.
func (c *Controller) Confine(args any) state.Result {
	switch r := args.(type) {
	case *proto.CreateAppRequest:
		// Only registered addresses are dialled. They are substituted rather than compared, because
		// Apache Pegasus may send IP addresses for registered host names.
		if envs := r.Options.Envs; envs[envMasterMetas] != "" {
			envs[envMasterMetas] = strings.Join(c.masterMetas(envs), ",")
		}
	case *proto.RestoreRequest:
		if !c.HasProvider(r.BackupProviderName) { // the leader's configuration may have it
			return state.Result{Err: proto.ErrInvalidParameters, Hint: c.UnknownProvider(r.BackupProviderName)}
		}
	}
	return state.Result{}
}

// restoreRequirements identifies the source of a restore. Its name proves nothing: backups and
// archives are also found by table ID, and other clusters at the provider use the same names and
// IDs.
func (c *Controller) restoreRequirements(r *proto.RestoreRequest) []Requirement {
	if !c.HasProvider(r.BackupProviderName) {
		return nil // Confine refuses it with the actual cause
	}
	root := r.ClusterName
	if r.RestorePath != nil {
		root = path.Join(*r.RestorePath, root)
	}
	root, backups := path.Join("/", root), c.State().Backups()
	i := slices.IndexFunc(backups, func(b *state.Backup) bool {
		return (r.TimeStamp == 0 || b.ID == r.TimeStamp) && b.Provider == r.BackupProviderName && b.Has(r.AppID) && path.Join("/", b.Root) == root
	})
	if i < 0 {
		return clusterControl("the backup is not one that this cluster lists")
	}
	source := c.State().AccessToID(r.AppID)
	if c.State().App(r.AppID) == nil {
		// The table may have been renamed after this backup, and its last name is forgotten.
		if r.TimeStamp == 0 || r.More != nil && r.More.Time != 0 {
			return clusterControl("the table has expired, and the request names no single backup of it")
		}
		source = c.State().AccessTo(backups[i].NameOf(r.AppID))
		_, derived := proto.NameBefore(source.Name)
		if derived {
			return clusterControl("the table has expired, and may have been a copy or a replaced table")
		}
	}
	needs := []Requirement{{proto.OnTable(proto.RightControl), source, fmt.Sprintf("the backup is of table %d", r.AppID)}}
	for a := c.State().App(r.AppID); a != nil && r.More != nil; {
		next := proto.SuccessorOf(a.Info.Envs)
		if next.ID == 0 || r.More.Time <= next.At {
			break
		}
		if a = c.State().App(next.ID); a == nil {
			return clusterControl("the table that replaced it has expired")
		}
		needs = append(needs, Requirement{proto.OnTable(proto.RightControl), c.State().AccessToID(next.ID), fmt.Sprintf("table %d had replaced it by then", next.ID)})
	}
	return needs
}
