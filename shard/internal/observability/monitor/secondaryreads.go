package monitor

import (
	"pegasus/netcore/metric/export"
	"pegasus/shard/internal/request/secondaryread"
)

// addSecondaryReads adds the growth of a replica's counters from base to now.
func (t *tableTotal) addSecondaryReads(now, base *Replica) {
	if !now.HasLocalReads {
		return
	}
	if t.secondaryReads == nil {
		t.secondaryReads = new(secondaryread.Counts)
	}
	for outcome, n := range now.SecondaryReads {
		t.secondaryReads[outcome] += n - base.SecondaryReads[outcome]
	}
}

// secondaryReadFamilies makes the metric of a table that has had local reads. counts may be nil.
func secondaryReadFamilies(f *export.Families, table string, counts *secondaryread.Counts) {
	if counts == nil {
		return
	}
	for outcome, n := range counts {
		f.Counter("pegasus_secondary_reads_total", "Local reads at secondaries: answered, or left to the primary for the reason in the label outcome.",
			float64(n), "table", table, "outcome", secondaryread.Outcome(outcome).String())
	}
}
