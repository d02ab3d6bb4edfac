package backup

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
)

// sequence gives out backup IDs. It remembers the last backup, which may not be in the state yet.
type sequence struct{ id, rank int64 }

// next returns the ID and the Order of a backup that begins now. IDs follow the present even after
// IDs from the future, because they are also the start times.
func (q *sequence) next(now control.Now, s *state.State) (id, order int64) {
	id = now.UnixMilli()
	follow := func(used, rank int64) {
		if !now.InFuture(used) {
			id = max(id, used+1)
		}
		order = max(order, rank+1)
	}
	follow(q.id, q.rank)
	for _, b := range s.Backups() {
		follow(b.ID, b.Rank())
	}
	for s.Backup(id) != nil {
		id++
	}
	q.id, q.rank = id, max(id, order)
	if order <= id {
		order = 0
	}
	return id, order
}
