package lookup

import "pegasus/engine"

// preloadLimit bounds the work of a Preload on the loop.
var preloadLimit = engine.SliceLimit{MaxRows: 128, MaxBytes: 64 << 10}

// Preload implements keystore.Preloader. A failure is left to the lookups that follow.
func (r *reader) Preload(lower, upper, probe []byte) int {
	s := r.source
	if _, cached := r.rows.Get(s.tenant, probe); cached {
		return 0
	}
	it, err := s.store.NewIterator(engine.IterOptions{Lower: lower, Upper: upper, Tier: engine.TierCache})
	if err != nil {
		return 0
	}
	defer it.Close()
	if _, outcome, _ := it.Next(&r.preloaded, preloadLimit); outcome != engine.Found {
		return 0
	}
	n := r.preloaded.Len()
	for c := r.preloaded.Cursor(); c.Next(); {
		r.rows.Put(s.tenant, c.Key, c.Value)
	}
	if cap(r.preloaded.Arena()) > engine.MaxKept {
		r.preloaded = engine.Rows{}
	}
	return n
}
