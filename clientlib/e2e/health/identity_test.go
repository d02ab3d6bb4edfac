package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

func (o *operator) wantContents(table string, want map[string]string) {
	o.t.Helper()
	if got := fixture.Contents(o.t, o.World, table); len(want) == 0 || !maps.Equal(got, want) {
		o.t.Fatalf("table %s has %d records, want %d:\n%v", table, len(got), len(want), got)
	}
}

// A test server with production's metas has the same cluster name, the same table number and a
// higher ballot.
func TestForeignServerIsRefused(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	prod := newOperator(t, 2, onebox.Table{Name: "orders", Partitions: 1, Replicas: 2})
	test := newOperator(t, 1, onebox.Table{Name: "junk", Partitions: 1, Replicas: 1})
	orders := prod.put("orders", "o", 20)
	test.put("junk", "j", 40)
	test.Cluster.Must(test.Cluster.Kill("replica1", "meta1"))
	stranger := test.Cluster.Named("replica1")
	records := filepath.Join(stranger.Dir, "data", "reps", "*", "replica.json")
	test.rewrite(records, `"ballot": \d+`, `"ballot": 100`)
	test.rewrite(stranger.Config(), `(?m)^metas = .*`, fmt.Sprintf("metas = [%q]", prod.Cluster.Metas()[0]))
	for _, c := range []struct {
		reason  string
		prepare func()
	}{
		{"its data belongs to cluster", func() {}},
		{"has tables that are not those of this cluster", func() { // as an earlier release leaves it
			test.rewrite(filepath.Join(stranger.Dir, "data", "node.json"), `"cluster_uuid".*`, "")
			test.rewrite(records, `"table_uuid".*`, "")
		}},
		{`its cluster_name is "test"`, func() { test.rewrite(stranger.Config(), `(?m)^cluster_name.*`, `cluster_name = "test"`) }},
	} {
		c.prepare()
		kill := test.launch(stranger)
		prod.awaitProblem("foreign server", stranger.Address, c.reason)
		prod.wantContents("orders", orders)
		kill()
	}
	prod.await("health")
	prod.wantContents("orders", orders)
}

func TestClonedServerIsRefused(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := newOperator(t, 3, onebox.Table{Name: "t", Partitions: 1, Replicas: 3})
	o.put("t", "a", 10)
	original := o.Cluster.Members("t")[0][0]
	clone := &onebox.Node{Kind: onebox.Replica, Dir: t.TempDir()}
	o.Cluster.Must(o.Cluster.Kill(original.Name))
	o.Cluster.Must(os.CopyFS(clone.Dir, os.DirFS(original.Dir)))
	o.Cluster.Must(o.Cluster.Start(original.Name))
	o.await("health")
	o.rewrite(clone.Config(), `listen = "127\.0\.0\.1`, `listen = "127.0.0.2`)

	kill := o.launch(clone)
	o.awaitProblem("cloned server", "127.0.0.2")
	o.put("t", "b", 10)
	// The clone does not take the original's place while that restarts.
	o.Cluster.Must(o.Cluster.Kill(original.Name))
	o.awaitProblem("cloned server", "unalive_node_count : 1")
	o.Cluster.Must(o.Cluster.Start(original.Name))
	want := o.put("t", "c", 10)
	if nodes := o.shell("nodes"); strings.Contains(nodes, "127.0.0.2") || len(want) != 30 {
		t.Errorf("%d of 30 records, and the nodes\n%s", len(want), nodes)
	}
	kill()
	o.await("health")
	o.wantContents("t", want)
}

