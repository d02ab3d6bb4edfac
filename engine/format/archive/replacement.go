package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// TableID identifies the archive of a table below the root of its cluster.
type TableID struct {
	ID   int32           `json:"app_id"`
	UUID proto.TableUUID `json:"table_uuid"`
}

// String returns the text that ParseTableID reads.
func (t TableID) String() string { return fmt.Sprintf("%d/%v", t.ID, t.UUID) }

// ParseTableID is the inverse of TableID.String.
func ParseTableID(text string) (t TableID, err error) {
	number, uuid, _ := strings.Cut(text, "/")
	id, err := strconv.ParseInt(number, 10, 32)
	t.ID = int32(id)
	if err == nil {
		t.UUID, err = proto.ParseTableUUID(uuid)
	}
	return t, err
}

// Root returns the Root of the table's partitions. root is the cluster's own.
func (t TableID) Root(ctx context.Context, s objstore.Store, root string) (string, error) {
	own, _, err := rootOf(ctx, s, root, t.ID, t.UUID)
	return own, err
}

// Replacement is the exchange of a table for a copy, by a merge or a layout change.
type Replacement struct {
	Original TableID `json:"original"`
	Copy     TableID `json:"copy"`
	// At is the last moment of the original, in microseconds since 1970.
	At int64 `json:"at_us"`
	// App describes the copy, with the partition count of its creation.
	App proto.AppInfo `json:"app"`
}

type replacementsJSON struct {
	All []Replacement `json:"replacements"`
}

func replacementsFile(root string, appID int32) string { return Table(root, appID) + ".replacements" }

// replacementsAt reads the replacements in which a table took part, oldest first.
func replacementsAt(ctx context.Context, s objstore.Store, own string, appID int32) ([]Replacement, error) {
	var file replacementsJSON
	err := backup.ReadJSON(ctx, s, replacementsFile(own, appID), &file)
	if errors.Is(err, objstore.ErrNotFound) {
		err = nil
	}
	return file.All, err
}

// Record stores a replacement with both tables, unless they have it. Only the meta leader records,
// after Claim.
func (r *Replacement) Record(ctx context.Context, s objstore.Store, root string) error {
	for _, t := range []TableID{r.Copy, r.Original} {
		own, err := t.Root(ctx, s, root)
		if err != nil {
			return err
		}
		all, err := replacementsAt(ctx, s, own, t.ID)
		if err != nil && !errors.Is(err, objstore.ErrCorrupt) {
			return err
		}
		if !slices.ContainsFunc(all, func(o Replacement) bool { return o.Copy == r.Copy }) {
			if err := backup.WriteJSON(ctx, s, replacementsFile(own, t.ID), &replacementsJSON{append(all, *r)}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Successor follows the replacements of a table from since to until. It returns the table that then
// had its place, and the replacement that brought that table into service, or nil if there is none.
// A table that was recalled after a replacement stands for itself from then on.
func Successor(ctx context.Context, s objstore.Store, root string, t TableID, since, until time.Time) (TableID, *Replacement, error) {
	for from, end := since.UnixMicro(), until.UnixMicro(); ; {
		own, err := t.Root(ctx, s, root)
		if err != nil {
			return t, nil, err
		}
		all, err := replacementsAt(ctx, s, own, t.ID)
		if err != nil {
			return t, nil, err
		}
		if i := slices.IndexFunc(all, func(r Replacement) bool { return r.Original.ID == t.ID && from < r.At && r.At < end }); i >= 0 {
			t, from = all[i].Copy, all[i].At
		} else if i := slices.IndexFunc(all, func(r Replacement) bool { return r.Copy.ID == t.ID && r.At < end }); i >= 0 {
			return t, &all[i], nil
		} else {
			return t, nil, nil
		}
	}
}

// Lineage returns the replacements that connect a table number with other tables, directly or not.
func Lineage(ctx context.Context, s objstore.Store, root string, appID int32) (lineage []Replacement, err error) {
	roots, err := allRoots(ctx, s, root)
	if err != nil {
		return nil, err
	}
	for ids, i := []int32{appID}, 0; i < len(ids); i++ {
		for _, own := range roots {
			all, err := replacementsAt(ctx, s, own, ids[i])
			if err != nil {
				return nil, err
			}
			for _, r := range all {
				if slices.ContainsFunc(lineage, func(o Replacement) bool { return o.Copy == r.Copy }) {
					continue
				}
				other := r.Copy.ID
				if other == ids[i] {
					other = r.Original.ID
				}
				lineage, ids = append(lineage, r), append(ids, other)
			}
		}
	}
	return lineage, nil
}
