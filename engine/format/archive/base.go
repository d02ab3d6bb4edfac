package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// ErrNoBase means that a table has no usable backup from before the requested time.
var ErrNoBase = errors.New("no complete backup")

// FindBase finds the base backup for a point-in-time restore: the newest complete backup from
// before until. It also returns the partition count at until. If the archive does not cover every
// partition exactly from there to until, the error says why. now is the cluster time. A backup that
// sound reports as incomplete or damaged is skipped: the archive also continues older backups.
func FindBase(ctx context.Context, s objstore.Store, root string, appID int32, until, now time.Time, sound func(backup.Table) error) (backup.Table, int32, error) {
	all, err := backup.List(ctx, s, root)
	if err != nil {
		return backup.Table{}, 0, err
	}
	var unsound error // the error of the newest candidate
	for i := len(all) - 1; i >= 0; i-- {
		if all[i].Info == nil || all[i].ID >= until.UnixMilli() {
			continue
		}
		for _, t := range all[i].Tables {
			if t.ID != appID {
				continue
			}
			bases, err := basesOf(ctx, s, t, until)
			if err == nil && bases != nil {
				err = sound(t)
			}
			switch {
			case errors.Is(err, objstore.ErrNotFound), errors.Is(err, objstore.ErrCorrupt):
				if unsound == nil {
					unsound = fmt.Errorf("backup %d cannot be used: %w", t.Place.ID, err)
				}
			case err != nil:
				return t, 0, err
			case bases != nil:
				own, err := RootAfter(ctx, s, t)
				if err != nil {
					return t, 0, err
				}
				count, err := checkAll(ctx, s, own, t.ID, bases, until, now)
				return t, count, err
			}
		}
	}
	if unsound != nil {
		return backup.Table{}, 0, fmt.Errorf("%w, and no older one can take its place: %w", unsound, ErrNoBase)
	}
	return backup.Table{}, 0, fmt.Errorf("%w: %w of table %d from before %s", objstore.ErrNotFound, ErrNoBase, appID, until.UTC().Format(time.RFC3339))
}

// CheckCopy verifies that the copy of a replacement can be restored to until without a backup, from
// its first mutation on. It returns the partition count at until. root is the cluster's own.
func (r *Replacement) CheckCopy(ctx context.Context, s objstore.Store, root string, until, now time.Time) (int32, error) {
	own, err := r.Copy.Root(ctx, s, root)
	if err != nil {
		return 0, err
	}
	if r.App.PartitionCount <= 0 {
		return 0, fmt.Errorf("%s: %w: %d partitions", replacementsFile(own, r.Copy.ID), objstore.ErrCorrupt, r.App.PartitionCount)
	}
	return checkAll(ctx, s, own, r.Copy.ID, slices.Repeat([]Base{EmptyBase()}, int(r.App.PartitionCount)), until, now)
}

// EmptyBase is the state of a partition before its first mutation.
func EmptyBase() Base { return Base{Time: time.UnixMicro(FromCreation)} }

// basesOf returns the checkpoints of a table, or nil if any of them is not older than until.
func basesOf(ctx context.Context, s objstore.Store, t backup.Table, until time.Time) ([]Base, error) {
	app, err := backup.ReadTable(ctx, s, t)
	if err != nil {
		return nil, err
	}
	bases := make([]Base, app.PartitionCount)
	for i := range bases {
		c, err := backup.Open(ctx, s, t, int32(i))
		if err != nil {
			return nil, err
		}
		bases[i] = BaseOf(&c.Checkpoint)
		if !bases[i].Time.Before(until) {
			return nil, nil
		}
	}
	return bases, nil
}

// checkAll verifies that the archive continues every partition from its base up to until, and
// returns the largest partition count at that time. If several partitions cannot be restored to
// until, the error names times to which all of them can.
func checkAll(ctx context.Context, s objstore.Store, root string, appID int32, bases []Base, until, now time.Time) (count int32, err error) {
	var earliest *endError
	var widest *inexactError
	for i, base := range bases {
		var end *endError
		var inexact *inexactError
		first := Branch{Partition: Partition{root, proto.GPID{App: appID, Part: int32(i)}}, From: base, Partitions: int32(len(bases))}
		all, err := branches(ctx, s, first, exclusive(until), now.UnixMicro())
		switch {
		case errors.As(err, &inexact):
			widest = cmp.Or(widest, inexact)
			widest.From, widest.To = min(widest.From, inexact.From), max(widest.To, inexact.To)
		case errors.As(err, &end):
			if earliest == nil || end.reached < earliest.reached {
				earliest = end
			}
		case err != nil:
			return 0, err
		}
		for _, b := range all {
			count = max(count, b.Partitions)
		}
	}
	if widest != nil {
		return 0, widest
	}
	if earliest != nil {
		return 0, earliest
	}
	return count, nil
}

// Checkpoints returns the checkpoints that some backups have of a partition, also incomplete ones.
func Checkpoints(ctx context.Context, s objstore.Store, all []backup.Backup, g proto.GPID) (bases []Base, err error) {
	for _, b := range all {
		for _, t := range b.Tables {
			if t.ID != g.App {
				continue
			}
			switch p, err := backup.Open(ctx, s, t, g.Part); {
			case err == nil:
				bases = append(bases, BaseOf(&p.Checkpoint))
			case !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrCorrupt):
				return nil, err
			}
		}
	}
	return bases, nil
}

// BaseOf converts the checkpoint of a backup for Replay.
func BaseOf(c *backup.Checkpoint) Base { return Base{Decree: c.Decree, Time: time.UnixMilli(c.Time)} }
