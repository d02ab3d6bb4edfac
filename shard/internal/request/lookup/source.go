package lookup

import (
	"bytes"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rowcache"
)

// Owner is the replica whose records are looked up.
type Owner interface {
	// Readable returns its store with all committed writes applied; nil while the replica is
	// inactive.
	Readable() engine.Store
	// Hold keeps the store open until Release.
	Hold()
	Release()
}

// Source gives access to the records of a replica, through the row cache.
//
// The same loop reads and applies, so a row is replaced or dropped in the step in which the store
// changes. No other invalidation is needed: a row carries its expiry, so a record that a compaction
// drops as expired also expires in the cache. Tables whose compactions change live records (a
// default TTL, compaction rules) are not cached. A table that had such settings stays uncached
// until the last compaction that began under them has finished, which the owner polls the store
// for. Hash validation drops only records that the partition is not asked for while it is on; once
// it is turned off, the same wait applies.
type Source struct {
	Owner Owner

	allowed bool         // by the settings of the table
	tenant  uint32       // of the rows in the cache
	ranges  uint32       // tenant of the cached ranges; 0: there are none
	store   engine.Store // whose rows they are; nil: there are none
}

// Allow sets whether, under the store's current settings, only the loop changes records. Cached
// rows are dropped if they may be stale.
func (s *Source) Allow(yes bool, store engine.Upkeep) {
	s.allowed = yes
	if store == nil || !yes || !store.Steady(false) {
		s.forget()
	}
}

func (s *Source) forget() { s.store, s.tenant, s.ranges = nil, 0, 0 }

// caches reports whether the rows of the replica's current store may be cached.
func (s *Source) caches(rows *rowcache.Cache, store engine.Store) bool {
	if s.allowed && s.store != store {
		s.forget()
		if store.Steady(false) {
			s.store, s.tenant = store, rows.Tenant()
		}
	}
	return s.store == store
}

// cached answers lookup i of a batch from the cache, if it can. An empty row means that the store
// has no such record.
func (s *Source) cached(rows *rowcache.Cache, b *engine.GetBatch, i int) bool {
	value, ok := rows.Get(s.tenant, b.Key(i))
	if len(value) > 0 {
		b.SetFound(i, value)
	} else if ok {
		b.SetOutcome(i, engine.NotFound, nil)
	}
	return ok
}

// Awaits reports whether rows could be cached if only the store were steady.
func (s *Source) Awaits(store engine.Upkeep) bool {
	return s.store != store && s.allowed && !store.Steady(false)
}

// Warm prefetches the cache lines of the source.
func (s *Source) Warm() uint64 {
	sum := uint64(s.tenant)
	if s.Owner != nil {
		sum++
	}
	if s.store != nil {
		sum++
	}
	return sum
}

// Changed follows a write of batches to the store, before any read. Cached rows get their new
// values, so that the next command on a key need not search the store. If the write has failed or
// is unfinished, they are dropped instead, as are the cached ranges in any case.
func (s *Source) Changed(rows *rowcache.Cache, batches [][]byte, applied bool) {
	if s.store == nil {
		return
	}
	var keys, values [changedAtOnce][]byte
	n := 0
	for _, b := range batches {
		for r := engine.ReadBatch(b); r.Next(); {
			record := r.Record()
			keys[n], values[n] = record.Key, nil
			if applied {
				values[n] = record.Value
			}
			if n++; n == len(keys) {
				s.change(rows, keys[:], values[:])
				n = 0
			}
		}
	}
	s.change(rows, keys[:n], values[:n])
}

// changedAtOnce is the number of rows whose memory is fetched together.
const changedAtOnce = rowcache.PrefetchKeys / 2

// change updates rows in order, and drops those without a value.
func (s *Source) change(rows *rowcache.Cache, keys, values [][]byte) {
	rows.Prefetch(s.tenant, keys)
	for i, key := range keys {
		if len(values[i]) > 0 {
			rows.Update(s.tenant, key, values[i])
		} else {
			rows.Drop(s.tenant, key)
		}
	}
	if s.ranges == 0 {
		return
	}
	prefixes := keys[:0]
	for _, key := range keys {
		if prefix := keystore.KeyPrefix(key); len(prefixes) == 0 || !bytes.Equal(prefix, prefixes[len(prefixes)-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	rows.Prefetch(s.ranges, prefixes)
	for _, prefix := range prefixes {
		rows.Drop(s.ranges, prefix)
	}
}

// prefetch loads the rows of the next gets of a batch.
func (b *Batch[T]) prefetch(rows *rowcache.Cache, from int) {
	p := rowcache.Prefetcher{Cache: rows}
	for i := from; i < min(from+rowcache.PrefetchKeys, len(b.from)); i++ {
		if s := b.from[i]; s.store != nil {
			p.Add(s.tenant, b.Key(i))
		}
	}
	p.Load()
}

// look fills in the records of a batch that are in memory.
func (g *Gets[T]) look(b *Batch[T]) {
	if g.Rows == nil {
		b.Gather(b.stores)
		return
	}
	missed := false
	for i, store := range b.stores {
		if i%rowcache.PrefetchKeys == 0 && i+1 < len(b.stores) {
			b.prefetch(g.Rows, i)
		}
		switch s := b.from[i]; {
		case store == nil:
		case s.caches(g.Rows, store) && s.cached(g.Rows, &b.GetBatch, i):
			b.stores[i] = nil
		default:
			missed = true
		}
	}
	if !missed {
		return
	}
	b.Gather(b.stores)
	for i, store := range b.stores {
		if store != nil && len(b.Value(i)) > 0 {
			if s := b.from[i]; s.store == store {
				g.Rows.Put(s.tenant, b.Key(i), b.Value(i))
			}
		}
	}
}
