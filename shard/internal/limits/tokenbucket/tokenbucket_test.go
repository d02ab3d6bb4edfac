package tokenbucket

import (
	"math"
	"testing"
	"time"
)

func TestDebtIsRepaidAndSavingsAreBounded(t *testing.T) {
	b := Bucket{PerSecond: 1000, Burst: 1000}
	now := int64(0)
	for i, step := range []struct {
		after         time.Duration
		tokens, spend int64
	}{
		{0, 1000, 999}, {0, 1, 1501}, {0, -1500, 0}, {time.Second, -500, 0}, {500 * time.Millisecond, 0, 0},
		{2 * time.Millisecond, 2, 0}, {time.Hour, 1000, 1000}, {0, 0, 0},
	} {
		now += int64(step.after)
		b.Refill(now)
		if b.Tokens != step.tokens {
			t.Errorf("step %d: %d tokens, want %d", i, b.Tokens, step.tokens)
		}
		b.Tokens -= step.spend
	}
}

func TestRefillsOfLessThanOneTokenAddUp(t *testing.T) {
	b := Bucket{PerSecond: 1000, Burst: 1000}
	b.Refill(0)
	b.Tokens = 0
	for now := time.Duration(0); now <= time.Second/2; now += 250 * time.Microsecond {
		b.Refill(int64(now))
	}
	if b.Tokens != 500 {
		t.Errorf("%d tokens after half a second, want 500", b.Tokens)
	}
}

func TestLargestRateDoesNotOverflow(t *testing.T) {
	b := Bucket{PerSecond: math.MaxInt64, Burst: math.MaxInt64}
	for now := range int64(3) {
		b.Refill(now * int64(time.Second))
		if b.Tokens != math.MaxInt64 {
			t.Fatalf("%d tokens", b.Tokens)
		}
		b.Tokens -= 1 << 20
	}
}
