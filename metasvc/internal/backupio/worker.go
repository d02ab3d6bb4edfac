package backupio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"pegasus/engine/encryption"
	"pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/objstore"
	"pegasus/metasvc/core"
	backupctl "pegasus/metasvc/core/backup"
	loadctl "pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Worker is a running provider task.
type Worker struct {
	Ctx      context.Context
	Backups  *objstore.Backups
	Now      func() time.Time       // the cluster time
	Backup   func(time.Time) []byte // of the cluster's state
	StateKey *encryption.Key        // decrypts such backups; nil: none
}

func (e *Worker) claimArchives(d *backupctl.ClaimArchives) error {
	store, err := e.Backups.Providers.Get(d.Provider)
	if err != nil {
		return err
	}
	root, err := backup.ClaimRoot(e.Ctx, store, d.Root, d.Claimant.Cluster, d.Claimant.Used, e.Now())
	if err != nil {
		return err
	}
	for id, table := range d.Tables {
		if err := archive.Claim(e.Ctx, store, root, id, table); err != nil {
			return err
		}
	}
	for _, r := range d.Replacements {
		recorded := archive.Replacement{
			Original: archive.TableID{ID: r.Original, UUID: r.OriginalUUID}, Copy: archive.TableID{ID: r.Copy.AppID, UUID: r.CopyUUID},
			At: r.At, App: r.Copy,
		}
		recorded.App.PartitionCount = r.Copy.InitPartitionCount
		if err := recorded.Record(e.Ctx, store, root); err != nil {
			return err
		}
	}
	return nil
}

// historyFor finds the history that a restore request means by a root. Tools of Apache Pegasus know
// only the configured root. A backup ID decides; without one, the cluster's own history does if it
// has the table.
func (e *Worker) historyFor(store objstore.Store, root string, d *backupctl.FindTable) (backup.History, error) {
	all, err := backup.Histories(e.Ctx, store, root)
	if err != nil {
		return backup.History{}, err
	}
	if len(all) == 1 {
		return all[0], nil
	}
	for _, h := range all {
		found := false
		if d.Request.TimeStamp != 0 {
			_, err = backup.Find(e.Ctx, store, backup.Place{Root: h.Root, ID: d.Request.TimeStamp})
			found = err == nil
		} else if isOwn(h, d.Claimant) {
			found, err = e.hasTable(store, h.Root, &d.Request)
		}
		if found || err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return h, err
		}
	}
	return all[0], nil
}

// hasTable reports whether a complete backup below a root can serve a request.
func (e *Worker) hasTable(store objstore.Store, root string, r *proto.RestoreRequest) (bool, error) {
	all, err := backup.List(e.Ctx, store, root)
	return slices.ContainsFunc(all, func(b backup.Backup) bool {
		late := r.More != nil && r.More.Time != 0 && b.ID*1000 >= r.More.Time
		return b.Info != nil && b.Info.Apps[r.AppID] == r.AppName && !late
	}), err
}

func (e *Worker) Run(do any) (r core.TaskDone, err error) {
	switch d := do.(type) {
	case *backupctl.DescribeTables:
		r.Root, err = e.describe(d)
	case *backupctl.ClaimArchives:
		err = e.claimArchives(d)
	case *backupctl.PublishCut:
		err = e.publish(d)
	case *backupctl.CompleteBackup:
		return e.complete(d)
	case *backupctl.RemoveBackup:
		err = e.Remove(d)
	case *backupctl.FindTable:
		return e.Find(d)
	case *backupctl.ListRemoteBackups:
		return e.look(&d.Request)
	case *loadctl.FindLoad:
		return e.findLoad(d)
	}
	return r, err
}

