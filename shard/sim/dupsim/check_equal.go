package dupsim

import (
	"maps"
	"slices"
)

// checkEqual checks that all clusters end with the same records, deletions included.
func (r *run) checkEqual() {
	first := r.sites[0].contents()
	for _, s := range r.sites[1:] {
		have := s.contents()
		all := maps.Clone(have)
		maps.Copy(all, first)
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if a, b := first[key], have[key]; a != b && !r.ledger.differByPlainDelete(key, a, b) {
				r.fail("equal", "%q: cluster 1 has %v, cluster %d has %v", key, a, s.id, b)
			}
		}
	}
}
