//go:build system

package shard

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"pegasus/engine/format/archive"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The moment just before a table is dropped can be restored. When the table is recalled its archive
// continues without a gap. A short lease must be valid at the drop, so it is not in the quick tier.
func TestArchiveOfDroppedTable(t *testing.T) {
	t.Parallel()
	_, folder := WithFolder(t)
	// Rounds are so rare that only the drop has the rest archived.
	g := newGroup(t, []int{1, 1, 1}, noFailover, folder, func(o *Options) { o.Backup.ArchiveEvery = time.Hour })
	g.meta.GroupTable(1, 2, 3, map[string]string{"backup.archive": "folder"})
	g.full(1, 2, 3)
	c := g.client()
	put := func(value string) {
		t.Helper()
		for i := range 20 {
			if err := c.put(1, 2, "key"+strconv.Itoa(i), value); err != nil {
				t.Fatal(err)
			}
		}
	}
	put("before the backup")
	g.backUp(1, 2, 1000)
	put("good")
	time.Sleep(2 * time.Millisecond) // clocks count microseconds, and the moment lies behind the writes
	moment := time.Now()
	g.meta.SetStatus(1, proto.AppDropped)
	for i := range int32(2) {
		part := proto.GPID{App: 1, Part: i}
		testenv.Eventually(t, "the moment before the drop is archived", func() bool { return g.restorable(part, 1000, moment) == nil })
	}
	g.meta.GroupTable(2, 2, 1, restoreEnvs(1, 2, 1000, map[string]string{"restore.time": strconv.FormatInt(moment.UnixMicro(), 10)}))
	g.full(2, 2, 1)
	for i := range 20 {
		if got, err := c.get(2, 2, "key"+strconv.Itoa(i)); err != nil || got != "good" {
			t.Fatalf("record %d is %q, %v", i, got, err)
		}
	}
	for _, n := range g.nodes {
		testenv.Eventually(t, "the dropped table is closed", func() bool {
			return onPartition(n.node, part0, func(p *partition) bool { return p == nil })
		})
	}

	g.meta.SetStatus(1, proto.AppAvailable)
	g.full(1, 2, 3)
	put("later")
	moment = time.Now()
	for i := range int32(2) {
		part := proto.GPID{App: 1, Part: i}
		testenv.Eventually(t, "the archive goes on", func() bool {
			g.onAll(func(sh *Shard) { sh.archiver.NextAt = 0 })
			err := g.restorable(part, 1000, moment)
			if errors.Is(err, archive.ErrInterrupted) {
				t.Fatal(err)
			}
			return err == nil
		})
	}
}
