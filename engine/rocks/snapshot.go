package rocks

// #include "shim_snapshot.h"
import "C"

import "pegasus/engine"

// snapshot implements engine.Snapshot for one goroutine at a time. The store counts it as an open
// iterator.
type snapshot struct {
	s *Store
	c *C.pg_snapshot
}

var _ engine.Snapshotter = (*Store)(nil)

// Snapshot implements engine.Snapshotter.
func (s *Store) Snapshot() (engine.Snapshot, error) {
	if !s.gate.enter() {
		return nil, engine.ErrClosed
	}
	defer s.gate.leave()
	var st C.pg_status
	c := C.pg_snapshot_new(s.c, &st)
	if err := statusErr(&st); err != nil {
		return nil, err
	}
	s.iters.Add(1)
	return &snapshot{s: s, c: c}, nil
}

// MultiGet implements engine.Reader. With TierCache every key is reported as WouldBlock.
func (p *snapshot) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	if tier == engine.TierAll {
		p.s.multiGet(p.c, b, tier)
		return
	}
	for i := range b.Len() {
		b.SetOutcome(i, engine.WouldBlock, nil)
	}
}

// NewIterator implements engine.Reader.
func (p *snapshot) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	var st C.pg_status
	c := C.pg_snapshot_iter(p.c, chars(o.Lower), C.size_t(len(o.Lower)), chars(o.Upper), C.size_t(len(o.Upper)), iterFlags(&o),
		C.uint32_t(o.Now), &st)
	if err := statusErr(&st); err != nil {
		return nil, err
	}
	p.s.iters.Add(1)
	return &iterator{s: p.s, c: c}, nil
}

// Close implements engine.Snapshot.
func (p *snapshot) Close() {
	if p.c != nil {
		C.pg_snapshot_free(p.c)
		p.c = nil
		p.s.iters.Add(-1)
	}
}
