package silence

import (
	"slices"
	"testing"
	"time"
)

const second = int64(time.Second)

// verdicts returns the seconds from 0 to 20 at which an attempt fails.
func verdicts(d *Detector, r Rule) (at []int64) {
	for s := range int64(21) {
		if d.Dead(s*second, r, 0) {
			at = append(at, s)
		}
	}
	return at
}

func TestPatienceDoublesUpToItsLimit(t *testing.T) {
	var d Detector
	rule := Rule{Limit: time.Second, Doublings: 2}
	if at := verdicts(&d, rule); at != nil {
		t.Errorf("verdicts at %v although no answer is awaited", at)
	}
	d.Expect(0)
	d.Expect(second) // the oldest question counts
	if at, want := verdicts(&d, rule), []int64{1, 3, 7, 11, 15, 19}; !slices.Equal(at, want) {
		t.Errorf("verdicts at %v, want %v", at, want)
	}
	d.Reset()
	d.Expect(17 * second)
	if at, want := verdicts(&d, rule), []int64{18, 20}; !slices.Equal(at, want) {
		t.Errorf("after an answer: verdicts at %v, want %v", at, want)
	}
}

func TestPauseOfTheProcessIsNoSilence(t *testing.T) {
	var d Detector
	d.Expect(0)
	d.Discount(5 * time.Second)
	if at := verdicts(&d, Rule{Limit: 10 * time.Second}); !slices.Equal(at, []int64{15}) {
		t.Errorf("verdicts at %v, want one at 15", at)
	}
}

func TestRetransmissionsEndAConnectionOnlyIfTheRuleCountsThem(t *testing.T) {
	for limit, want := range map[int]bool{0: false, 3: true, 4: false} {
		var d Detector
		d.Expect(0)
		if got := d.Dead(1, Rule{Limit: time.Hour, Retransmissions: limit}, 3); got != want {
			t.Errorf("3 retransmissions with a limit of %d: dead is %v", limit, got)
		}
	}
}
