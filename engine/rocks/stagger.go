package rocks

import "math/rand/v2"

// minStaggered is the smallest memtable whose compactions are long enough to be worth spreading.
const minStaggered = 16 << 20

// staggered lowers the size of a memtable by a random share of up to a quarter. Hash partitions
// fill at the same rate, so with equal sizes all replicas of a table, on all servers, would flush and
// compact at the same moment.
func staggered(bytes uint64) uint64 {
	if bytes < minStaggered {
		return bytes
	}
	return bytes - rand.Uint64N(bytes/4)
}
