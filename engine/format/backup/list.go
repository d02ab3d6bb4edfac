package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"pegasus/engine/objstore"
)

// Backup is a backup found below a root.
type Backup struct {
	Place
	Tables []Table // the tables whose folders exist, sorted by name
	Info   *Info   // nil for an incomplete backup, including an abandoned one
}

// Rank is higher for a backup that began later, even if the IDs are from different clocks.
func (b *Backup) Rank() int64 {
	if b.Info == nil {
		return b.ID
	}
	return max(b.ID, b.Info.Order)
}

// List returns all backups below a root, by ID, including those of Apache Pegasus before
// 2.2. A missing root has none.
func List(ctx context.Context, s objstore.Store, root string) ([]Backup, error) {
	found, others, err := listIn(ctx, s, root, "")
	if err != nil {
		return nil, err
	}
	for _, policy := range others {
		more, _, err := listIn(ctx, s, root, policy)
		if err != nil {
			return nil, err
		}
		found = append(found, more...)
	}
	slices.SortFunc(found, func(a, b Backup) int { return a.compare(b.Place) })
	return found, nil
}

// listIn finds the backups in one folder. others are its subfolders with non-numeric names.
func listIn(ctx context.Context, s objstore.Store, root, policy string) (found []Backup, others []string, err error) {
	entries, err := listFolder(ctx, s, path.Join(root, policy))
	for _, e := range entries {
		if !e.Folder {
			continue
		}
		id, err := strconv.ParseInt(e.Name, 10, 64)
		if err != nil || id <= 0 {
			others = append(others, e.Name)
			continue
		}
		b, err := Find(ctx, s, Place{Root: root, Policy: policy, ID: id})
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return nil, nil, err
		}
		if err == nil {
			found = append(found, *b)
		}
	}
	return found, others, err
}

// Find reads the listing of one backup. It returns ErrNotFound if no part of it exists.
func Find(ctx context.Context, s objstore.Store, at Place) (*Backup, error) {
	entries, err := listFolder(ctx, s, at.Dir())
	if err != nil {
		return nil, err
	}
	b := &Backup{Place: at}
	for _, e := range entries {
		if t, ok := tableOf(at, e.Name); ok && e.Folder {
			b.Tables = append(b.Tables, t)
		}
	}
	if b.Info, err = ReadInfo(ctx, s, at); err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrCorrupt) {
		return nil, err
	}
	if b.Info == nil && len(b.Tables) == 0 {
		return nil, fmt.Errorf("backup %s: %w", at.Dir(), objstore.ErrNotFound)
	}
	if b.Info != nil && len(b.Info.Apps) > 0 {
		// The folder of a table that was left out stays if the provider refuses deletes.
		b.Tables = slices.DeleteFunc(b.Tables, func(t Table) bool { return b.Info.Apps[t.ID] == "" })
	}
	b.addNestedTables()
	return b, nil
}

// addNestedTables adds the tables with a slash in their name, whose folders are further down.
func (b *Backup) addNestedTables() {
	if b.Info == nil {
		return
	}
	for id, name := range b.Info.Apps {
		if t := (Table{Place: b.Place, Name: name, ID: id}); path.Dir(t.Dir()) != b.Dir() {
			b.Tables = append(b.Tables, t)
		}
	}
	slices.SortFunc(b.Tables, func(x, y Table) int { return strings.Compare(x.Dir(), y.Dir()) })
}

// listFolder lists a folder. A missing folder is empty.
func listFolder(ctx context.Context, s objstore.Store, folder string) ([]objstore.Info, error) {
	entries, err := s.List(ctx, folder)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("%s: %w", folder, err)
	}
	return entries, nil
}
