package archive

import (
	"cmp"
	"context"
	"math"
	"path"
	"slices"
	"strconv"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// PruneAfterRemoval prunes the archives that a removed backup of a table had kept: its own, and
// those of the tables that replaced it. left are the remaining backups. Backups that are inFuture
// keep their table's archive, because their age is unknown.
func PruneAfterRemoval(ctx context.Context, s objstore.Store, root string, appID int32, left []backup.Backup, now time.Time, inFuture func(id int64) bool) error {
	lineage, err := Lineage(ctx, s, root, appID)
	if err != nil {
		return err
	}
	slices.SortFunc(lineage, func(a, b Replacement) int { return cmp.Compare(a.At, b.At) })
	extent := func(id int32) (oldest, newest int64) {
		oldest, newest = math.MaxInt64, now.UnixMilli()
		for _, b := range left {
			if slices.ContainsFunc(b.Tables, func(t backup.Table) bool { return t.ID == id }) {
				oldest, newest = min(oldest, b.ID), max(newest, b.ID)
			}
		}
		return oldest, newest
	}
	// The moments that follow a backup of an original need the whole archive of its copy.
	whole, ids := map[int32]bool{}, []int32{appID}
	for _, r := range lineage {
		oldest, _ := extent(r.Original.ID)
		whole[r.Copy.ID] = whole[r.Copy.ID] || whole[r.Original.ID] || oldest <= r.At/1000
		if slices.Contains(ids, r.Original.ID) {
			ids = append(ids, r.Copy.ID)
		}
	}
	for _, id := range ids {
		if oldest, newest := extent(id); !whole[id] && !inFuture(newest) {
			if err := Prune(ctx, s, root, id, time.UnixMilli(min(oldest, now.UnixMilli()))); err != nil {
				return err
			}
		}
	}
	return nil
}

// Prune removes the segments from before the start of a table's oldest retained backup. The newest
// segments stay, so that the archive can be continued. It may be retried after an error.
func Prune(ctx context.Context, s objstore.Store, root string, appID int32, oldest time.Time) error {
	roots, err := allRoots(ctx, s, root)
	for i := 0; err == nil && i < len(roots); i++ {
		err = pruneTable(ctx, s, roots[i], appID, oldest)
	}
	return err
}

func pruneTable(ctx context.Context, s objstore.Store, root string, appID int32, oldest time.Time) error {
	found, err := list(ctx, s, Table(root, appID))
	if err != nil {
		return err
	}
	for _, f := range found {
		if part, err := strconv.ParseInt(f.Name, 10, 32); err == nil && f.Folder {
			p := Partition{root, proto.GPID{App: appID, Part: int32(part)}}
			if err := p.prune(ctx, s, oldest); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p Partition) prune(ctx context.Context, s objstore.Store, oldest time.Time) error {
	chains, periods, err := p.Contents(ctx, s)
	if err != nil {
		return err
	}
	// One extra hour is kept, to allow for clock skew.
	from := oldest.Add(-time.Hour)
	keep := from.UTC().Format(hourLayout)
	for i, c := range chains {
		hours, err := p.hours(ctx, s, c)
		if err != nil {
			return err
		}
		last, dir := i == len(chains)-1, path.Join(p.Dir(), c.name())
		for n, hour := range hours {
			if hour >= keep || last && n == len(hours)-1 {
				break
			}
			if err := s.Remove(ctx, path.Join(dir, hour)); err != nil {
				return err
			}
			if n == len(hours)-1 {
				if err := s.Remove(ctx, dir); err != nil {
					return err
				}
			}
		}
	}
	kept := slices.DeleteFunc(slices.Clone(periods), func(d Period) bool { return d.To < from.UnixMicro() })
	return p.ReplacePeriods(ctx, s, periods, kept)
}
