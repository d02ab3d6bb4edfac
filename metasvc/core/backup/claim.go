package backup

import (
	"maps"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Replica servers archive only into folders that carry the UUIDs of their cluster and table. The
// leader claims those folders, because only it knows which backups are the cluster's own.

// reclaimAfter is how often a claim is repeated: it may have failed, or the provider been emptied.
const reclaimAfter = 10 * time.Second

// Claimant describes this cluster to an asynchronous task that chooses its folder at a provider.
type Claimant struct {
	Cluster proto.ClusterUUID
	// Used says that the cluster has made backups directly in the root.
	Used bool
}

func (c *Controller) claimant(provider, root string) Claimant {
	return Claimant{Cluster: c.State().ClusterUUID(), Used: slices.ContainsFunc(c.State().Backups(), func(b *state.Backup) bool {
		return b.Provider == provider && b.Root == root
	})}
}

// ClaimArchives is the asynchronous task that claims the folders for the archives of some tables.
type ClaimArchives struct {
	Provider, Root string
	Claimant       Claimant
	Tables         map[int32]proto.TableUUID
	Replacements   []Replacement // that brought some of Tables into service
}

// Replacement is the exchange of an archived table for its copy.
type Replacement struct {
	Original               int32
	OriginalUUID, CopyUUID proto.TableUUID
	Copy                   proto.AppInfo
	At                     int64 // unix microseconds
}

// replacementOf returns the exchange that brought a table into service, if the original is known.
func (c *Controller) replacementOf(a *state.App) (r Replacement, ok bool) {
	ids := proto.PredecessorsOf(a.Info.Envs)
	if len(ids) == 0 || c.State().App(ids[0]) == nil {
		return r, false
	}
	next := proto.SuccessorOf(c.State().App(ids[0]).Info.Envs)
	r = Replacement{ids[0], c.State().TableUUID(ids[0]), c.State().TableUUID(a.Info.AppID), describe(a), next.At}
	return r, next.ID == a.Info.AppID
}

// archiveClaims tracks the claims of a leader. The zero value is ready for use.
type archiveClaims struct {
	due     map[archiveAt]int64 // monotonic time of the next claim
	errands map[string]uint64   // the latest one, by provider
}

type archiveAt struct {
	provider string
	table    proto.TableUUID
	replaces bool // so that an exchange is recorded at once
}

// run claims the folders of newly archived tables, and repeats the claims that are due.
func (k *archiveClaims) run(c *Controller, now control.Now, out *control.Effects) {
	if c.State().ClusterUUID().IsZero() || c.Recovering() {
		return
	}
	due, wanted := map[archiveAt]int64{}, map[string]map[int32]proto.TableUUID{}
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		at := archiveAt{a.Info.Envs[EnvArchive], c.State().TableUUID(a.Info.AppID), a.Info.Envs[proto.EnvPredecessors] != ""}
		// The last writes of a table are archived after it was dropped.
		ended := !a.Available() && !now.Unconfirmed && now.Unix-a.Info.DropSecond > int64(archiveLimit.Seconds())
		if !c.HasProvider(at.provider) || ended {
			continue
		}
		due[at] = k.due[at]
		if c.taskRuns(k.errands[at.provider]) || now.Mono < due[at] {
			continue
		}
		if wanted[at.provider] == nil {
			wanted[at.provider] = map[int32]proto.TableUUID{}
		}
		due[at], wanted[at.provider][a.Info.AppID] = now.Mono+int64(reclaimAfter), at.table
	}
	k.due = due
	for _, provider := range slices.Sorted(maps.Keys(wanted)) {
		if k.errands == nil {
			k.errands = map[string]uint64{}
		}
		root := c.opt.Root
		do := &ClaimArchives{Provider: provider, Root: root, Claimant: c.claimant(provider, root), Tables: wanted[provider]}
		for _, id := range slices.Sorted(maps.Keys(do.Tables)) {
			if r, ok := c.replacementOf(c.State().App(id)); ok {
				do.Replacements = append(do.Replacements, r)
			}
		}
		k.errands[provider] = c.StartTask(do, out)
	}
}
