package datacmd

import (
	"cmp"
	"context"
	"slices"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/progress"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
)

const rawDeletion = "delete record by record, even if that tears Redis keys"

// deleteWholeKeys deletes the Redis keys and native records that feed gives to an Assembler. It
// calls each with their records before it deletes them. The servers remove the remains of large
// keys and their due entries.
func deleteWholeKeys(ctx context.Context, c *cli.Call, target *wholekey.Target, each func(*clientlib.Record) error,
	feed func(*wholekey.Assembler) error) error {
	writer := target.NewWriter(ctx, wholekey.WriterOptions{InFlight: Writers})
	batch := recordBatch{size: 500, write: func(rows []*clientlib.Record) error { return removeAll(c, target.Table, rows) }}
	native := func(r *clientlib.Record) error {
		if err := each(r); err != nil {
			return err
		}
		return batch.add(r)
	}
	err := feed(&wholekey.Assembler{Native: native, Script: native, Key: func(k *wholekey.Key) error {
		if method, err := target.Method(ctx); err != nil {
			return err
		} else if method == wholekey.NoRedis || !isVisibleToRedis(target.Table, k) {
			return k.EachRecord(native)
		}
		if err := k.EachRecord(each); err != nil {
			return err
		}
		return writer.Add(&keystore.Piece{Key: k.Name, First: true, Last: true}, func(r wholekey.Result) error {
			if r.Refusal != "" {
				return r.Refusal
			}
			return nil
		})
	}})
	if err == nil {
		err = batch.flush()
	}
	return cmp.Or(err, writer.Close())
}

// needsDeletionByKey reports whether deleting the selection record by record would tear Redis keys,
// that is, leave them partly deleted. It fails if the filters would.
func (s *keySource) needsDeletionByKey(c *cli.Call) (bool, error) {
	if s.splitsKeys() {
		return false, s.refuseCollections(c, "filters on sort keys or values")
	}
	content, err := s.describeRedisContent(c)
	return content != "", err
}

// deleteKeys deletes the selection, each Redis key at once.
func (s *keySource) deleteKeys(c *cli.Call, bar *progress.Bar) error {
	s.request.NoValue = false // heads are recognized by their values
	scan, err := s.newScan(c.Ctx)
	if err != nil {
		return err
	}
	target := &wholekey.Target{Table: s.table}
	count := func(*clientlib.Record) error {
		bar.Items(1)
		return nil
	}
	return s.eachPartition(c.Ctx, func(ctx context.Context, part int) error {
		err := deleteWholeKeys(ctx, c, target, count, func(a *wholekey.Assembler) error { return scan.Partition(ctx, part, a) })
		if err == nil {
			bar.Part()
		}
		return err
	})
}

// chooseRangeDeleter returns a function like deleteRange that leaves no Redis key partly deleted,
// or fails if the range would.
func chooseRangeDeleter(c *cli.Call, h *hashScan) (func(*cli.Call, hashScan, func([]byte) error) (int, error), error) {
	t, err := c.Open(c.Ctx)
	if err != nil {
		return nil, err
	}
	switch byKey, err := ActsOnRedisKey(c.Ctx, c, t, h.hashKey, nil, h.start, h.stop); {
	case err != nil || wantsRaw(c):
		return deleteRange, err
	case byKey:
		return deleteFields, nil
	case IsRedisKey(c, t.RedisLayout(), h.hashKey, h.start, h.stop) && usesHashKey(t.RedisLayout(), h.hashKey):
		// Otherwise, repeating the deletion of such a key would delete all of its neighbours.
		return nil, cli.Usagef("there is no Redis key %.100q, but other keys are stored under this hash key: "+
			"pass --redis for the Redis key, or --raw to delete the stored records", h.hashKey)
	case len(h.start) > 0 && h.start[0] != 0:
		// Later sort keys are fields and members, which the servers remove from their keys.
		return deleteRange, nil
	}
	name, found, err := wholekey.FindCollection(c.Ctx, t, h.hashKey)
	switch {
	case err != nil || !found:
		return deleteRange, err
	case len(h.start) > 0 || len(h.stop) > 0 || h.SortKey.Match != sweep.Any:
		return nil, cli.Usagef("the hash key has Redis keys of several records, such as %.100q, which a range or a filter would tear: "+
			"use Redis commands, or pass --raw to act on records", name)
	}
	return deleteHashKey, nil
}

// deleteFields is deleteRange for the fields of a Redis hash, or for a string.
func deleteFields(c *cli.Call, h hashScan, each func(sortKey []byte) error) (removed int, err error) {
	t, err := c.Open(c.Ctx)
	if err != nil {
		return 0, err
	}
	keys := asRedisTable(c, t)
	err = keys.Scan(c.Ctx, h.hashKey, h.sortKeys(), true, func(rows []*clientlib.KeyValue) (bool, error) {
		var names [][]byte
		for _, r := range rows {
			if h.SortKey.Keeps(r.SortKey) {
				names = append(names, r.SortKey)
			}
		}
		for batch := range slices.Chunk(names, deleteBatch) {
			if err := keys.DelScanned(c.Ctx, h.hashKey, batch); err != nil {
				return false, err
			}
			removed += len(batch)
			for _, name := range batch {
				if err := each(name); err != nil {
					return false, err
				}
			}
		}
		return true, nil
	})
	return removed, withRemedy(err)
}

// deleteHashKey is deleteRange for all records of a hash key, each Redis key at once.
func deleteHashKey(c *cli.Call, h hashScan, each func(sortKey []byte) error) (removed int, err error) {
	t, err := c.Open(c.Ctx)
	if err != nil {
		return 0, err
	}
	h.NoValue, h.WithTTL, h.OneState = false, true, true
	err = deleteWholeKeys(c.Ctx, c, &wholekey.Target{Table: t}, func(r *clientlib.Record) error {
		removed++
		return each(r.SortKey)
	}, func(a *wholekey.Assembler) error {
		defer a.Close()
		err := h.run(c.Ctx, t, func(rows []*clientlib.Record) (err error) {
			for i := 0; i < len(rows) && err == nil; i++ {
				err = a.Add(rows[i])
			}
			return err
		})
		if err != nil {
			return err
		}
		return a.Flush()
	})
	return removed, err
}
