package consensus

import (
	"math/rand/v2"
	"testing"

	"pegasus/netcore/proto"
)

// A disk that comes back before the register has sent a configuration must not deliver an empty
// one: the replica would then trust a deposed primary, see Replica.advance.
func TestSilenceIsNoWordOfTheRegister(t *testing.T) {
	var a Assignment
	var ev Event
	a.Succeed(Config{})
	if a.Next(&ev) {
		t.Fatalf("the replica is given %+v", ev)
	}
	a.Restore(3)
	a.Succeed(Config{Ballot: 3})
	if !a.Next(&ev) || ev.Kind != EventConfigure || ev.Config.Ballot != 3 {
		t.Errorf("the replica is given %+v, want the configuration of ballot 3", ev)
	}
}

// For any order of inputs: no event carries a ballot that is not on disk, ballots never decrease,
// and in the end the replica has the newest configuration.
func TestAssignmentActsOnWhatIsDurable(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var a Assignment
		var disk, writing, promised, configured, newest, asked proto.Ballot
		deliver := func() {
			for ev := (Event{}); a.Next(&ev); {
				b := max(ev.Ballot, ev.Config.Ballot)
				if b > disk || writing != 0 {
					t.Fatalf("seed %d: event %v of ballot %d, with %d on disk and %d being written", seed, ev.Kind, b, disk, writing)
				}
				if ev.Kind == EventConfigure {
					if b < configured {
						t.Fatalf("seed %d: configured by ballot %d after %d", seed, b, configured)
					}
					configured = b
				} else {
					promised = max(promised, b)
				}
			}
		}
		step := func(kind int) {
			switch kind {
			case 0:
				b := proto.Ballot(1 + rng.IntN(30))
				if a.Assign(Config{Ballot: b}) != (b >= max(disk, newest)) {
					t.Fatalf("seed %d: ballot %d with %d on disk and %d known", seed, b, disk, newest)
				}
				if b >= max(disk, newest) {
					newest = b
				}
			case 1:
				b := proto.Ballot(1 + rng.IntN(30))
				asked = max(asked, b)
				a.Promise(b)
			case 2:
				if b, due := a.Write(); due {
					writing = b
				}
			case 3:
				if writing != 0 && rng.IntN(4) > 0 {
					disk = writing
					a.Written(writing)
				} else if writing != 0 {
					a.Written(0) // it failed, and is tried again
				}
				writing = 0
			}
			deliver()
		}
		for range 100 {
			step(rng.IntN(4))
		}
		for range 50 {
			step(2)
			step(3)
		}
		if !a.Settled() || configured != newest || promised != asked || a.Durable() != disk || a.Newest() != disk {
			t.Errorf("seed %d: configured by %d of %d, promised %d of %d, on disk %d, durable %d, newest %d",
				seed, configured, newest, promised, asked, disk, a.Durable(), a.Newest())
		}
	}
}
