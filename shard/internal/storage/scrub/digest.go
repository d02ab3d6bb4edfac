package scrub

import (
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"pegasus/engine"
	"pegasus/netcore/health/integrity"
	"pegasus/netcore/proto"
)

// sliceBytes is how much a digest reads between two pauses.
const sliceBytes = 32 << 10

// Snapshot is the content of a replica at a decree.
type Snapshot struct {
	Records engine.Iterator
	Decree  proto.Decree
	Version engine.DataVersion
	Table   engine.TableOptions
	Taken   time.Time
}

// Digest reads the snapshot at up to rate bytes per second (0: no limit), in constant memory. It
// blocks.
func (s *Snapshot) Digest(ctx context.Context, o *proto.IntegrityOrder, rate int64) (proto.ContentDigest, error) {
	builder, now := integrity.NewBuilder(o.Filter, engine.KeyName), uint32(o.Time-engine.EpochOffset)
	var (
		rows    engine.Rows
		skipped int64
		next    = time.Now()
	)
	for more := true; more; {
		var err error
		if more, _, err = s.Records.Next(&rows, engine.SliceLimit{MaxBytes: sliceBytes}); err != nil {
			return proto.ContentDigest{}, err
		}
		for row := rows.Cursor(); row.Next(); {
			if _, _, ok := engine.SplitKey(row.Key); !ok {
				continue // no client can read it
			}
			v, err := engine.ParseValue(s.Version, row.Value)
			if err != nil {
				return proto.ContentDigest{}, fmt.Errorf("key %s: %w", engine.KeyName(row.Key), err)
			}
			v, treatment := engine.Comparable(s.Table, now, row.Key, v)
			if engine.IsTransactionKey(row.Key) && engine.TransactionContent(row.Value) != nil {
				treatment = engine.Compared // it looks expired, but no compaction drops it
			}
			switch treatment {
			case engine.Compared:
				builder.Add(integrity.Record{Key: row.Key, Value: v.User, Expire: v.Expire, Timetag: v.Timetag})
			case engine.Volatile:
				skipped++
			}
		}
		if rate > 0 {
			next = next.Add(time.Duration(int64(rows.Bytes()) * int64(time.Second) / rate))
			if time.Until(next) < -time.Second/10 { // a slow disk is not made up for with a burst
				next = time.Now()
			}
		}
		if !sleep(ctx, time.Until(next)) {
			return proto.ContentDigest{}, ctx.Err()
		}
	}
	d := builder.Digest()
	d.Decree, d.Clock, d.Settings, d.Skipped = s.Decree, s.Taken.Unix(), s.settings(), skipped
	return d, nil
}

// settings hashes the table options that engine.Comparable depends on.
func (s *Snapshot) settings() int64 {
	h := fnv.New64a()
	h.Write(s.Table.Rules.AppendBinary(fmt.Appendf(nil, "%d %d ", s.Table.DefaultTTL, s.Table.PartitionVersion)))
	return int64(h.Sum64())
}

// TakeSnapshot takes a snapshot of a store, which must be at the decree.
func TakeSnapshot(store engine.Store, decree proto.Decree, table engine.TableOptions, now time.Time) (Snapshot, error) {
	if applied := store.AppliedDecree(); applied != decree {
		return Snapshot{}, fmt.Errorf("the store is at decree %d, not %d", applied, decree)
	}
	records, err := store.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		return Snapshot{}, err
	}
	version := store.DataVersion()
	return Snapshot{Records: &timestampScan{Iterator: records, version: version}, Decree: decree, Version: version, Table: table, Taken: now}, nil
}

// NewestTimestamp returns the latest timestamp among the records, if the snapshot is from
// TakeSnapshot and has been read to its end.
func (s *Snapshot) NewestTimestamp() (newest int64, ok bool) {
	if scan, ok := s.Records.(*timestampScan); ok && scan.complete {
		return scan.newest, true
	}
	return 0, false
}

// timestampScan finds the latest timestamp among the records that pass through it. Nothing else
// knows of future timestamps in a restored table, or in one that an earlier release restarted.
type timestampScan struct {
	engine.Iterator
	version  engine.DataVersion
	newest   int64
	complete bool
}

// Next implements engine.Iterator.
func (s *timestampScan) Next(rows *engine.Rows, limit engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	if more, o, err = s.Iterator.Next(rows, limit); err != nil {
		return more, o, err
	}
	for row := rows.Cursor(); row.Next(); {
		if v, err := engine.ParseValue(s.version, row.Value); err == nil && !engine.IsTransactionKey(row.Key) {
			s.newest = max(s.newest, engine.TimetagTimestamp(v.Timetag))
		}
	}
	s.complete = !more
	return more, o, nil
}
