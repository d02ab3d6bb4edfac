package dupsim

import (
	"maps"
	"slices"
)

// checkWinner compares each cluster's final records with the newest write that any cluster has
// committed. A key that was deleted before the duplication began may have no tombstone.
func (r *run) checkWinner() {
	for _, s := range r.sites {
		have := s.contents()
		for _, key := range slices.Sorted(maps.Keys(r.ledger.newestCommitted)) {
			want := r.ledger.newestCommitted[key]
			if got, ok := have[key]; got != want && (ok || want.value != "") {
				r.fail("winner", "%q: cluster %d has %v, the newest write is %v", key, s.id, got, want)
			}
		}
	}
}
