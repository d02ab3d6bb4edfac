package keystore

import (
	"sync"

	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// NativeView returns a store in which a string in chunks is one record under the empty sort key, as
// native clients expect it. A string above MaxString keeps its records in scans, and its lookup
// fails with rrdb.ErrTooLong. With engine.TierCache a read that meets chunks says WouldBlock.
// The store must be an engine.Snapshotter.
func NativeView(store engine.Store, env *rrdb.Env) engine.Store {
	return &nativeView{Store: store, env: *env}
}

// NativeHeaders is NativeView for lookups that need only the header of a value, of any string.
func NativeHeaders(store engine.Store, env *rrdb.Env) engine.Store {
	return &nativeView{Store: store, env: *env, headersOnly: true}
}

type nativeView struct {
	engine.Store
	env         rrdb.Env
	headersOnly bool
}

// Snapshot implements engine.Snapshotter.
func (v *nativeView) Snapshot() (engine.Snapshot, error) {
	s, err := v.snapshot()
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (v *nativeView) snapshot() (*nativeSnapshot, error) {
	s := &nativeSnapshot{view: *v}
	var err error
	if s.stored, err = rrdb.OpenView(&s.view.env, v.Store.(engine.Snapshotter).Snapshot); err != nil {
		return nil, err
	}
	return s, nil
}

// MultiGet implements engine.Reader.
func (v *nativeView) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	v.Store.MultiGet(b, tier)
	for i := range b.Len() {
		switch {
		case !MissesString(&v.env, b, i):
		case tier == engine.TierAll: // the string may have changed its form since the lookup
			s, err := v.snapshot()
			if err != nil {
				b.SetOutcome(i, engine.Failed, err)
				return
			}
			defer s.Close()
			b.SetValues(b.Arenas().Vals[:0])
			s.MultiGet(b, tier)
			return
		case !IsAbsent(v.Store, &v.env, b.Key(i)):
			b.SetOutcome(i, engine.WouldBlock, nil)
		}
	}
}

// MissesString reports whether a lookup has not found a record that chunks may stand for.
func MissesString(env *rrdb.Env, b *engine.GetBatch, i int) bool {
	outcome := b.Outcome(i)
	missed := outcome == engine.NotFound || outcome == engine.Found && !isLive(env, b.Value(i))
	return missed && len(KeyPrefix(b.Key(i))) == len(b.Key(i))
}

var probes = sync.Pool{New: func() any { return new(probe) }}

// probe holds the buffers for the lookup of a head in memory.
type probe struct {
	gets engine.GetBatch
	head []byte
}

// headOf returns the raw key of the head beside a string, valid until release.
func (p *probe) headOf(raw []byte) []byte {
	p.head = append(append(p.head[:0], raw...), markHead...)
	return p.head
}

// excludesChunks reports whether the lookup of a head has shown that it is not that of a string.
func (p *probe) excludesChunks(env *rrdb.Env, i int) (head engine.Value, ok bool) {
	outcome := p.gets.Outcome(i)
	head, exist, err := env.Live(outcome, p.gets.Value(i))
	return head, outcome == engine.NotFound || outcome == engine.Found && err == nil && !(exist && isChunkedHead(head.User))
}

func (p *probe) release() {
	p.gets.Trim()
	probes.Put(p)
}

// IsAbsent reports whether memory shows that there is no string under a raw key, in either form.
// Only the goroutine that writes the store may call it.
func IsAbsent(store engine.Reader, env *rrdb.Env, raw []byte) bool {
	p := probes.Get().(*probe)
	defer p.release()
	p.gets.Add(raw)
	p.gets.Add(p.headOf(raw))
	store.MultiGet(&p.gets, engine.TierCache)
	_, excluded := p.excludesChunks(env, 1)
	return excluded && MissesString(env, &p.gets, 0)
}

func isChunkedHead(value []byte) bool {
	return len(value) >= 2 && value[0] == extendedFormat && Kind(value[1]) == KindString
}

// nativeSnapshot is a nativeView at one moment.
type nativeSnapshot struct {
	view   nativeView // with the time of the snapshot
	stored engine.Snapshot
	tx     *Tx
}

func (s *nativeSnapshot) Close() { s.stored.Close() }

// lookUp returns the string in chunks under the raw key of a string as a stored value, or nil.
func (s *nativeSnapshot) lookUp(raw []byte, withValue bool) (stored []byte, err error) {
	if s.tx == nil {
		s.tx = &Tx{Stored: Stored{Store: s.stored, Tier: engine.TierAll}, Env: &s.view.env}
	}
	w := s.tx
	w.Begin(nil)
	if k, role := w.nativeKey(raw); role == roleString {
		k.openHead()
		switch {
		case !k.IsChunked() || k.hasString():
		case k.size > MaxString && !s.view.headersOnly:
			return nil, rrdb.ErrTooLong
		default:
			stored = k.assembled(withValue)
		}
	}
	return stored, w.Err
}

// maxAssembled limits the values of one MultiGet, as the store does.
const maxAssembled = 1 << 30

// MultiGet implements engine.Reader.
func (s *nativeSnapshot) MultiGet(b *engine.GetBatch, tier engine.Tier) {
	s.stored.MultiGet(b, tier)
	for i := range b.Len() {
		if !MissesString(&s.view.env, b, i) {
			continue
		}
		stored, err := s.lookUp(b.Key(i), !s.view.headersOnly)
		if stored != nil && len(b.Arenas().Vals)+len(stored) > maxAssembled {
			err = rrdb.ErrTooLong
		}
		if err != nil {
			b.SetOutcome(i, engine.Failed, err)
			return
		}
		if stored != nil {
			b.SetFound(i, stored)
		}
	}
}
