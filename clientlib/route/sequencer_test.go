package route

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestSequencerAcknowledgesOnlyEndedWrites(t *testing.T) {
	s, rng := NewSequencer(7), rand.New(rand.NewPCG(1, 1))
	var open []uint64
	var last uint64
	for range 10_000 {
		if len(open) == 0 || rng.IntN(2) == 0 {
			last = s.Begin(1).Seq
			open = append(open, last)
		} else {
			i := rng.IntN(len(open))
			s.End(open[i])
			open = slices.Delete(open, i, i+1)
		}
		if want := append(open, last+1)[0] - 1; s.Acked() != want {
			t.Fatalf("acknowledged %d, want %d", s.Acked(), want)
		}
	}
}

func TestJudgeIdentifiedWrites(t *testing.T) {
	const lost = proto.ErrNetworkFailure // stands for the outcome Lost
	type codes = []proto.ErrCode
	for _, tc := range []struct {
		attempts   codes
		want       Step
		identified bool
	}{
		{codes{lost, proto.ErrInvalidState, proto.ErrTryAgain, proto.ErrOK}, Done, true},
		{codes{proto.ErrTimeout, proto.ErrOK}, Done, true},
		{codes{proto.ErrExpired}, Again, false},
		{codes{proto.ErrExpired, lost}, Doubtful, false},
		{codes{lost, proto.ErrExpired}, Doubtful, true},
		{codes{proto.ErrACLDeny}, Refused, true},
		{codes{lost, proto.ErrACLDeny}, Doubtful, true},
		{codes{lost, proto.ErrDiskInsufficient}, Doubtful, true},
		{slices.Repeat(codes{proto.ErrBusy}, busyTries), Exhausted, true},
		{append(codes{lost}, slices.Repeat(codes{proto.ErrBusy}, 2*busyTries)...), Again, true},
	} {
		var a Attempts
		var rnd Rand
		a.Identify()
		v := Verdict{Step: Again}
		for _, code := range tc.attempts {
			if v.Step != Again {
				t.Fatalf("%v: ended early with step %d", tc.attempts, v.Step)
			}
			outcome := Replied
			if code == lost {
				outcome = Lost
			}
			v = a.Judge(true, outcome, code, time.Minute, &rnd)
		}
		if v.Step != tc.want || a.Identified() != tc.identified {
			t.Errorf("%v: step %d, identified %v", tc.attempts, v.Step, a.Identified())
		}
	}
}
