package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// FindBase finds the base backup for a point-in-time restore: the newest complete backup from
// before until. If the archive does not cover every partition exactly from there to until, the
// error says why. now is the cluster time. A backup that sound reports as incomplete or damaged is
// skipped, since the archive also continues older backups.
func FindBase(ctx context.Context, s objstore.Store, root string, appID int32, until, now time.Time, sound func(backup.Table) error) (backup.Table, error) {
	all, err := backup.List(ctx, s, root)
	if err != nil {
		return backup.Table{}, err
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
				return t, err
			case bases != nil:
				return t, checkAll(ctx, s, t, bases, until, now)
			}
		}
	}
	err = fmt.Errorf("%w: no complete backup of table %d from before %s", objstore.ErrNotFound, appID, until.UTC().Format(time.RFC3339))
	if unsound != nil {
		err = fmt.Errorf("%w, and no older one can take its place", unsound)
	}
	return backup.Table{}, err
}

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

// checkAll verifies that the archive continues every partition of a backup up to until. If several
// cannot be restored to until, the error names times to which all of them can.
func checkAll(ctx context.Context, s objstore.Store, t backup.Table, bases []Base, until, now time.Time) error {
	root, err := RootAfter(ctx, s, t)
	if err != nil {
		return err
	}
	var earliest *endError
	var widest *inexactError
	for i, base := range bases {
		var end *endError
		var inexact *inexactError
		p := Partition{root, proto.GPID{App: t.ID, Part: int32(i)}}
		switch _, err := p.plan(ctx, s, base, exclusive(until), now.UnixMicro()); {
		case errors.As(err, &inexact):
			widest = cmp.Or(widest, inexact)
			widest.From, widest.To = min(widest.From, inexact.From), max(widest.To, inexact.To)
		case errors.As(err, &end):
			if earliest == nil || end.reached < earliest.reached {
				earliest = end
			}
		case err != nil:
			return err
		}
	}
	if widest != nil {
		return widest
	}
	if earliest != nil {
		return earliest
	}
	return nil
}

// BaseOf converts the checkpoint of a backup for Replay.
func BaseOf(c *backup.Checkpoint) Base { return Base{Decree: c.Decree, Time: time.UnixMilli(c.Time)} }
