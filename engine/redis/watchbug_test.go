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
	if b.do("hset k voucher v"); b.commits("k", token) {
		t.Error("a lasting change went unnoticed")
	}
	if b.do("hdel k voucher"); !b.commits("k", token) {
		t.Error("the bug is not planted")
	}
}
