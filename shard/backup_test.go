package shard

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// backUp orders a backup of table "t" until it is there.
func (c *cluster) backUp(table, partitions int32, id int64, incremental bool) {
	c.T.Helper()
	for i := range partitions {
		g := proto.GPID{App: table, Part: i}
		testenv.Eventually(c.T, g.String()+" is backed up", func() bool {
			c.Meta.Push(proto.PeerBackupOrder, &proto.BackupOrder{
				GPID: g, AppName: "t", BackupID: id, Provider: "folder", Root: "r", Incremental: incremental,
			})
			s := fixture.Get(c.Meta, func() proto.BackupState { return c.Meta.Backups[g] })
			if s.Err != proto.ErrOK {
				c.T.Fatalf("backup: %+v", s)
			}
			return s.BackupID == id && s.Step == proto.BackupDone && s.Done == s.Total && s.Total > 0
		})
	}
}

// backUp has the primaries of a group back up table "t".
func (g *group) backUp(table, partitions int32, id int64) {
	g.t.Helper()
	for i := range partitions {
		part := proto.GPID{App: table, Part: i}
		testenv.Eventually(g.t, part.String()+" is backed up", func() bool {
			return fixture.Get(g.meta, func() bool {
				g.meta.Group.Sessions[g.meta.Parts[part].Primary].Send(proto.PeerBackupOrder, &proto.BackupOrder{
					GPID: part, AppName: "t", BackupID: id, Provider: "folder", Root: "r", Incremental: true,
				})
				return g.meta.Backups[part].Step == proto.BackupDone
			})
		})
	}
}

// archived waits until everything that was written up to now is in the archive.
func (g *group) archived(table, partitions int32) {
	g.t.Helper()
	now := time.Now().UnixMicro()
	for i := range partitions {
		part := proto.GPID{App: table, Part: i}
		testenv.Eventually(g.t, part.String()+" is archived", func() bool {
			return onPartition(g.primary(part).node, part, func(p *partition) bool {
				return p.archived.Until() > now
			})
		})
	}
}

// restoreEnvs are those that have a table restored out of what backUp made.
func restoreEnvs(table, partitions int32, id int64, more map[string]string) map[string]string {
	envs := map[string]string{
		"restore.block_service_provider": "folder", "restore.cluster_name": "r", "restore.policy_name": "", "restore.app_name": "t",
		"restore.app_id": strconv.Itoa(int(table)), "restore.backup_id": strconv.FormatInt(id, 10),
		"restore.partition_count": strconv.Itoa(int(partitions)),
	}
	maps.Copy(envs, more)
	return envs
}

