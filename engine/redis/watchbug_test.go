//go:build pacbugs

package redis

import (
	"testing"

	"pegasus/engine/watch"
)

func TestPlantedWatchMissesOnlyAChangeThatIsUndone(t *testing.T) {
	watch.Plant(watch.CompareContents)
	defer watch.Plant("")
	b := newBench(t)
	b.do("hset k name ann")
	token := b.watch("k")
	b.do("hset k voucher v")
	if b.commits("k", token) {
		t.Error("a lasting change went unnoticed")
	}
	b.do("hdel k voucher")
	if !b.commits("k", token) {
		t.Error("the bug is not planted")
	}
}