// describe writes the descriptions of a backup's tables, and returns the root that it has chosen
// for the backup.
func (e *Worker) describe(d *backupctl.DescribeTables) (root string, err error) {
	store, err := e.Backups.Providers.Get(d.Backup.Provider)
	if err != nil {
		return "", err
	}
	if root, err = backup.ClaimRoot(e.Ctx, store, d.Backup.Root, d.Claimant.Cluster, d.Claimant.Used, e.Now()); err != nil {
		return "", err
	}
	for i := range d.Apps {
		a := &d.Apps[i]
		t := backup.Table{Place: backup.Place{Root: root, ID: d.Backup.ID}, Name: a.AppName, ID: a.AppID}
		if err := backup.WriteTable(e.Ctx, store, t, a); err != nil {
			return "", err
		}
		if err := backup.WriteIdentity(e.Ctx, store, t, backup.Identity{Cluster: d.Claimant.Cluster, Table: d.UUIDs[i]}); err != nil {
			return "", err
		}
	}
	return root, nil
}

// complete writes backup_info once every partition is present. It returns their total size and the
// tables that are left out.
func (e *Worker) complete(d *backupctl.CompleteBackup) (r core.TaskDone, err error) {
	b := &d.Backup
	store, err := e.Backups.Providers.Get(b.Provider)
	if err != nil {
		return r, err
	}
	var state []byte
	if b.Cluster {
		state = e.Backup(e.Now())
	}
	info := &backup.Info{Start: b.ID, Apps: map[int32]string{}, Policy: b.Policy != "", Order: b.Order}
	for _, listed := range b.Tables {
		t := backup.Table{Place: PlaceOf(b), Name: listed.Name, ID: listed.ID}
		size, err := e.measure(store, t)
		switch {
		case (errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt)) && slices.Contains(d.Gone, t.ID):
			if err := store.Remove(e.Ctx, t.Dir()); err != nil && !objstore.IsRefusal(err) {
				return r, err
			}
			r.LeftOut = append(r.LeftOut, t.ID)
			continue
		case err != nil:
			return r, err
		}
		if err := backup.WriteSize(e.Ctx, store, t, size); err != nil {
			return r, err
		}
		info.Apps[t.ID] = t.Name
		r.Bytes += size
	}
	if len(info.Apps) == 0 && len(b.Tables) > 0 {
		return r, fmt.Errorf("%w: the tables were dropped before their backup was complete", objstore.ErrNotFound)
	}
	if state != nil {
		if err := writeWhole(e.Ctx, store, PlaceOf(b).MetaState(), state); err != nil {
			return r, err
		}
	}
	info.End = max(e.Now().UnixMilli(), b.ID+1)
	return r, backup.WriteInfo(e.Ctx, store, PlaceOf(b), info)
}

func (e *Worker) measure(store objstore.Store, t backup.Table) (bytes int64, err error) {
	app, err := backup.ReadTable(e.Ctx, store, t)
	if err != nil {
		return 0, err
	}
	parts, err := openAll(e.Ctx, store, t, app.PartitionCount)
	for _, p := range parts {
		if p != nil {
			bytes += p.Total
		}
	}
	return bytes, err
}

func (e *Worker) Remove(d *backupctl.RemoveBackup) error {
	store, err := e.Backups.Providers.Get(d.Backup.Provider)
	if err != nil {
		return err
	}
	err = backup.Remove(e.Ctx, store, PlaceOf(&d.Backup))
	if err != nil && !errors.Is(err, objstore.ErrCorrupt) { // corrupt: it is removed, and a retry would change nothing
		return err
	}
	if d.KeepArchives {
		return nil
	}
	return e.prune(store, &d.Backup)
}

// prune removes the archived log from before each table's oldest remaining backup.
func (e *Worker) prune(store objstore.Store, gone *state.Backup) error {
	left, err := backup.List(e.Ctx, store, gone.Root)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	now := e.Now()
	inFuture := func(id int64) bool { return state.InFuture(id, now.UnixMilli()) }
	for _, t := range gone.Tables {
		if err := archive.PruneAfterRemoval(e.Ctx, store, gone.Root, t.ID, left, now, inFuture); err != nil {
			return err
		}
	}
	return nil
}

