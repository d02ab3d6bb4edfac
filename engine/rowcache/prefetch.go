package rowcache

// PrefetchKeys is the most keys that Prefetch takes.
const PrefetchKeys = 32

// Prefetch loads the memory that lookups of the keys will need. A single lookup waits for its
// bucket and then for its row; here the waits of all keys overlap.
func (c *Cache) Prefetch(tenant uint32, keys [][]byte) {
	if c == nil || len(keys) < 2 {
		return
	}
	var room [PrefetchKeys]uint64
	hashes := room[:len(keys)]
	for i, key := range keys {
		hashes[i] = c.hash(tenant, key)
	}
	var sum uint64
	for _, hash := range hashes {
		sum += uint64(c.bucket(hash)[0])
	}
	offsets := room[:0] // each replaces a hash that has been used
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
	for _, at := range offsets {
		sum += uint64(c.ring[at]) + uint64(c.ring[min(at+line, uint64(len(c.ring)-1))])
	}
	c.prefetched = sum
}
