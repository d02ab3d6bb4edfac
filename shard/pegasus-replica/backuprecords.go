package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"pegasus/engine"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
)

const recordsUsage = "backup_records [--config=FILE --provider=NAME] [--table=NAME] [--partition=N | --about] ROOT/BACKUP_ID"

// backedUp is the output of --about.
type backedUp struct {
	Table      string `json:"table"`
	TableID    int32  `json:"table_id"`
	Partitions int32  `json:"partitions"`
}

// backupRecords prints the unexpired records of a table in a backup. It needs no cluster, only
// temporary space for one partition.
func backupRecords(t *tool, args []string) error {
	name := t.flags.String("table", "", "table; needed if the backup has several")
	only := t.flags.Int("partition", -1, "this partition only")
	about := t.flags.Bool("about", false, "print which table it is and how many partitions it has")
	_, store, at, err := t.backup(args, recordsUsage)
	if err != nil {
		return err
	}
	ctx, stop := untilInterrupted()
	defer stop()
	b, err := backup.Find(ctx, store, at)
	if errors.Is(err, objstore.ErrNotFound) {
		return toolError{exitNotFound, err}
	}
	if err != nil {
		return err
	}
	table, err := tableIn(b, *name)
	if err != nil {
		return err
	}
	app, err := backup.ReadTable(ctx, store, table)
	if err != nil {
		return err
	}
	if *about {
		return t.object(backedUp{table.Name, table.ID, app.PartitionCount}, fmt.Sprintf("table %v, %d partitions", table, app.PartitionCount))
	}
	if *only >= int(app.PartitionCount) {
		return usageError("--partition=%d: table %v has %d", *only, table, app.PartitionCount)
	}
	for i := range app.PartitionCount {
		if *only >= 0 && int32(*only) != i {
			continue
		}
		if err := t.partitionRecords(ctx, store, table, i, app.PartitionCount); err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
	}
	return nil
}

// tableIn finds a table in a backup; without a name it is the only one.
func tableIn(b *backup.Backup, name string) (backup.Table, error) {
	var names []string
	for _, t := range b.Tables {
		if t.Name == name || name == "" && len(b.Tables) == 1 {
			return t, nil
		}
		names = append(names, t.Name)
	}
	if name == "" {
		return backup.Table{}, usageError("the backup has several tables: name one of %v", names)
	}
	return backup.Table{}, toolError{exitNotFound, fmt.Errorf("the backup has no table %s; it has %v", name, names)}
}

// partitionRecords downloads a partition and prints its records.
func (t *tool) partitionRecords(ctx context.Context, store objstore.Store, table backup.Table, index, count int32) (err error) {
	p, err := backup.Open(ctx, store, table, index)
	if err != nil {
		return err
	}
	dir, remove, err := disk.Scratch("", "pegasus-backup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	for _, f := range p.Files {
		to, err := os.Create(filepath.Join(dir, f.Name))
		if err != nil {
			return err
		}
		if err := errors.Join(p.Fetch(ctx, store, f, to), to.Close()); err != nil {
			return err
		}
	}
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: toolCache})
	if err != nil {
		return err
	}
	defer shared.Close()
	from, err := rocks.OpenReadOnly(dir, rocks.Options{Shared: shared}, toolFiles)
	if err != nil {
		return err
	}
	defer from.Close()
	it, err := from.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		return err
	}
	defer it.Close()
	now := uint32(time.Now().Unix() - engine.EpochOffset)
	var rows engine.Rows
	open := 0 // intents and decisions
	for more := true; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if more, _, err = it.Next(&rows, engine.SliceLimit{MaxBytes: 1 << 20}); err != nil {
			return err
		}
		rows.Each(func(key, value []byte) bool {
			if engine.IsTransactionKey(key) {
				if engine.TransactionSlot(key) > 0 && engine.TransactionContent(value) != nil {
					open++
				}
				return true
			}
			// Skip records that a split has left behind, and keys that are not records.
			hash, ok := engine.KeyHash(key)
			if !ok || hash%uint64(count) != uint64(index) {
				return true
			}
			var v engine.Value
			if v, err = engine.ParseValue(from.DataVersion(), value); err != nil || engine.Expired(v.Expire, now) {
				return err == nil
			}
			r, text, failed := t.describe(from.DataVersion(), key, value)
			if err = failed; err == nil {
				err = t.object(r, text)
			}
			return err == nil
		})
		if err != nil {
			return err
		}
	}
	if open > 0 {
		fmt.Fprintf(t.warnings, "warning: partition %d had %d open transactions, so the output may have only some of their writes; "+
			"a restore completes them\n", index, open)
	}
	return nil
}