// findLoad reads which table the files of a bulk load are for, and the digests of their lists.
func (e *Worker) findLoad(d *loadctl.FindLoad) (r core.TaskDone, err error) {
	store, err := e.Backups.Providers.Get(d.Request.FileProviderType)
	if err != nil {
		return r, err
	}
	info, err := bulkload.ReadInfo(e.Ctx, store, d.Folder)
	r.App = proto.AppInfo{AppID: info.AppID, AppName: info.AppName, PartitionCount: info.PartitionCount}
	if err != nil || info.PartitionCount != d.Partitions {
		return r, err
	}
	r.Digests = make([]int64, d.Partitions)
	errs := make([]error, d.Partitions)
	each(len(errs), func(i int) {
		switch p, err := bulkload.ReadPartition(e.Ctx, store, d.Folder, int32(i)); {
		case err == nil:
			r.Digests[i] = bulkload.Digest(p.Files)
		case errors.Is(err, objstore.ErrNotFound), errors.Is(err, objstore.ErrCorrupt):
			// As in Apache Pegasus, the load starts and its members report the failure.
			r.Digests[i] = bulkload.Unreadable
		default:
			errs[i] = err
		}
	})
	return r, first(errs)
}

func (e *Worker) Find(d *backupctl.FindTable) (out core.TaskDone, err error) {
	r := &d.Request
	store, err := e.Backups.Providers.Get(r.BackupProviderName)
	if err != nil {
		return out, err
	}
	requested := ""
	if r.RestorePath != nil {
		requested = *r.RestorePath
	}
	root := backup.Root(requested, r.ClusterName)
	history, err := e.historyFor(store, root, d)
	if err != nil {
		return out, err
	}
	if history.Root != root {
		out.Root = path.Join(r.ClusterName, strings.TrimPrefix(history.Root, root))
	}
	t := backup.Table{Place: backup.Place{Root: history.Root, Policy: r.PolicyName, ID: r.TimeStamp}, Name: r.AppName, ID: r.AppID}
	if r.More != nil && r.More.Time != 0 {
		if t, err = e.base(store, t, time.UnixMicro(r.More.Time), &out); err != nil || out.Copy != "" {
			out.Earlier = archive.LastBefore(err)
			return out, explainArchiveEnd(err, d.Dropped, isOwn(history, d.Claimant))
		}
	} else if r.TimeStamp == 0 {
		if t, err = e.newest(store, t); err != nil {
			return out, err
		}
	}
	out.App, err = backup.ReadTable(e.Ctx, store, t)
	if errors.Is(err, objstore.ErrNotFound) && t.Policy != "" {
		// Since Apache Pegasus 2.2 the policy name is not part of the path, but users still pass
		// it.
		t.Policy = ""
		out.App, err = backup.ReadTable(e.Ctx, store, t)
	}
	if err != nil {
		return out, err
	}
	out.Backup, out.Policy, out.Name = t.Place.ID, t.Policy, t.Name
	parts, err := openAll(e.Ctx, store, t, out.App.PartitionCount)
	if err == nil {
		err = checkFiles(e.Ctx, store, parts)
	}
	if r.SkipBadPartition && (errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt)) {
		err = nil
	}
	return out, err
}