func TestLostMetaStateReusesNothing(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := newOperator(t, 1, onebox.Table{Name: "kept", Partitions: 1, Replicas: 1}, onebox.Table{Name: "secrets", Partitions: 1, Replicas: 1})
	kept := o.put("kept", "k", 10)
	o.put("secrets", "s", 10)
	before := o.identity()
	if before.Cluster.IsZero() || before.Tables[1].IsZero() || before.Tables[1] == before.Tables[2] {
		t.Fatalf("identity %+v", before)
	}
	o.shell("drop secrets --yes")
	testenv.Eventually(t, "the replica to be closed", func() bool {
		return strings.Contains(o.record("replica1", "2.0"), `"dropped": true`)
	})

	o.loseMetaState("no")
	o.awaitProblem("foreign server", before.Cluster.String(), "run recover")
	o.loseMetaState("yes")
	o.recoverMetaState()
	o.awaitProblem("unknown replicas", "1 of table 2")
	o.shell("create fresh -p 1 -r 1")
	after := o.identity()
	if _, reused := after.Tables[2]; reused || after.Cluster != before.Cluster || after.Tables[1] != before.Tables[1] {
		t.Errorf("identity %+v, before the loss %+v", after, before)
	}
	if got := fixture.Contents(t, o.World, "fresh"); len(got) > 0 {
		t.Errorf("the new table has %v", got)
	}
	o.wantContents("kept", kept)
	if out, err := o.Try(t, "pegasus-shell discard_unknown_table 1 --yes"); err == nil {
		t.Errorf("a known table was discarded: %s", out)
	}
	o.shell("discard_unknown_table 2 --yes")
	o.await("health")
}

// The only server that knows a table is down while rolled-back metas give its number away.
func TestReplicaOfAnotherTableIsQuarantined(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := newOperator(t, 2)
	rollBack := o.snapshotMeta()
	o.shell("create old -p 1 -r 1")
	o.put("old", "o", 10)
	holder := o.Cluster.Members("old")[0][0]
	o.Cluster.Must(o.Cluster.Kill(holder.Name))
	rollBack()
	o.await("create new -p 1 -r 1")
	want := o.put("new", "n", 5)
	o.Cluster.Must(o.Cluster.Start(holder.Name))
	o.awaitProblem("quarantined replica", holder.Address)
	o.shell("set_replica_count new 2 --yes")
	testenv.Eventually(t, "the server to get a replica of the new table", func() bool { return len(o.Cluster.Members("new")[0]) == 2 })
	o.wantContents("new", want)

	kept, err := filepath.Glob(filepath.Join(holder.Dir, "data", "reps", "1.0.pegasus.*.quarantined", "rdb", "*.sst"))
	if err != nil || len(kept) == 0 {
		t.Fatalf("the records of the old table are gone: %v", err)
	}
	o.Cluster.Must(os.RemoveAll(filepath.Dir(filepath.Dir(kept[0]))))
	o.await("health")
}

// splitAndKill splits the only partition of table t, and kills its server.
func (o *operator) splitAndKill() {
	o.t.Helper()
	o.shell("split t --wait --yes")
	testenv.Eventually(o.t, "the parent to store the split", func() bool {
		record := o.record("replica1", "1.0")
		return strings.Contains(record, `"partition_count": 2`) && !strings.Contains(record, "own_partition_count")
	})
	o.Cluster.Must(o.Cluster.Kill("replica1"))
}

func TestRecoverAfterCrashDuringSplit(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := newOperator(t, 1, onebox.Table{Name: "t", Partitions: 1, Replicas: 1})
	want := o.put("t", "a", 16)
	o.splitAndKill()
	// The crash came before the child stored its first ballot.
	o.rewrite(filepath.Join(o.Cluster.Named("replica1").Dir, "data", "reps", "1.1.pegasus", "replica.json"), `"ballot": \d+`, `"ballot": 0`)
	o.loseMetaState("yes")
	o.launch(o.Cluster.Named("replica1"))
	o.recoverMetaState()
	o.await("health")
	o.wantContents("t", want)
	if got := o.put("t", "b", 16); len(got) != 32 {
		t.Errorf("%d records after further writes, want 32", len(got))
	}
}

func TestMetaStateFromBeforeASplit(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	const records = 16
	o := newOperator(t, 1, onebox.Table{Name: "t", Partitions: 1, Replicas: 1})
	want := o.put("t", "a", records)
	rollBack := o.snapshotMeta()
	o.splitAndKill()
	rollBack()
	o.Cluster.Must(o.Cluster.Start("replica1"))
	o.awaitProblem("unknown replicas", "older than a split")

	accepted := 0
	o.withTable("t", func(ctx context.Context, tb *clientlib.Table) {
		testenv.Eventually(t, "the partition to serve its own keys", func() bool {
			for i := range records {
				short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
				if value, err := tb.Get(short, fmt.Append(nil, "a", i), []byte("s")); err == nil {
					accepted++
					if value == nil {
						t.Errorf("a%d is reported as not found", i)
					}
				}
				cancel()
			}
			return accepted > 0
		})
	})
	if out, err := o.Try(t, "pegasus-shell --timeout 500ms -t t full_scan"); accepted == records || err == nil {
		t.Errorf("%d of %d gets were answered, and the scan gave %v:\n%s", accepted, records, err, out)
	}

	o.Cluster.Must(o.Cluster.Kill("replica1"))
	o.loseMetaState("yes")
	o.launch(o.Cluster.Named("replica1"))
	o.recoverMetaState()
	o.await("health")
	o.wantContents("t", want)
}

