package monitor

import (
	"maps"
	"slices"

	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

// transactionFamilies makes the metrics of a table that has had contention. inDoubt counts by the
// awaited partition.
func transactionFamilies(f *export.Families, table string, t meter.Transactions, inDoubt map[proto.GPID]int) {
	for _, g := range slices.SortedFunc(maps.Keys(inDoubt), func(a, b proto.GPID) int { return int(a.Part - b.Part) }) {
		f.Gauge("pegasus_table_transactions_in_doubt", "Transactions that have waited a second for the decision or acknowledgement of a partition.",
			float64(inDoubt[g]), "table", table, "waits_for", g.String())
	}
	if t == (meter.Transactions{}) {
		return
	}
	counter := func(name, help string, v float64) { f.Counter(name, help, v, "table", table) }
	counter("pegasus_table_transaction_conflicts_total", "Transactions whose conditions did not hold.", float64(t.ConditionsFailed))
	counter("pegasus_table_transaction_restarts_total", "Attempts of transactions that their server gave up for another.", float64(t.Restarts))
	counter("pegasus_table_lock_conflicts_total", "Requests of transactions for locks that were taken.", float64(t.LockConflicts))
	counter("pegasus_table_lock_waits_total", "Transactions, reads and writes that have waited for a lock.", float64(t.Waits))
	counter("pegasus_table_lock_wait_seconds_total", "Duration of the waits for locks.", float64(t.WaitNanos)*1e-9)
	counter("pegasus_table_lock_timeouts_total", "Waits for locks that were given up.", float64(t.Timeouts))
	counter("pegasus_table_redis_oversized_requests_total", "Redis requests in the single layout that the spread layout would refuse for their size.", float64(t.Oversized))
}
