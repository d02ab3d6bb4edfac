package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

const (
	// DoubtTime is how long a transaction may wait for another partition. It exceeds a failover.
	DoubtTime = 10 * time.Second
	// Contention is judged over contentionPeriod. It is a problem if the waits for locks add up to
	// the period and last slowLock on average, which one failover does not cause twice in a row.
	contentionPeriod = int64(10 * time.Second)
	slowLock         = uint64(100 * time.Millisecond)
)

// contentionWatch detects a primary whose requests keep waiting long for locks.
type contentionWatch struct {
	counted meter.Transactions
	since   int64 // loop time of counted
	periods int   // in a row with contention
	recent  meter.Transactions
}

// detail notes the counters, and describes the contention if there is any.
func (w *contentionWatch) detail(now int64, counters meter.Transactions) string {
	passed := now - w.since
	if w.since == 0 {
		w.counted, w.since = counters, now
	} else if passed >= contentionPeriod {
		w.recent = meter.Transactions{}
		w.recent.AddGrowth(counters, w.counted)
		w.periods++
		if w.recent.WaitNanos < max(uint64(passed), w.recent.Waits*slowLock) {
			w.periods = 0
		}
		w.counted, w.since = counters, now
	}
	r := w.recent
	if w.periods >= 2 {
		mean := time.Duration(r.WaitNanos / max(r.Waits, 1)).Round(time.Millisecond)
		return fmt.Sprintf("%d waits for locks of %v on average, %d timeouts, %d failed conditions", r.Waits, mean, r.Timeouts, r.ConditionsFailed)
	}
	return ""
}

// appendTransactionProblems is the part of AppendProblems about transactions.
func (r *Replica) appendTransactionProblems(list []proto.Problem, now int64, wall time.Time, p *Primary) []proto.Problem {
	if detail := r.contention.detail(now, p.Transactions); detail != "" {
		list = append(list, problem.LockContention.OfPartition(p.GPID, detail))
	}
	if len(p.Doubts) == 0 {
		return list
	}
	var details []string
	awaited := Awaited(p.GPID.App, p.Doubts)
	for _, g := range slices.SortedFunc(maps.Keys(awaited), func(a, b proto.GPID) int { return int(a.Part - b.Part) }) {
		details = append(details, fmt.Sprintf("%d wait for partition %v", awaited[g], g))
	}
	entry := problem.TransactionsInDoubt.OfPartition(p.GPID, strings.Join(details[:min(len(details), 5)], ", "))
	entry.Since = wall.Add(-slices.MaxFunc(p.Doubts, func(a, b txn.Doubt) int { return int(a.Age - b.Age) }).Age).Unix()
	return append(list, entry)
}

// Awaited counts the transactions in doubt by the partition that they wait for.
func Awaited(table int32, doubts []txn.Doubt) (counts map[proto.GPID]int) {
	for _, d := range doubts {
		if counts == nil {
			counts = map[proto.GPID]int{}
		}
		counts[proto.GPID{App: table, Part: d.Partition}]++
	}
	return counts
}
