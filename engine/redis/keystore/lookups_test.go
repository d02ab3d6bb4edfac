package keystore

import (
	"math/rand/v2"
	"testing"
)

func TestTallyCountsNoExpiryTwice(t *testing.T) {
	t.Parallel()
	const seconds, perSecond = 30, 10_000 // more than the tally remembers
	r := rand.New(rand.NewPCG(1, 2))
	var l Lookups
	for second := range expiryMark(seconds) {
		for range perSecond {
			l.expired = append(l.expired, (100+second)<<32|expiryMark(r.Uint32()))
		}
	}
	var tally Tally
	tally.Add(&l)
	first := tally.Expired
	tally.Add(&l)
	if tally.Expired != first || first > seconds*perSecond || first < seconds*perSecond*99/100 {
		t.Errorf("of %d keys it counts %d, and %d after finding them again", seconds*perSecond, first, tally.Expired)
	}
}
