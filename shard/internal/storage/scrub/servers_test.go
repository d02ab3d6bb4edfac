//go:build system

package scrub_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks/rockstest"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/scrub"
)

const intact = "all files are intact, and the replicas agree"

func TestCorruptionDoesNotSpreadByCopies(t *testing.T) {
	t.Parallel()
	c := startCluster(t, onebox.Options{Replicas: 4})
	// No log has the records of a restored table, so a new member must copy the primary's files.
	c.create("original", 3)
	c.shell.Succeeds(t, "pegasus-shell backup original local --wait; pegasus-shell restore -a original -n t --wait")
	c.Settle()
	members := c.members("t")
	c.rot(members[0])
	c.shell.Succeeds(t, "pegasus-shell decommission "+members[1].Address+" --wait --yes")
	c.awaitSetAside(members[0])
	c.shell.Succeeds(t, "pegasus-shell check_replicas t --wait", intact)
	c.awaitHealth(true, "corruption_repaired", members[0].Address, "checksum")
	c.wantAllRecords("t")
}

func TestBackupOfCorruptPrimary(t *testing.T) {
	t.Parallel()
	c := startCluster(t, onebox.Options{})
	c.create("t", 3)
	c.rot(c.members("t")[0])
	c.shell.Succeeds(t, "pegasus-shell backup t local --wait")
	var metadata string
	c.Must(filepath.WalkDir(filepath.Dir(c.Nodes[0].Dir), func(path string, e fs.DirEntry, _ error) error {
		if e != nil && e.Name() == "backup_metadata" {
			metadata = path
		}
		return nil
	}))
	backup := regexp.MustCompile(`^.*/\d{13}`).FindString(metadata)
	c.shell.Succeeds(t, "pegasus-shell verify_backup "+backup, "ok")
	c.shell.Succeeds(t, "pegasus-shell restore -a t -n copy --wait")
	c.wantAllRecords("copy")

	// An earlier release backed up corrupt files with their MD5.
	file, _ := rockstest.LargestFile(t, filepath.Dir(metadata))
	sum := func() string {
		content, err := os.ReadFile(file)
		c.Must(err)
		return fmt.Sprintf("%x", md5.Sum(content))
	}
	before := sum()
	rockstest.Rot(t, filepath.Dir(metadata))
	text, err := os.ReadFile(metadata)
	c.Must(err)
	c.Must(os.WriteFile(metadata, []byte(strings.Replace(string(text), before, sum(), 1)), 0o644))
	provider, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: filepath.Dir(metadata)})
	c.Must(err)
	for _, path := range []string{file, metadata} { // the provider has checksums of its own
		content, err := os.ReadFile(path)
		c.Must(err)
		_, err = provider.Write(t.Context(), filepath.Base(path), bytes.NewReader(content), int64(len(content)))
		c.Must(err)
	}
	c.shell.Fails(t, "pegasus-shell verify_backup "+backup, filepath.Base(file), "corrupt before the backup")
	c.shell.Fails(t, "pegasus-shell restore -a t -n bad --wait", "checksum")
}

func TestSplitAndDiskMoveOfCorruptReplica(t *testing.T) {
	t.Parallel()
	c := startCluster(t, onebox.Options{})
	c.create("t", 3)
	moved := c.members("t")[2]
	c.rot(moved)
	more := filepath.Join(moved.Dir, "more")
	c.shell.Succeeds(t, "pegasus-shell add_disk -n "+moved.Address+" -d more:"+more)
	c.shell.Succeeds(t, fmt.Sprintf("pegasus-shell disk_migrate -n %s -g %s -f disk1 -t more --yes", moved.Address, moved.gpid))
	c.awaitSetAside(moved)
	testenv.Succeeds(t, "the replica on the other disk", func() error {
		_, err := os.Stat(filepath.Join(more, "reps", filepath.Base(moved.dir), "replica.json"))
		return err
	})

	c.create("s", 3)
	parent := c.members("s")[1]
	c.rot(parent)
	c.shell.Succeeds(t, "pegasus-shell split s --wait --yes")
	c.awaitSetAside(parent)
	c.shell.Succeeds(t, "pegasus-shell check_replicas s --wait", intact+" on 500 records")
	c.shell.Succeeds(t, "pegasus-shell check_replicas t --wait", intact+" on 500 records")
}

