package meter

// Transactions counts the contention in a partition; see txn.Stats.
type Transactions struct {
	ConditionsFailed, LockConflicts, Restarts uint64
	Waits, WaitNanos, Timeouts                uint64
	// Oversized counts the requests in the single layout that would be too large as transactions.
	Oversized uint64
}

func (t *Transactions) counters() [7]*uint64 {
	return [...]*uint64{&t.ConditionsFailed, &t.LockConflicts, &t.Restarts, &t.Waits, &t.WaitNanos, &t.Timeouts, &t.Oversized}
}

// Includes reports whether no counter is lower than that of old.
func (t Transactions) Includes(old Transactions) bool {
	for i, then := range old.counters() {
		if *t.counters()[i] < *then {
			return false
		}
	}
	return true
}

// AddGrowth adds the difference between now and base.
func (t *Transactions) AddGrowth(now, base Transactions) {
	for i, sum := range t.counters() {
		*sum += *now.counters()[i] - *base.counters()[i]
	}
}
