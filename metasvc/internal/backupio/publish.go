package backupio

import (
	"fmt"

	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	backupctl "pegasus/metasvc/core/backup"
)

// publish marks the partitions of a cut as backed up, or checks that a whole cut is published.
func (e *Worker) publish(d *backupctl.PublishCut) error {
	store, err := e.Backups.Providers.Get(d.Backup.Provider)
	if err != nil {
		return err
	}
	t := backup.Table{Place: PlaceOf(&d.Backup), Name: d.Backup.NameOf(d.App), ID: d.App}
	if d.Cut == 0 {
		return e.checkPublished(store, t)
	}
	errs := make([]error, len(d.Folders))
	each(len(errs), func(i int) { errs[i] = backup.Publish(e.Ctx, store, t, int32(i), d.Folders[i], d.Cut) })
	return first(errs)
}

func (e *Worker) checkPublished(store objstore.Store, t backup.Table) error {
	p, err := backup.Open(e.Ctx, store, t, 0) // saves reading the others in the usual case
	if err != nil {
		return err
	}
	if p.Cut == 0 {
		return fmt.Errorf("%w: %v was begun without a cut", objstore.ErrNotFound, t)
	}
	_, err = e.measure(store, t)
	return err
}
