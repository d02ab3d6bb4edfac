package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/metasvc/state/conflict"
	"pegasus/netcore/proto"
)

// Backup requests: RPC_CM_START_BACKUP_APP and RPC_CM_QUERY_BACKUP_STATUS, which answer like Apache
// Pegasus, and our own calls, which take several tables.

// Options is the backup configuration of a meta server. It never influences how a committed
// command is applied.
type Options struct {
	Disabled  bool
	Root      string // the folder at each provider that contains the backups
	Providers map[string]Provider
	Zone      *time.Location // time zone of the start times of policies; nil means UTC
}

// Provider describes a storage location for backups.
type Provider struct {
	// Fixed forbids a path in requests, because the provider is configured with one.
	Fixed bool
	// Incremental is the default for backups at this provider.
	Incremental bool
}

const (
	hintFixedPath = "Backup failed: the default backup path has already configured in `hdfs_service`, please modify the " +
		"configuration if you want to use a specific backup path."
	hintNoBackup  = "Backup not found, please check app_id or backup_id."
	hintBackupOff = "backups are disabled in the configuration of the meta servers"
)

func HintBackupBegun(app int32) string {
	return fmt.Sprintf("Backup succeed: metadata of app %d has been successfully backed up and backup request has been sent to replica servers.", app)
}

func (c *Controller) zone() *time.Location {
	if z := c.opt.Zone; z != nil {
		return z
	}
	return time.UTC
}

// StartBackupApp validates RPC_CM_START_BACKUP_APP, checking in the same order as Apache Pegasus.
func (c *Controller) StartBackupApp(now control.Now, r *proto.StartBackupAppRequest) control.Decision {
	a := c.State().App(r.AppID)
	provider, known := c.opt.Providers[r.BackupProviderType]
	switch {
	case a == nil:
		return control.Reject(proto.ErrAppNotExist, "")
	case c.opt.Disabled:
		return control.Reject(proto.ErrServiceNotActive, hintBackupOff)
	case !a.Available():
		return control.Reject(proto.ErrInvalidState, "Backup failed: invalid app id %d.", r.AppID)
	case !known:
		return control.Reject(proto.ErrInvalidParameters, "Backup failed: invalid backup_provider_type %s.", r.BackupProviderType)
	case r.BackupPath != nil && provider.Fixed:
		return control.Reject(proto.ErrInvalidParameters, hintFixedPath)
	case c.backingUp("", []*state.App{a}) != nil:
		return control.Reject(proto.ErrInvalidState, "Backup failed: app %d is actively being backed up.", r.AppID)
	default:
		b := state.Backup{Provider: r.BackupProviderType}
		if r.BackupPath != nil {
			b.Path = *r.BackupPath
		}
		return c.beginBackup(now, b, []*state.App{a})
	}
}

// backingUp returns a table that has a running or starting backup of the policy. An empty policy
// name means one-time backups.
func (c *Controller) backingUp(policy string, apps []*state.App) *state.App {
	for _, a := range apps {
		if c.State().RunningBackup(policy, a.Info.AppID) != nil {
			return a
		}
		for _, task := range c.Tasks() {
			if d, ok := task.(*DescribeTables); ok && d.Backup.Policy == policy && !d.Backup.AfterGap && d.Backup.Has(a.Info.AppID) {
				return a
			}
		}
	}
	return nil
}

// beginBackup writes the table metadata to the provider. The backup is recorded in the state
// afterwards.
func (c *Controller) beginBackup(now control.Now, b state.Backup, apps []*state.App) control.Decision {
	if hint := control.CheckPaths(b.Path); hint != "" {
		return control.Reject(proto.ErrInvalidParameters, "%s", hint)
	}
	b.ID, b.Order = c.ids.next(now, c.State())
	b.Root = control.JoinPath(b.Path, c.opt.Root)
	do := &DescribeTables{Claimant: c.claimant(b.Provider, b.Root)}
	for _, a := range apps {
		b.Tables = append(b.Tables, state.BackedUpTable{ID: a.Info.AppID, Name: a.Info.AppName})
		do.Apps, do.UUIDs = append(do.Apps, describe(a)), append(do.UUIDs, c.State().TableUUID(a.Info.AppID))
	}
	do.Backup = b
	return control.Decision{Task: do}
}

// describe copies a table's metadata for use on another goroutine.
func describe(a *state.App) proto.AppInfo {
	info := a.Info
	info.Envs = maps.Clone(info.Envs)
	return info
}

