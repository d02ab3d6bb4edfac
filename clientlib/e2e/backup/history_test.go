package backup

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// hashKeys lists the hash keys of a table in order.
func hashKeys(t *testing.T, w *fixture.World, table string) string {
	t.Helper()
	client, err := w.Cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var keys []string
	for key := range fixture.ScanAll(t, client, table) {
		hashKey, err := hex.DecodeString(strings.Split(key, "/")[0])
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, string(hashKey))
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
}

// restores checks which hash keys table t gets back. It waits for an archive that is behind.
func restores(t *testing.T, w *fixture.World, name, options, want string) {
	t.Helper()
	testenv.Eventually(t, "the archive to reach the moment", func() bool {
		out, err := w.Try(t, "pegasus-shell restore -a t -b local --wait -n "+name+" "+options)
		if err != nil && !strings.Contains(out, "does not go that far") && !strings.Contains(out, "nothing is archived") {
			t.Fatalf("restore %s: %v\n%s", options, err, out)
		}
		return err == nil
	})
	if got := hashKeys(t, w, name); got != want {
		t.Errorf("restore %s gives %q, want %q", options, got, want)
	}
}

// Production, a restore drill and production's replacement have the same configuration. Each
// restores from the intended history.
func TestClustersShareBackupRoot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	provider := fmt.Sprintf("[backup]\narchive_interval = \"1s\"\n[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", dir)
	start := func(tables ...onebox.Table) *fixture.World {
		return fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider, Tables: tables})
	}
	now := func() string { return time.Now().Format(time.RFC3339Nano) }

	production := start(onebox.Table{Name: "t", Partitions: 2, Replicas: 1}, onebox.Table{Name: "unarchived", Partitions: 1, Replicas: 1})
	production.Script(t, "production", `pegasus-shell -t t set_app_envs backup.archive local
		pegasus-shell -t t set a s v
		pegasus-shell -t unarchived set u s v
		pegasus-shell backup --all local --wait
		pegasus-shell -t t set b s v`)
	beforeDrill := now()
	// As after an upgrade, the root has backups and no owner. Production must keep it.
	production.Script(t, "claiming the root again", "rm "+dir+"/onebox/cluster_uuid\npegasus-shell backup unarchived local --wait")

	drill := start()
	drill.Script(t, "the drill", `pegasus-shell restore --all -b local --old_cluster_name onebox --wait
		pegasus-shell backup t local --wait
		pegasus-shell -t t set drill s v
		pegasus-shell backup t local --wait
		pegasus-shell -t t set drill2 s v`)
	production.Script(t, "a write during the drill", "pegasus-shell -t t set c s v")
	duringDrill := now()
	restores(t, drill, "own", "--time "+duringDrill, "a drill drill2")
	restores(t, production, "newest", "", "a")
	restores(t, production, "moment", "--time "+duringDrill, "a b c")
	production.Succeeds(t, "pegasus-shell ls_backups local", "later cluster")
	if err := production.Cluster.Kill("meta1", "replica1"); err != nil {
		t.Fatal(err)
	}

	replacement := start()
	page := fixture.Scripts(t, "operate/backup.md")["Restore a whole cluster to a point in time"]
	at := func(moment string) string { return strings.Replace(page, "2026-12-01T10:15:00", moment, 1) }
	replacement.Fails(t, at(now()), "if that cluster is lost this is the last moment", "--exclude unarchived --time ")
	replacement.Fails(t, at(duringDrill), "table unarchived: ", "nothing was started")
	if out := replacement.Succeeds(t, at("latest --exclude unarchived --dry_run")+"pegasus-shell jobs -j"); strings.Contains(out, `"restore"`) {
		t.Errorf("a restore has started:\n%s", out)
	}
	replacement.Succeeds(t, at("latest --exclude unarchived"), "--exclude names it", "has a newer backup")
	replacement.Succeeds(t, at("latest --exclude unarchived"), "exists already")
	replacement.Fails(t, at(beforeDrill+" --exclude unarchived"), "table t: it was restored to another moment")
	replacement.Fails(t, "pegasus-shell restore --all -b local --old_cluster_name onebox", "table t: it was restored to another moment")
	replacement.Script(t, "the rest", "pegasus-shell restore -a unarchived -b local --wait")
	if got := hashKeys(t, replacement, "t") + " " + hashKeys(t, replacement, "unarchived"); got != "a b c u" {
		t.Errorf("the replacement has %q", got)
	}
	restores(t, replacement, "earlier", "--time "+beforeDrill, "a b")
	choices := replacement.Fails(t, "pegasus-shell restore -a t -b local -n either --time "+duringDrill, "--old_cluster_uuid")
	uuid := regexp.MustCompile(`([0-9a-f]{32}) +in onebox,`).FindStringSubmatch(choices)
	if uuid == nil {
		t.Fatalf("production is not offered:\n%s", choices)
	}
	restores(t, replacement, "chosen", "--time "+duringDrill+" --old_cluster_uuid "+uuid[1], "a b c")
	restores(t, replacement, "last", "--time latest --old_cluster_uuid "+uuid[1], "a b c")

	// Without its UUIDs, the history of production is one of an earlier release.
	replacement.Script(t, "removing the UUIDs", "cd "+dir+"/onebox\nrm cluster_uuid archive/*.uuid [0-9]*/*/meta/app_uuid")
	restores(t, replacement, "unmarked", "--time "+duringDrill+" --old_cluster_uuid none", "a b c")
}