func TestRecallAfterDecommission(t *testing.T) { simulated.Run(t, testRecallAfterDecommission) }

func testRecallAfterDecommission(t *testing.T) {
	testcluster.ShortLeases(t)
	o := newOperator(t, 4, onebox.Table{Name: "t", Partitions: 1, Replicas: 2})
	want, members := o.put("t", "a", 20), o.Cluster.Members("t")[0]
	o.shell("drop t --yes")
	dropped := o.shell("ls -a -d")
	for _, n := range members {
		o.shell("decommission --wait --yes " + n.Address)
	}
	if now := o.shell("ls -a -d"); now != dropped {
		t.Errorf("the dropped table was\n%s\nand is\n%s", dropped, now)
	}
	o.Cluster.Must(o.Cluster.Kill(members[0].Name, members[1].Name))
	o.shell("recall 1")
	o.wantContents("t", want)
}

func TestMetaServerWithNewAddress(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := newOperator(t, 1, onebox.Table{Name: "t", Partitions: 1, Replicas: 1})
	o.put("t", "a", 1)
	meta, replica, before := o.Cluster.Named("meta1"), o.Cluster.Named("replica1"), o.identity()
	o.Cluster.Must(o.Cluster.Kill(meta.Name, replica.Name))
	o.rewrite(meta.Config(), `127\.0\.0\.1`, "127.0.0.2")
	o.rewrite(replica.Config(), `127\.0\.0\.1`, "127.0.0.2")
	if out, err := o.daemon(meta).CombinedOutput(); err == nil || !regexp.MustCompile(`--backup.*--restore`).Match(out) {
		t.Fatalf("the meta server names no remedy: %v\n%s", err, out)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	o.Cluster.Must(o.daemon(meta, "--backup", backup).Run())
	o.Cluster.Must(o.Cluster.WipeData(meta.Name))
	o.Cluster.Must(o.daemon(meta, "--restore", backup).Run())
	o.launch(meta)
	o.launch(replica)
	moved := "-c " + strings.Replace(meta.Address, "127.0.0.1", "127.0.0.2", 1)
	o.await(moved + " health")
	o.await(moved + " -t t get a0 s")
	if text, err := os.ReadFile(filepath.Join(replica.Dir, "data", "node.json")); err != nil || !strings.Contains(string(text), before.Cluster.String()) {
		t.Errorf("node.json lacks the cluster UUID %v: %v\n%s", before.Cluster, err, text)
	}
}

func TestDiagnoseShowsNoStaleDecrees(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := newOperator(t, 3, onebox.Table{Name: "t", Partitions: 1, Replicas: 3})
	o.put("t", "a", 5)
	members := o.Cluster.Members("t")[0]
	primary, lagging := members[0], members[1]
	o.Cluster.Must(o.Cluster.Kill(lagging.Name))
	o.put("t", "b", 5)
	o.Cluster.Must(o.Cluster.Kill(primary.Name, members[2].Name))
	o.Cluster.Must(o.Cluster.Start(lagging.Name))
	o.awaitProblem("dead_partitions")
	row := regexp.MustCompile(regexp.QuoteMeta(primary.Address) + ` +false +\d+ +unknown +unknown`)
	if out := o.shell("ddd_diagnose"); !row.MatchString(out) {
		t.Errorf("the decrees of the dead primary are shown as known:\n%s", out)
	}
	// The partition may be listed before the restarted server has reported its copy.
	testenv.Succeeds(t, "a warning about the lagging copy", func() error {
		if out, _ := o.Try(t, "pegasus-shell ddd_diagnose -d </dev/null"); !strings.Contains(out, "lacks every write") {
			return errors.New(out)
		}
		return nil
	})
}
