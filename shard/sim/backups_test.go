package sim

import (
	"testing"

	"pegasus/netcore/testenv"
)

// TestBackupsAreCuts makes backups through storms, half of them with clock steps.
func TestBackupsAreCuts(t *testing.T) {
	backups, seeds := 0, testenv.Rounds[uint64](12)
	for seed := uint64(9500); seed < 9500+seeds; seed++ {
		r := Run(DrawBackups(seed), nil)
		report(t, r)
		backups += r.Backups
	}
	t.Logf("%d backups were checked", backups)
	if backups < 2*int(seeds) {
		t.Errorf("%d runs completed only %d backups", seeds, backups)
	}
}
