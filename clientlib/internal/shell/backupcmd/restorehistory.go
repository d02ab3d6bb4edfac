package backupcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/proto"
)

// noUUID stands for the cluster of backups that an earlier release or Apache Pegasus has made.
const noUUID = "none"

func clusterOfBackup(b *proto.BackupView) string { return cmp.Or(b.ClusterUUID, noUUID) }

func isForeign(b *proto.BackupView) bool { return b.Origin != "" && b.Origin != proto.OriginOwn }

// oneHistory reduces the backups at a provider, newest first, to those of the cluster to restore
// from. A restore drill and a replacement look alike, so between other clusters the user chooses.
func (r *source) oneHistory(all []proto.BackupView) ([]proto.BackupView, error) {
	if r.backup != 0 && r.clusterUUID == "" {
		return all, nil
	}
	cluster := r.clusterUUID
	if cluster == "" {
		choices := r.historiesWith(all, r.fitsBest)
		if len(choices) == 0 {
			choices = r.historiesWith(all, func(*proto.BackupView) bool { return true })
		}
		own := slices.IndexFunc(choices, func(b *proto.BackupView) bool { return !isForeign(b) })
		switch {
		case len(choices) == 0:
			return nil, nil
		case len(choices) == 1:
			cluster = clusterOfBackup(choices[0])
		case own >= 0 && !r.whole(): // a cluster's own backup may be of an interrupted restore --all
			cluster = clusterOfBackup(choices[own])
		default:
			return nil, ambiguousHistory(choices)
		}
	}
	return slices.DeleteFunc(all, func(b proto.BackupView) bool { return clusterOfBackup(&b) != cluster }), nil
}

// historiesWith returns the newest usable backup of each cluster, except of clusters that came
// after this one.
func (r *source) historiesWith(all []proto.BackupView, fits func(*proto.BackupView) bool) (newest []*proto.BackupView) {
	seen := map[string]bool{}
	for i := range all {
		b := &all[i]
		if b.Origin != proto.OriginLater && b.Status == "complete" && r.has(b) && fits(b) && !seen[b.ClusterUUID] {
			seen[b.ClusterUUID], newest = true, append(newest, b)
		}
	}
	return newest
}

// newerElsewhere returns the newest usable backup if oneHistory has passed it over, or nil. The
// backups of a later cluster are those of a drill, and an explicit choice needs no warning.
func (r *source) newerElsewhere(all, chosen []proto.BackupView) *proto.BackupView {
	newest := r.historiesWith(all, r.precedes)
	if r.clusterUUID != "" || r.backup != 0 || len(newest) == 0 || newest[0].ClusterUUID == chosen[0].ClusterUUID {
		return nil
	}
	return newest[0]
}

func ambiguousHistory(choices []*proto.BackupView) error {
	var text strings.Builder
	for _, b := range choices {
		fmt.Fprintf(&text, "\n  %s  in %s, last backup at %s", clusterOfBackup(b), b.Root, time.UnixMilli(b.ID).Format(time.DateTime))
		if !isForeign(b) {
			text.WriteString(" (this cluster)")
		}
	}
	return cli.Usagef("several clusters have backups here; choose one with --old_cluster_uuid:%s", text.String())
}
