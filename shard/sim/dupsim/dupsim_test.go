package dupsim

import (
	"flag"
	"testing"
)

var seedFlag = flag.Uint64("seed", 0, "run this one seed")

// TestSeed replays one seed: go test ./shard/sim/dupsim -run TestSeed -seed=N -v
func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		t.Skip("no -seed given")
	}
	r := Run(Draw(*seedFlag))
	t.Log(r.Options)
	reportFailure(t, r)
	t.Logf("%d events, %d s, %d writes acknowledged, %d requests merged, %d copies, hash %x", r.Events, r.Elapsed/second, r.Acked, r.Merged, r.CopyRounds, r.Hash)
}

// reportFailure fails the test with the options and the replay command of a failed run.
func reportFailure(t *testing.T, r Result) {
	t.Helper()
	if r.Failure != nil {
		t.Errorf("%v\n%v\nreplay: go test ./shard/sim/dupsim -run TestSeed -seed=%d -v", r.Options, r.Failure, r.Options.Seed)
	}
}