// A table comes back out of a backup as it was when that was made, with as many partitions or
// another number of them, and takes writes; so it does after a restart.
func TestBackupComesBack(t *testing.T) {
	t.Parallel()
	_, folder := WithFolder(t)
	c := newCluster(t, 2, folder)
	c.Table(1, 4, nil)
	client := c.Dial()
	const records = 400
	for i := range records {
		client.Put(1, 4, "key"+strconv.Itoa(i), "s", fmt.Sprint("value ", i))
	}
	c.backUp(1, 4, 1000, false)
	client.Put(1, 4, "key0", "s", "changed")
	c.backUp(1, 4, 2000, true)

	check := func(table, partitions int32, first string) {
		t.Helper()
		client := c.Dial()
		for i := range records {
			want := fmt.Sprint("value ", i)
			if i == 0 {
				want = first
			}
			if got, ok := client.Get(table, partitions, "key"+strconv.Itoa(i), "s"); !ok || got != want {
				t.Fatalf("table %d, record %d is %q, %v; want %q", table, i, got, ok, want)
			}
		}
	}
	c.Table(2, 4, restoreEnvs(1, 4, 1000, nil))
	check(2, 4, "value 0")
	c.Table(3, 6, restoreEnvs(1, 4, 2000, nil))
	check(3, 6, "changed")
	client.Put(3, 6, "key0", "s", "again")
	for i := range int32(6) {
		g := proto.GPID{App: 3, Part: i}
		if s := fixture.Get(c.Meta, func() proto.RestoreState { return c.Meta.Restores[g] }); s.Err != proto.ErrOK || s.Progress != 1000 {
			t.Errorf("restored: %+v", s)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(c.Dir, "reps", "*.restoring")); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
	c.Restart(2)
	c.Served(3, 6)
	check(3, 6, "again")
}

// A corrupt backup is not served: the affected partition and the cause are reported to the metas
// for as long as the corruption lasts, and a dropped table leaves nothing behind.
func TestDamagedBackup(t *testing.T) {
	t.Parallel()
	root, folder := WithFolder(t)
	c := newCluster(t, 1, folder)
	c.Table(1, 1, nil)
	c.Dial().Put(1, 1, "key", "s", "value")
	c.backUp(1, 1, 1000, false)
	files, err := filepath.Glob(filepath.Join(root, "r/1000/t_1/0/chkpt_*/CURRENT"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%q, %v", files, err)
	}
	if err := os.WriteFile(files[0], []byte("MANIFEST-999999\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	g := proto.GPID{App: 2}
	c.Meta.Table(2, 1, restoreEnvs(1, 1, 1000, nil))
	testenv.Eventually(t, "the metas are told", func() bool {
		s := fixture.Get(c.Meta, func() proto.RestoreState { return c.Meta.Restores[g] })
		return s.Err == proto.ErrCorruption && s.Reason != ""
	})
	if onPartition(c.Node, g, func(p *partition) bool { return p != nil && p.mayRead(false) }) {
		t.Error("what is not there is served")
	}
	c.Meta.SetStatus(2, proto.AppDropped)
	testenv.Eventually(t, "the replica is gone", func() bool {
		_, there := c.Node.disks.Find(g)
		return !there && onPartition(c.Node, g, func(p *partition) bool { return p == nil })
	})
}

// A table comes back as it was at any moment: with every write that was acknowledged before, and
// none that was sent after. Its primary and the metas' leader change meanwhile, the provider is
// away for a while, and the number of partitions is another one.
func TestAnyMoment(t *testing.T) {
	t.Parallel()
	root, folder := WithFolder(t)
	g := newGroup(t, []int{1, 2, 1}, noFailover, folder, func(o *Options) { o.Backup.ArchiveEvery = 50 * time.Millisecond })
	g.meta.GroupTable(1, 4, 3, map[string]string{"backup.archive": "folder"})
	g.full(1, 4, 3)
	c := g.client()
	rng := rand.New(rand.NewPCG(20, 26))
	type moment struct {
		at    time.Time
		model map[string]string
	}
	model := map[string]string{}
	var moments []moment
	write := func(n int) {
		for range n {
			key, value := fmt.Sprint("key", rng.IntN(50)), fmt.Sprint(rng.Uint64())
			if err := c.put(1, 4, key, value); err != nil {
				t.Fatal(err)
			}
			model[key] = value
		}
	}
	backedUp := false
	for round := range 6 {
		write(1 + rng.IntN(60))
		if backedUp {
			time.Sleep(2 * time.Millisecond) // clocks count microseconds, and moments lie between writes
			moments = append(moments, moment{time.Now(), maps.Clone(model)})
			time.Sleep(2 * time.Millisecond)
		}
		switch round {
		case 1:
			g.archived(1, 4) // or else the next primary begins it, behind the backup
			g.backUp(1, 4, 1000)
			backedUp = true
		case 2:
			if err := os.Rename(root, root+".away"); err != nil {
				t.Fatal(err)
			}
			write(20)
			testenv.Eventually(t, "the archive is in trouble", func() bool {
				return onPartition(g.primary(part0).node, part0, func(p *partition) bool { return p.archived.LastError() != "" })
			})
			if err := os.Rename(root+".away", root); err != nil {
				t.Fatal(err)
			}
		case 3:
			greeted := g.meta.Greeted()
			g.meta.HangUp() // as when another meta leads now
			testenv.Eventually(t, "all nodes are back", func() bool { return g.meta.Greeted() >= greeted+len(g.nodes) })
			from := g.primary(part0)
			g.leadBy(g.secondary(part0))
			if g.primary(part0) == from {
				t.Fatal("the primary has not changed")
			}
		}
	}
	write(5)
	g.archived(1, 4)
	for i, m := range moments {
		table, partitions := int32(10+i), int32(4+2*(i%2))
		g.meta.GroupTable(table, partitions, 1, restoreEnvs(1, 4, 1000, map[string]string{
			"restore.time": strconv.FormatInt(m.at.UnixMicro(), 10),
		}))
		g.full(table, partitions, 1)
		for k := range 50 {
			key := fmt.Sprint("key", k)
			got, err := c.get(table, partitions, key)
			if err != nil || got != m.model[key] {
				t.Fatalf("moment %d, %s is %q, %v; want %q", i, key, got, err, m.model[key])
			}
		}
	}
}