func TestScrubRepairsUnreadRecords(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := startCluster(t, onebox.Options{ReplicaExtra: "[scrub]\nperiod = \"2s\"\n"})
	c.create("t", 3)
	corrupt := c.members("t")[1]
	c.rot(corrupt)
	c.awaitSetAside(corrupt)
	c.awaitHealth(true, "corruption_repaired", corrupt.Address, "checksum")

	// The rebuilt replica may have its records only in the log, where diverge does not reach them.
	members := slices.DeleteFunc(c.members("t"), func(r replica) bool { return r.Address == corrupt.Address })
	divergent := members[1]
	c.diverge(divergent, key(42))
	c.awaitHealth(true, "corruption_repaired", divergent.Address, `mismatch`, `"k042" : "s"`)
	c.wantAllRecords("t")
}

func TestOverdueScrub(t *testing.T) {
	t.Parallel()
	c := startCluster(t, onebox.Options{Replicas: 1, ReplicaExtra: "[scrub]\nrate = \"1B\"\n"})
	c.create("t", 1)
	r := c.members("t")[0]
	c.awaitHealth(true)
	c.Must(c.Kill(r.Name))
	c.Must(os.WriteFile(filepath.Join(r.dir, scrub.ProgressFile), []byte(`{"verified":"2020-01-01T00:00:00Z"}`), 0o644))
	c.Must(c.Start(r.Name))
	c.awaitHealth(false, "scrub_overdue", r.Address, "2020-01-01")
}

func TestCheckReplicas(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := startCluster(t, onebox.Options{})
	table := c.create("t", 3)
	c.shell.Fails(t, "pegasus-shell check_replicas absent", "absent")

	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for w := range 2 {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				_ = table.Set(ctx, fmt.Append(nil, "w", w, i%50), nil, value(i)) // a failover may refuse it
			}
		})
	}
	for range 3 {
		if out := c.shell.Succeeds(t, "pegasus-shell check_replicas t --wait", intact); strings.Contains(out, "rebuilt") {
			t.Fatalf("false alarm under load:\n%s", out)
		}
	}
	divergent := c.members("t")[1]
	stop()
	c.diverge(divergent, key(7))
	// A check before the server has rejoined finds nothing.
	c.shell.AwaitSuccess(t, "pegasus-shell check_replicas t --wait", "rebuilt the replica on "+divergent.Address, `key "k007" : "s"`, intact)
	c.awaitSetAside(divergent)
	c.awaitHealth(true, "corruption_repaired")
}

// Members that have compacted at different times hold different expiry times and records.
func TestCompactionRulesRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := startCluster(t, onebox.Options{Replicas: 2})
	c.create("t", 2)
	c.shell.Succeeds(t, "pegasus-shell -t t add_compaction_operation -o delete --hashkey-pattern k007 --yes")
	c.diverge(c.members("t")[1], key(7))
	c.shell.AwaitSuccess(t, "pegasus-shell check_replicas t --wait", intact+" on 499 records")
}

func TestAllCopiesDamaged(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := startCluster(t, onebox.Options{})
	table := c.create("t", 3)
	members := c.members("t")
	for _, r := range members {
		c.rot(r)
	}
	testenv.Eventually(t, "a scan to find the damage", func() bool {
		_, scanned := c.shell.Try(t, "pegasus-shell -t t full_scan")
		out, _ := c.shell.Try(t, "pegasus-shell health")
		return scanned != nil && strings.Contains(out, "corruption")
	})
	found := regexp.MustCompile(`from "k(\d+)" : "s" to "k(\d+)" : "s"`)
	out := c.awaitHealth(false, "data_lost", "corruption", "unreadable keys from", "restore")
	var first, last int
	if _, err := fmt.Sscanf(found.FindString(out), `from "k%d" : "s" to "k%d"`, &first, &last); err != nil || last-first > records/10 {
		t.Fatalf("lost keys %d to %d, %v:\n%s", first, last, err, out)
	}
	c.shell.Fails(t, "pegasus-shell check_replicas t --wait", "every replica is damaged", found.FindString(out))
	c.shell.Fails(t, "pegasus-shell backup t local --wait", "every replica is damaged")

	c.Must(c.Kill("meta1", "replica1", "replica2", "replica3"))
	c.Must(c.Start("meta1", "replica1", "replica2", "replica3"))
	c.awaitHealth(false, "data_lost", found.FindString(out))
	for i := range records {
		if i >= first && i <= last {
			testenv.Succeeds(t, "a write", func() error { return table.Set(t.Context(), key(i), []byte("s"), value(i)) })
		}
	}
	c.wantAllRecords("t")
	for _, r := range members {
		if c.setAside(r) > 0 {
			t.Errorf("the replica on %s was replaced although no copy is intact", r.Name)
		}
	}
}