// base finds the base backup for a point-in-time restore. named is a backup of that table, if the
// request has one: other tables may have had the same ID. If the table was replaced after named,
// the base is that of its successor. If the successor needs none, out is complete and has Copy.
func (e *Worker) base(store objstore.Store, named backup.Table, until time.Time, out *core.TaskDone) (backup.Table, error) {
	named.Policy = "" // part of the path only before Apache Pegasus 2.2, which has no archives
	id, err := backup.ReadIdentity(e.Ctx, store, named)
	if err != nil && !errors.Is(err, objstore.ErrCorrupt) {
		return named, err
	}
	want, origin, err := archive.Successor(e.Ctx, store, named.Root, archive.TableID{ID: named.ID, UUID: id.Table}, time.UnixMilli(named.Place.ID), until)
	if err != nil {
		return named, err
	}
	out.Replaced = want.ID != named.ID
	t, count, err := archive.FindBase(e.Ctx, store, named.Root, want.ID, until, e.Now(), func(t backup.Table) error {
		id, err := backup.ReadIdentity(e.Ctx, store, t)
		if err != nil {
			return err
		}
		if id.Table.Conflicts(want.UUID) {
			return fmt.Errorf("%w: it has another table with the number %d", objstore.ErrNotFound, t.ID)
		}
		return e.verifyFiles(store, t)
	})
	if errors.Is(err, archive.ErrNoBase) && origin != nil {
		count, err = origin.CheckCopy(e.Ctx, store, named.Root, until, e.Now())
		// Servers recognize a restored table by a backup ID, although they do not read this backup.
		out.App, out.Copy, out.Backup, out.Name = origin.App, want.String(), max(named.Place.ID, 1), named.Name
	}
	out.Partitions = count
	return t, err
}

// verifyFiles checks that every file of a table exists in a backup.
func (e *Worker) verifyFiles(store objstore.Store, t backup.Table) error {
	app, err := backup.ReadTable(e.Ctx, store, t)
	if err != nil {
		return err
	}
	parts, err := openAll(e.Ctx, store, t, app.PartitionCount)
	if err != nil {
		return err
	}
	return checkFiles(e.Ctx, store, parts)
}

// newest finds the newest complete backup of a table.
func (e *Worker) newest(store objstore.Store, t backup.Table) (backup.Table, error) {
	all, err := backup.List(e.Ctx, store, t.Root)
	if err != nil {
		return t, err
	}
	slices.SortStableFunc(all, func(a, b backup.Backup) int { return cmp.Compare(a.Rank(), b.Rank()) })
	for i := len(all) - 1; i >= 0; i-- {
		b := all[i]
		if b.Info == nil || b.Info.Apps[t.ID] == "" {
			continue
		}
		return backup.Table{Place: b.Place, Name: b.Info.Apps[t.ID], ID: t.ID}, nil
	}
	return t, fmt.Errorf("a complete backup of table %v below %s: %w", t, t.Root, objstore.ErrNotFound)
}

// look lists the backups at a provider, since the loss of a cluster also loses its list of backups.
func (e *Worker) look(r *backupctl.ListRemoteRequest) (out core.TaskDone, err error) {
	store, err := e.Backups.Providers.Get(r.Provider)
	if err != nil {
		return out, err
	}
	if r.ID != 0 {
		out.Cluster, err = e.readClusterState(store, backup.Place{Root: r.Root, ID: r.ID})
		return out, err
	}
	histories, err := backup.Histories(e.Ctx, store, r.Root)
	if err != nil {
		return out, err
	}
	ranks := map[int64]int64{}
	for i, h := range histories {
		found, err := e.backupsIn(store, h.Root, r, ranks)
		if err != nil {
			return out, err
		}
		for _, v := range found {
			v.ClusterUUID, v.Origin = h.Cluster.String(), originOf(histories, i, r.Claimant)
			out.Found = append(out.Found, v)
		}
	}
	slices.SortStableFunc(out.Found, func(a, b proto.BackupView) int { return cmp.Compare(ranks[a.ID], ranks[b.ID]) })
	return out, nil
}

// backupsIn describes the backups of one history, and adds their ranks by ID.
func (e *Worker) backupsIn(store objstore.Store, root string, r *backupctl.ListRemoteRequest, ranks map[int64]int64) ([]proto.BackupView, error) {
	all, err := backup.List(e.Ctx, store, root)
	if err != nil {
		return nil, err
	}
	for _, b := range all {
		ranks[b.ID] = b.Rank()
	}
	found, errs := make([]proto.BackupView, len(all)), make([]error, len(all))
	each(len(all), func(i int) { errs[i] = e.view(store, r.Provider, &all[i], &found[i]) })
	if err := first(errs); err != nil {
		return nil, err
	}
	e.readSizes(store, all, r.Known, found)
	return found, nil
}

