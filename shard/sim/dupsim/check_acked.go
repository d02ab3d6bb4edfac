package dupsim

import (
	"maps"
	"slices"
)

// checkAcked checks that every cluster has the newest acknowledged write of each key, or a newer
// one.
func (r *run) checkAcked() {
	for _, s := range r.sites {
		have := s.contents()
		for _, key := range slices.Sorted(maps.Keys(r.ledger.newestAcked)) {
			got, ok := have[key]
			switch want := r.ledger.newestAcked[key]; {
			case !ok && want.value == "": // deleted before others had the table
			case !ok || got.timetag>>1 < want.timetag>>1:
				r.fail("acked", "%q: cluster %d has %v, and %v was acknowledged", key, s.id, got, want)
			case got.timetag>>1 == want.timetag>>1 && got.value != want.value:
				r.fail("acked", "%q: cluster %d has %v under the timetag of %v", key, s.id, got, want)
			}
		}
	}
}