// Described records a backup once its table metadata is written.
func (c *Controller) Described(now control.Now, do *DescribeTables, e control.TaskResult, request any) control.Decision {
	if e.Err == proto.ErrOK {
		b := do.Backup
		b.Root = cmp.Or(e.Root, b.Root)
		cmd := &state.StartBackup{Backup: b, Now: now.Unix}
		for i := range do.Apps {
			cmd.Partitions = append(cmd.Partitions, do.Apps[i].PartitionCount)
		}
		return control.Decision{Command: cmd}
	}
	hint := e.Hint
	_, apache := request.(*proto.StartBackupAppRequest)
	switch {
	case do.Backup.Policy != "":
		c.policyFailed(now, do.Backup.Policy, e.Hint)
	case do.Backup.AfterGap:
		if v := c.coverage[do.Backup.Tables[0].ID]; v != nil {
			v.trouble = e.Hint
		}
	case apache:
		hint = fmt.Sprintf("Backup failed: could not backup metadata for app %d.", do.Backup.Tables[0].ID)
	}
	return control.Reject(e.Err, "%s", hint)
}

// QueryBackup answers RPC_CM_QUERY_BACKUP_STATUS: one-time backups of a table, oldest first.
func (c *Controller) QueryBackup(r *proto.QueryBackupStatusRequest) *proto.QueryBackupStatusResponse {
	switch {
	case c.State().App(r.AppID) == nil:
		return &proto.QueryBackupStatusResponse{Err: proto.ErrAppNotExist}
	case c.opt.Disabled:
		return &proto.QueryBackupStatusResponse{Err: proto.ErrServiceNotActive, HintMessage: hintBackupOff}
	}
	resp := &proto.QueryBackupStatusResponse{}
	for _, b := range c.State().Backups() {
		if b.Policy != "" || !b.Has(r.AppID) || b.Status == state.BackupRemoving || r.BackupID != nil && *r.BackupID != b.ID {
			continue
		}
		item := proto.BackupItem{
			BackupID: b.ID, AppName: b.NameOf(r.AppID), BackupProviderType: b.Provider, BackupPath: b.Path, StartTimeMS: b.ID,
			IsBackupFailed: b.Status == state.BackupFailed,
		}
		if b.Status == state.BackupComplete {
			item.EndTimeMS = b.Ended
		}
		resp.BackupItems = append(resp.BackupItems, item)
	}
	if len(resp.BackupItems) == 0 {
		return &proto.QueryBackupStatusResponse{Err: proto.ErrInvalidParameters, HintMessage: hintNoBackup}
	}
	resp.HintMessage = fmt.Sprintf("There are %d available backups for app %d.", len(resp.BackupItems), r.AppID)
	return resp
}

// Request begins a one-time backup of several tables, or of all of them with the state of the
// metas. Its answer is *AdminResponse with the job.
type Request struct {
	Provider    string
	Path        string
	Tables      []string // names; empty: all tables, and the metas' state
	Incremental *bool    // nil: the provider's default
}

func (c *Controller) Start(now control.Now, r *Request) control.Decision {
	provider, known := c.opt.Providers[r.Provider]
	var apps []*state.App
	for _, name := range r.Tables {
		a := c.State().AppByName(name)
		if a == nil || !a.Available() {
			return control.Reject(proto.ErrAppNotExist, "%s", control.NoSuchApp(name))
		}
		if !slices.Contains(apps, a) {
			apps = append(apps, a)
		}
	}
	if len(r.Tables) == 0 {
		apps, _ = c.State().TablesOf(&state.Policy{All: true})
	}
	busy := c.backingUp("", apps)
	switch {
	case c.opt.Disabled:
		return control.Reject(proto.ErrServiceNotActive, hintBackupOff)
	case !known:
		return control.Reject(proto.ErrInvalidParameters, "%s", c.UnknownProvider(r.Provider))
	case r.Path != "" && provider.Fixed:
		return control.Reject(proto.ErrInvalidParameters, "the provider %q is configured with a path of its own", r.Provider)
	case len(apps) == 0:
		return control.Reject(proto.ErrInvalidParameters, "there are no tables to back up")
	case busy != nil:
		if res, refused := c.State().Refusal(busy, conflict.Backup); refused {
			return control.Decision{Result: res}
		}
		return control.Reject(proto.ErrInvalidState, "table %s is already being backed up", busy.Info.AppName)
	default:
		b := state.Backup{Provider: r.Provider, Path: r.Path, Incremental: provider.Incremental, Cluster: len(r.Tables) == 0}
		if r.Incremental != nil {
			b.Incremental = *r.Incremental
		}
		if b.Incremental && c.mayRemove(now) {
			return control.Reject(proto.ErrBusy, "old backups are being removed; try again in a minute")
		}
		return c.beginBackup(now, b, apps)
	}
}
