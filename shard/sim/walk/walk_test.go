package walk

import (
	"testing"

	"github.com/cockroachdb/datadriven"

	"pegasus/netcore/proto"
)

// A history that an explorer prints can be replayed as a script.
func TestPrintedStepsParseAsCommands(t *testing.T) {
	for _, want := range []Step{
		{Op: RunFor, A: -1, N: 300}, {Op: Propose, A: 1, N: 2}, {Op: Propose, A: -1, N: 1}, {Op: Kill, N: 3}, {Op: Reboot, A: 2}, {Op: Cut, A: 1, B: meta},
		{Op: Delay, A: -1, B: meta, Kind: Ask, N: 4}, {Op: Duplicate, A: 2, B: 0, Kind: Kind(proto.ReplPrepare), N: 1}, {Op: DeliverDelayed, A: -1, N: 7},
		{Op: HandOver, A: 1, B: 2}, {Op: FailLog, A: 1}, {Op: Heal, A: -1},
	} {
		cmd, args, err := datadriven.ParseLine(want.String())
		if err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		if got, ok := newCommandArgs(&datadriven.TestData{Cmd: cmd, CmdArgs: args}).parseStep(); !ok || got != want {
			t.Errorf("%s is read as %+v, %v", want, got, ok)
		}
	}
}

// A session depends only on its seed, although it reuses the memory of earlier ones.
func TestSameSeedSameSession(t *testing.T) {
	for seed := uint64(1); seed < 8; seed++ {
		first, again := map[uint64]int{}, map[uint64]int{}
		found, virtual := Session(seed, first)
		if found != nil {
			t.Fatalf("seed %d: %v", seed, found)
		}
		if _, v := Session(seed, again); v != virtual || len(first) != len(again) {
			t.Errorf("seed %d: %d states in %d ns, then %d in %d", seed, len(first), virtual, len(again), v)
		}
		for state, n := range first {
			if again[state] != n {
				t.Fatalf("seed %d: a state was met %d times, then %d times", seed, n, again[state])
			}
		}
	}
}

// A history is shrunk to the steps that its failure needs. The failure here is an impossible limit.
func TestShrinkRemovesUnneededSteps(t *testing.T) {
	f := Counterexample{Plan: Plan{Nodes: 2, WantMembers: 2, MinMembers: 3, DeadNode: -1, Steps: []Step{{Op: RunFor, N: 100}, {Op: Propose, N: 1}, {Op: Kill}}}}
	if f.Failure = f.Plan.Run(); f.Failure == nil || f.Failure.Checker != "live" {
		t.Fatalf("a group that needs more members than it wants took a write: %v", f.Failure)
	}
	f.Shrink()
	if len(f.Plan.Steps) != 0 {
		t.Errorf("left over: %v", f.Plan.Steps)
	}
}
