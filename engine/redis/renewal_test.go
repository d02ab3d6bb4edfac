package redis

import (
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
)

func TestRenewingAnExpiryWritesFewRecords(t *testing.T) {
	for _, kind := range collections {
		for _, size := range []int{1, 4, 8, 9, 500, 2000} {
			b := newClockedBench(t)
			b.add("k", kind, 0, size, 0)
			for i := range 5 {
				b.advance(2000)
				b.command("expire", "k", 100)
				if i >= 2 && b.cost() > 20 {
					t.Errorf("%v of %d: renewal %d visits or writes %d records", kind, size, i, b.cost())
				}
			}
			b.advance(99_999)
			b.reapAll()
			b.requireWellFormed("k", "before the expiry")
			b.script("exists k => :1\nwait 1\nexists k => :0\nreap\nwait 1000\nreap")
			b.requireNothingLeft("after the expiry", "k")
		}
	}
}

func TestRenewingAnExpiryDoesNotRewriteLargeElements(t *testing.T) {
	b := newClockedBench(t)
	b.command("hset", "k", "session", strings.Repeat("x", 100_000))
	for range 3 {
		b.advance(2000)
		b.command("expire", "k", 100)
	}
	if b.work.Size() > 200 {
		t.Errorf("%d bytes are written", b.work.Size())
	}
}

// Native clients see the expiry of a key in its records, unless it has been renewed.
func TestFirstExpiryKeepsAKeyPlain(t *testing.T) {
	b := newClockedBench(t)
	b.add("k", keystore.KindHash, 0, 100, 0)
	b.command("expire", "k", 100)
	b.advance(100_000)
	if _, exist := b.nativeGet("k", element(0)); exist {
		t.Error("the field outlives the key")
	}
}
