// Package toredis exports the Redis keys of tables to an RDB file or to a live Redis server.
//
// Package wholekey finds the keys, and package rdb encodes them, so it knows neither the layout of
// records nor the file format. It needs no Redis port, and only reads the tables.
package toredis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/proto"
)

// Export is one export run. Its counters may be read at any time.
type Export struct {
	// Tables maps each database to its table.
	Tables map[int]*clientlib.Table
	// Rate limits the keys and elements per second; 0: no limit.
	Rate int
	// Omit is called for each key, or record outside of keys, that is left out. An error ends the
	// export.
	Omit func(db int, key []byte, why string) error

	Written, Kept, Expired, Omitted atomic.Int64 // keys
	// Reduced counts the streams that have lost data for which the target's version has no place.
	Reduced atomic.Int64
	// Partitions counts those that are complete.
	Partitions atomic.Int64

	limiter *rate.Limiter
}

// key is a key that is ready to be written.
type key struct {
	db      int
	name    []byte
	kind    keystore.Kind
	expires int64
	value   *rdb.Value
}

func (x *Export) omit(db int, name []byte, why string) error {
	x.Omitted.Add(1)
	return x.Omit(db, name, why)
}

// ToFile writes a snapshot that a server of version newest can load. It returns the oldest version
// that can.
func (x *Export) ToFile(ctx context.Context, f rdb.File, newest rdb.Version) (rdb.Version, error) {
	w, err := rdb.NewFileWriter(f)
	if err != nil {
		return 0, err
	}
	err = x.run(ctx, &rdb.Encoder{Newest: newest}, func(k *key) error {
		x.Written.Add(1)
		return w.Write(k.db, k.name, k.expires, k.value)
	}, func(_ int, source []byte) error { return w.WriteLibrary(source) })
	if err == nil {
		err = w.Close()
	}
	return w.Version(), err
}

// run calls write for each key and writeLibrary for each library, in the order of the databases.
func (x *Export) run(ctx context.Context, e *rdb.Encoder, write func(*key) error, writeLibrary func(db int, source []byte) error) error {
	if x.Rate > 0 {
		x.limiter = rate.NewLimiter(rate.Limit(x.Rate), max(x.Rate/10, 1))
	}
	body := &spillBuffer{}
	defer body.Reset()
	e.Body = body
	all := &libraries{Export: x, version: e.Newest, write: writeLibrary, exported: map[string][]byte{}}
	for _, db := range slices.Sorted(maps.Keys(x.Tables)) {
		r := tableReader{Export: x, db: db, encoder: e, write: write, libraries: all}
		if err := r.read(ctx, x.Tables[db]); err != nil {
			return err
		}
	}
	return nil
}

// tableReader exports one table.
type tableReader struct {
	*Export
	db        int
	encoder   *rdb.Encoder
	write     func(*key) error
	libraries *libraries
}

// unreachable is the reason to omit records that have another hash key or partition than their name
// demands. They could duplicate a real key, and Redis refuses to load a file that has a key twice.
const unreachable = "Redis clients cannot reach its records: a native client or the proxy of Apache Pegasus has put them elsewhere"

func (r *tableReader) read(ctx context.Context, t *clientlib.Table) error {
	scan, err := wholekey.NewScan(ctx, t, nil)
	if err != nil {
		return err
	}
	id, layout := t.ID(), keystore.LayoutNamed(t.RedisLayout())
	for part := range scan.Partitions() {
		a := &wholekey.Assembler{
			Key: func(k *wholekey.Key) error {
				inPartition := len(k.HashKey) == 0 || proto.KeyHash(k.HashKey)%uint64(scan.Partitions()) == uint64(part)
				if !inPartition || !slices.Equal(k.HashKey, layout.HashKey(k.Name)) {
					return r.omit(r.db, k.Name, unreachable)
				}
				return r.export(ctx, k)
			},
			Script: r.libraries.add,
			Stray: func(record *clientlib.Record, why string) error {
				return r.omit(r.db, record.HashKey, fmt.Sprintf("the record with the sort key %.1000q: %s", record.SortKey, why))
			},
		}
		if err := scan.Partition(ctx, part, a); err != nil {
			return err
		}
		if t.ID() != id {
			return errors.New("the table was replaced during the export, as by merge or set_layout; export it again")
		}
		r.Partitions.Add(1)
	}
	return r.libraries.endTable(r.db)
}

func (r *tableReader) export(ctx context.Context, source *wholekey.Key) error {
	k := key{db: r.db, name: source.Name, kind: source.Kind}
	err := source.Pieces(func(p *keystore.Piece) error {
		k.expires = p.Expires
		if err := r.pace(ctx, len(p.Items)); err != nil {
			return err
		}
		return r.encoder.Add(p)
	})
	if isExpired(k.expires) && (err == nil || errors.Is(err, keystore.ErrChanged)) {
		r.Expired.Add(1)
		return nil
	} else if err != nil {
		return err
	}
	if k.value, err = r.encoder.Value(); err != nil {
		return r.omit(r.db, k.name, err.Error())
	}
	if k.value.Reduced {
		r.Reduced.Add(1)
	}
	return r.write(&k)
}

// pace waits until the rate allows a number of items.
func (x *Export) pace(ctx context.Context, items int) error {
	for ; items > 0 && x.limiter != nil; items -= x.limiter.Burst() {
		if err := x.limiter.WaitN(ctx, min(items, x.limiter.Burst())); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func isExpired(expires int64) bool { return expires != 0 && expires <= time.Now().UnixMilli() }
