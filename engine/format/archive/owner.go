package archive

import (
	"context"
	"fmt"
	"path"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// A cluster whose meta state was rolled back can give a table the number of an earlier one. The
// folder of a number belongs to the first table; later ones have a root of their own.

const tablesFolder = "tables"

type ownerJSON struct {
	Table proto.TableUUID `json:"table_uuid"`
}

func ownerFile(root string, appID int32) string { return Table(root, appID) + ".uuid" }

// rootOf returns the Root of a table's partitions, and whether any table has claimed its number. A
// table without a UUID counts as the first one.
func rootOf(ctx context.Context, s objstore.Store, root string, appID int32, table proto.TableUUID) (own string, claimed bool, err error) {
	if table.IsZero() {
		return root, true, nil
	}
	var owner ownerJSON
	if err := backup.ReadOptionalJSON(ctx, s, ownerFile(root, appID), &owner); err != nil {
		return "", false, err
	}
	if owner.Table.Conflicts(table) {
		root = path.Join(root, tablesFolder, table.String())
	}
	return root, !owner.Table.IsZero(), nil
}

// Claim assigns the folder of a table number to a table, unless it has an owner. root is the
// cluster's own. Only the meta leader claims, so that there is a single writer.
func Claim(ctx context.Context, s objstore.Store, root string, appID int32, table proto.TableUUID) error {
	if _, claimed, err := rootOf(ctx, s, root, appID, table); claimed || err != nil {
		return err
	}
	return backup.WriteJSON(ctx, s, ownerFile(root, appID), &ownerJSON{Table: table})
}

// OwnRoot returns the Root below which a table is archived, or backup.ErrUnclaimed before Claim.
func OwnRoot(ctx context.Context, s objstore.Store, root string, appID int32, table proto.TableUUID) (string, error) {
	own, claimed, err := rootOf(ctx, s, root, appID, table)
	if err == nil && !claimed {
		return "", fmt.Errorf("folder %s: %w by this table", Table(root, appID), backup.ErrUnclaimed)
	}
	return own, err
}

// RootAfter returns the Root of the archive that continues a backup of a table.
func RootAfter(ctx context.Context, s objstore.Store, t backup.Table) (string, error) {
	id, err := backup.ReadIdentity(ctx, s, t)
	if err != nil {
		return "", err
	}
	return TableID{t.ID, id.Table}.Root(ctx, s, t.Root)
}

// allRoots lists every Root at which a cluster has archives.
func allRoots(ctx context.Context, s objstore.Store, root string) ([]string, error) {
	found, err := list(ctx, s, path.Join(root, tablesFolder))
	roots := []string{root}
	for _, f := range found {
		if _, malformed := proto.ParseTableUUID(f.Name); malformed == nil && f.Folder {
			roots = append(roots, path.Join(root, tablesFolder, f.Name))
		}
	}
	return roots, err
}
