package archive

import (
	"context"
	"path"
	"slices"
	"strconv"
	"time"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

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
	chains, periods, err := p.contents(ctx, s)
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
