//go:build pacbugs

package redis

import (
	"testing"

	"pegasus/engine/watch"
	"pegasus/netcore/plantedbug"
)

func TestPlantedWatchMissesOnlyAChangeThatIsUndone(t *testing.T) {
	plantedbug.Plant(watch.CompareContents)
	defer plantedbug.Remove()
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
