package shard

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// restorable checks that a partition of a backup can be restored to a moment, and otherwise returns
// the archive's error.
func (g *group) restorable(part proto.GPID, id int64, at time.Time) error {
	store, err := g.nodes[0].node.opts.Backup.Providers.Get("folder")
	if err != nil {
		return err
	}
	table := backup.Table{Place: backup.Place{Root: "r", ID: id}, Name: "t", ID: part.App}
	p, err := backup.Open(context.Background(), store, table, part.Part)
	if err != nil {
		return err
	}
	return archive.Check(context.Background(), store, archive.Partition{Root: "r", GPID: part}, archive.BaseOf(&p.Checkpoint), at)
}

// A table may be set to be archived shortly before its backup or shortly after: that can be
// continued, even if the first segment comes after both and after other writes.
func TestBackupBeforeFirstSegment(t *testing.T) {
	t.Parallel()
	for _, order := range [][]string{{"archive", "backup"}, {"backup", "archive"}} {
		t.Run(order[0]+" first", func(t *testing.T) { beginArchive(t, order) })
	}
}

func beginArchive(t *testing.T, order []string) {
	_, folder := WithFolder(t)
	g := newGroup(t, []int{1, 1, 1}, noFailover, folder, func(o *Options) { o.Backup.ArchiveEvery = 50 * time.Millisecond })
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	c := g.client()
	put := func(value string) {
		t.Helper()
		if err := c.put(1, 1, "key", value); err != nil {
			t.Fatal(err)
		}
	}
	put("before")
	g.onAll(func(sh *Shard) { sh.archiver.Running = true }) // as if a round was under way
	for _, what := range order {
		if what == "backup" {
			g.backUp(1, 1, 1000)
		} else {
			g.meta.With(func() {
				app := g.meta.Apps[1]
				app.Envs = map[string]string{"backup.archive": "folder"}
				g.meta.Apps[1] = app
			})
			g.meta.SetStatus(1, proto.AppAvailable)
		}
		put("after " + what)
	}
	g.onAll(func(sh *Shard) { sh.archiver.Running = false })
	moment := time.Now()
	testenv.Eventually(t, "the archive reaches the moment", func() bool {
		err := g.restorable(part0, 1000, moment)
		if errors.Is(err, archive.ErrInterrupted) && !strings.Contains(err.Error(), "nothing is archived") {
			t.Fatal(err)
		}
		return err == nil
	})
}

// Records that the log retained across a restart are archived and then released.
func TestArchiveTakesKeptLog(t *testing.T) {
	t.Parallel()
	_, folder := WithFolder(t)
	c := newCluster(t, 1, folder, func(o *Options) { o.Backup.ArchiveEvery = time.Hour })
	c.Table(1, 1, map[string]string{"backup.archive": "folder"})
	c.Dial().Put(1, 1, "key", "s", "value")
	c.Restart(1)
	c.Served(1, 1)
	testenv.Eventually(t, "the archive goes on", func() bool {
		return onPartition(c.Node, part0, func(p *partition) bool { return p.archived.Marked() })
	})
	if onPartition(c.Node, part0, func(p *partition) bool { return p.shard.log.TakeKept(part0, 0) != nil }) {
		t.Error("nobody has taken what was kept")
	}
}

// onAll calls f on the loops of all shards.
func (g *group) onAll(f func(*Shard)) {
	for _, n := range g.nodes {
		for _, sh := range n.node.shards {
			done := make(chan struct{})
			sh.call(func() { f(sh); close(done) })
			<-done
		}
	}
}