// readSizes reads the sizes of complete backups, newest first; known holds those already known, by
// ID. An unreadable size stays 0, because Apache Pegasus does not write all of them.
func (e *Worker) readSizes(store objstore.Store, all []backup.Backup, known map[int64]int64, found []proto.BackupView) {
	type part struct{ backup, table int }
	var parts []part
	for i := len(all) - 1; i >= 0; i-- {
		found[i].Bytes = known[all[i].ID]
		if all[i].Info == nil || found[i].Bytes > 0 || len(parts)+len(all[i].Tables) > maxSizedTables {
			continue
		}
		for t := range all[i].Tables {
			parts = append(parts, part{i, t})
		}
	}
	sizes, errs := make([]int64, len(parts)), make([]error, len(parts))
	each(len(parts), func(i int) {
		sizes[i], errs[i] = backup.ReadSize(e.Ctx, store, all[parts[i].backup].Tables[parts[i].table])
	})
	unknown := map[int]bool{}
	for i, p := range parts {
		unknown[p.backup] = unknown[p.backup] || errs[i] != nil
		found[p.backup].Bytes += sizes[i]
	}
	for i := range found {
		if unknown[i] {
			found[i].Bytes = 0
		}
		found[i].Sent = found[i].Bytes
	}
}

func (e *Worker) view(store objstore.Store, provider string, b *backup.Backup, v *proto.BackupView) error {
	*v = proto.BackupView{
		ID: b.ID, Status: "incomplete", Provider: provider, Root: b.Root, Policy: b.Policy, Tables: []string{}, TableIDs: []int32{},
	}
	for _, t := range b.Tables {
		v.Tables, v.TableIDs = append(v.Tables, t.Name), append(v.TableIDs, t.ID)
	}
	if b.Info == nil {
		return nil
	}
	v.Status, v.Ended = "complete", b.Info.End
	_, err := store.Stat(e.Ctx, b.MetaState())
	v.Cluster = err == nil
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	return err
}

func (e *Worker) readClusterState(store objstore.Store, at backup.Place) (*state.State, error) {
	r, info, err := store.Read(e.Ctx, at.MetaState())
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if info.Size > maxMetaState {
		return nil, fmt.Errorf("%s: %w: it has %d bytes", at.MetaState(), objstore.ErrCorrupt, info.Size)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	_, st, err := ReadBackup(b, e.StateKey)
	if errors.Is(err, disk.ErrKey) || errors.Is(err, clusterversion.ErrProgramTooOld) {
		return nil, fmt.Errorf("%s: %w", at.MetaState(), err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", at.MetaState(), objstore.ErrCorrupt, err)
	}
	return st, nil
}

// ProviderOf returns the provider that a task uses.
func ProviderOf(do any) string {
	switch d := do.(type) {
	case *backupctl.DescribeTables:
		return d.Backup.Provider
	case *backupctl.CompleteBackup:
		return d.Backup.Provider
	case *backupctl.RemoveBackup:
		return d.Backup.Provider
	case *backupctl.FindTable:
		return d.Request.BackupProviderName
	case *backupctl.ListRemoteBackups:
		return d.Request.Provider
	case *loadctl.FindLoad:
		return d.Request.FileProviderType
	}
	return ""
}

// FaultOf maps a provider error to the error code of Apache Pegasus.
func FaultOf(err error) proto.ErrCode {
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return proto.ErrObjectNotFound
	case errors.Is(err, objstore.ErrCorrupt):
		return proto.ErrCorruption
	case errors.Is(err, objstore.ErrUnknown), errors.Is(err, clusterversion.ErrProgramTooOld), objstore.IsRefusal(err):
		return proto.ErrInvalidParameters
	case errors.Is(err, context.DeadlineExceeded):
		return proto.ErrTimeout
	}
	return proto.ErrFSInternal
}

func PlaceOf(b *state.Backup) backup.Place { return backup.Place{Root: b.Root, ID: b.ID} }
