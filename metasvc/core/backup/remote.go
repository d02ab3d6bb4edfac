package backup

import (
	"fmt"
	"maps"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// ListRemoteRequest lists the backups under a provider's folder, including those of other clusters.
// With an ID it returns the contents of a cluster backup other than tables. The answer is
// *AdminResponse.
type ListRemoteRequest struct {
	Provider string
	Root     string
	ID       int64
	// Known are the sizes of backups that are in the list of this cluster, by ID.
	Known map[int64]int64
	// Claimant is this cluster.
	Claimant Claimant
}

// RestoreUsersRequest adds the missing users and grants of a cluster backup. The answer is
// *AdminResponse.
type RestoreUsersRequest ListRemoteRequest

// RestoreUsers reads the backup of a RestoreUsersRequest.
func (c *Controller) RestoreUsers(now control.Now, r *RestoreUsersRequest) control.Decision {
	if err := clusterversion.Require(c.State().ClusterVersion(), clusterversion.BackedUpUsers, "restoring users"); err != nil {
		return control.Reject(proto.ErrNotImplemented, "%v", err)
	}
	return c.ListRemote(now, (*ListRemoteRequest)(r))
}

// ListRemoteBackups is the asynchronous task that answers a LookRequest.
type ListRemoteBackups struct{ Request ListRemoteRequest }

func (c *Controller) ListRemote(_ control.Now, r *ListRemoteRequest) control.Decision {
	switch {
	case !c.HasProvider(r.Provider):
		return control.Reject(proto.ErrInvalidParameters, "%s", c.UnknownProvider(r.Provider))
	default:
		do := &ListRemoteBackups{*r}
		do.Request.Known, do.Request.Claimant = map[int64]int64{}, c.claimant(r.Provider, r.Root)
		for _, b := range c.State().Backups() {
			if b.Provider == r.Provider && b.Root == r.Root && b.Status == state.BackupComplete {
				do.Request.Known[b.ID] = b.Bytes
			}
		}
		return control.Decision{Task: do}
	}
}

// UnrestorablePolicies lists the backed-up policies that this cluster would refuse.
func (c *Controller) UnrestorablePolicies(policies []proto.BackupPolicy) (items []proto.RestoreItem) {
	for _, p := range policies {
		switch {
		case c.opt.Disabled:
			items = append(items, proto.RestoreItem{Kind: "policy", Name: p.Name, Omitted: hintBackupOff})
		case !c.HasProvider(p.Provider):
			items = append(items, proto.RestoreItem{Kind: "policy", Name: p.Name, Omitted: c.UnknownProvider(p.Provider)})
		}
	}
	return items
}

func (c *Controller) UnknownProvider(name string) string {
	if len(c.opt.Providers) == 0 {
		return "no backup provider is configured"
	}
	return fmt.Sprintf("there is no backup provider %q; configured are %q", name, slices.Sorted(maps.Keys(c.opt.Providers)))
}

// CheckArchiveProvider returns why a value of backup.archive is refused, or "". An empty value
// turns the archive off.
func (c *Controller) CheckArchiveProvider(name string) string {
	if name == "" || c.HasProvider(name) {
		return ""
	}
	return fmt.Sprintf("app_env '%s': %s", EnvArchive, c.UnknownProvider(name))
}
