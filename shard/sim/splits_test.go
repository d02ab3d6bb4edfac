package sim

import (
	"testing"

	"pegasus/netcore/testenv"
)

// TestSplitsUnderFaults doubles the partitions of a table while everything else goes wrong.
func TestSplitsUnderFaults(t *testing.T) {
	born := 0
	for seed := uint64(8600); seed < 8600+testenv.Rounds[uint64](12); seed++ {
		r := Run(splitting(seed), nil)
		report(t, r)
		born += r.Born
	}
	t.Logf("%d partitions were split off", born)
	if born < testenv.Rounds(20) {
		t.Errorf("only %d partitions were split off", born)
	}
}

// splitting draws the options of a seed, with splits up to four partitions.
func splitting(seed uint64) Options {
	o := Draw(seed)
	o.Partitions = 1 + int(seed%2)
	o.Splits = 3 - o.Partitions
	return o
}
