package lookup

import (
	"pegasus/engine"
	"pegasus/engine/rowcache"
)

// reader reads a store through the row cache. Unlike gets, it also caches that a record is absent:
// most Redis commands first check that their key is not a string.
type reader struct {
	rows   *rowcache.Cache
	source *Source

	missed  engine.GetBatch
	indexes []int // of the missed keys in the caller's batch

	preloaded engine.Rows

	version uint64 // the latest that a Redis key was given; see rangeIterator
	free    []*rangeIterator
}

// Reader returns a reader of a replica's store that uses the row cache where the source allows it.
// Only the loop may use it and its iterators, and only until the store changes or Reader is called
// again.
func (g *Gets[T]) Reader(s *Source, store engine.Store) engine.Reader {
	if g.Rows == nil || store == nil || !s.caches(g.Rows, store) {
		return store
	}
	g.reader.rows, g.reader.source = g.Rows, s
	return &g.reader
}

// MultiGet implements engine.Reader.
func (r *reader) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s := r.source
	r.indexes = r.indexes[:0]
	for i := range b.Len() {
		if i%rowcache.PrefetchKeys == 0 && i+1 < b.Len() {
			r.prefetch(b, i)
		}
		if !s.cached(r.rows, b, i) {
			r.missed.Add(b.Key(i))
			r.indexes = append(r.indexes, i)
		}
	}
	if len(r.indexes) == 0 {
		return
	}
	s.store.MultiGet(&r.missed, tier)
	for m, i := range r.indexes {
		outcome, value := r.missed.Outcome(m), r.missed.Value(m)
		if outcome == engine.Found {
			b.SetFound(i, value)
		} else {
			b.SetOutcome(i, outcome, r.missed.Err(m))
		}
		if outcome == engine.NotFound || len(value) > 0 {
			r.rows.Put(s.tenant, b.Key(i), value)
		}
	}
	r.missed.Trim()
}

// prefetch loads the rows of the next keys of a batch.
func (r *reader) prefetch(b *engine.GetBatch, from int) {
	p := rowcache.Prefetcher{Cache: r.rows}
	for i := from; i < min(from+rowcache.PrefetchKeys, b.Len()); i++ {
		p.Add(r.source.tenant, b.Key(i))
	}
	p.Load()
}

// Prefetch implements keystore.Prefetcher. The raw key of a string is also its KeyPrefix.
func (r *reader) Prefetch(value, head []byte) {
	p, s := rowcache.Prefetcher{Cache: r.rows}, r.source
	p.Add(s.tenant, value)
	p.Add(s.tenant, head)
	if s.ranges != 0 {
		p.Add(s.ranges, value)
	}
	p.Load()
}
