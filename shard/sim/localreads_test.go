package sim

import "testing"

func TestReadsAtSecondariesAreLinearizable(t *testing.T) {
	const seeds = 12
	local, born := 0, 0
	for seed := uint64(9700); seed < 9700+seeds; seed++ {
		r := Run(DrawLocalReads(seed), nil)
		report(t, r)
		local, born = local+r.LocalReads, born+r.Born
	}
	t.Logf("secondaries answered %d reads, and %d partitions were split off", local, born)
	if local < 400*seeds || born == 0 {
		t.Errorf("too few of either in %d runs", seeds)
	}
}

func TestSameSeedSameTraceWithLocalReads(t *testing.T) {
	if a, b := Run(DrawLocalReads(1), nil), Run(DrawLocalReads(1), nil); a.Hash != b.Hash {
		t.Errorf("hash %x, then %x", a.Hash, b.Hash)
	}
}

func TestLocalReadSeedsThatHaveFailed(t *testing.T) {
	for _, seed := range []uint64{
		7029424966995657, // a probation begins after the storm
		7029441768334707, // the primary stalls just after a secondary was put on probation
	} {
		report(t, Run(DrawLocalReads(seed), nil))
	}
}
