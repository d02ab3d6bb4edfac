package rowcache

// PrefetchKeys is the most keys that a Prefetcher takes.
const PrefetchKeys = 32

// Prefetcher loads the memory that lookups of some keys will need. A single lookup waits for its
// bucket and then for its row; here the waits of all keys overlap.
type Prefetcher struct {
	Cache  *Cache // not nil
	n      int
	hashes [PrefetchKeys]uint64
}

// Add names a key. It panics beyond PrefetchKeys keys since the last Load.
func (p *Prefetcher) Add(tenant uint32, key []byte) {
	p.hashes[p.n] = p.Cache.hash(tenant, key)
	p.n++
}

// Load loads the memory of the keys, and forgets them.
func (p *Prefetcher) Load() {
	c, hashes := p.Cache, p.hashes[:p.n]
	p.n = 0
	if len(hashes) < 2 {
		return
	}
	var sum uint64
	for _, hash := range hashes {
		sum += uint64(c.bucket(hash)[0])
	}
	offsets := hashes[:0] // each replaces a hash that has been used
	for _, hash := range hashes {
		b, tag := c.bucket(hash), uint32(makeSlot(hash, 0))
		for i := range b {
			if uint32(b[i]&^read) == tag {
				offsets = append(offsets, c.position(b[i])%uint64(len(c.ring)))
				break
			}
		}
	}
	const line = 64
	last := uint64(len(c.ring) - 1)
	for _, at := range offsets {
		sum += uint64(c.ring[at]) + uint64(c.ring[min(at+line, last)]) + uint64(c.ring[min(at+2*line, last)])
	}
	c.prefetched = sum
}

// Prefetch loads the memory of at most PrefetchKeys keys of one tenant.
func (c *Cache) Prefetch(tenant uint32, keys [][]byte) {
	if c == nil || len(keys) < 2 {
		return
	}
	p := Prefetcher{Cache: c}
	for _, key := range keys {
		p.Add(tenant, key)
	}
	p.Load()
}
