package wholekey

import (
	"math"
	"testing"

	"pegasus/engine/redis/keystore"
)

func TestStringExpiryIsRoundedOnlyIfThatSavesARecord(t *testing.T) {
	for given, want := range map[int64]int64{
		keystore.LastRounded - 1: keystore.LastRounded, keystore.LastRounded + 1: keystore.LastRounded + 1, math.MaxInt64: math.MaxInt64,
	} {
		if got := StringExpiry(given); got != want {
			t.Errorf("%d became %d", given, got)
		}
	}
}
