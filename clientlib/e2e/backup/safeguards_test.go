package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// nasWorld is a cluster whose servers each reach the provider "nas" through a symbolic link, so
// that a test can unmount it on a single server.
type nasWorld struct {
	*fixture.World
	nas string
}

func newNASWorld(t *testing.T) *nasWorld {
	const provider = "[backup.provider.nas]\ntype = \"local_service\"\nroot = \"nas\"\n"
	w := &nasWorld{fixture.Start(t, onebox.Options{Metas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider}), t.TempDir()}
	for _, server := range []string{"meta1", "replica1", "replica2", "replica3"} {
		w.mount(t, server, w.nas)
	}
	return w
}

func (w *nasWorld) mount(t *testing.T, server, dir string) {
	t.Helper()
	link := filepath.Join(w.Cluster.Dir, server, "nas")
	if err := errors.Join(os.Symlink(dir, link+".new"), os.Rename(link+".new", link)); err != nil {
		t.Fatal(err)
	}
}

// bulkFiles returns the command that makes a bulk load of CSV rows below a root.
func (w *nasWorld) bulkFiles(t *testing.T, table, root, rows string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "rows.csv")
	if err := os.WriteFile(file, []byte("hash_key,value\n"+rows), 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("pegasus-shell -t %s bulk_files %s -p nas -r %s -c onebox --config %s/replica1/replica.toml", table, file, root, w.Cluster.Dir)
}

func numberedRows(n int, value string) string {
	var rows strings.Builder
	for i := range n {
		fmt.Fprintf(&rows, "job%d,%s\n", i, value)
	}
	return rows.String()
}

// Operator mistakes and awkward data around backups and bulk loads, on one cluster.
func TestBackupAndLoadSafeguards(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := newNASWorld(t)
	w.Script(t, "tables", "pegasus-shell create one -p 1\npegasus-shell create two -p 2\npegasus-shell create hosts -p 4")
	t.Run("unknown archive provider", func(t *testing.T) {
		w.Fails(t, "pegasus-shell -t one set_app_envs backup.archive nsa", `no backup provider "nsa"`)
		w.Fails(t, "pegasus-shell create archived -p 1 -e backup.archive=nsa", `no backup provider "nsa"`)
	})
	t.Run("split beyond capacity", func(t *testing.T) {
		w.Fails(t, "pegasus-shell split two --to 131072 --yes", "too many partitions")
		w.Succeeds(t, "pegasus-shell query_split two", "is not being split")
	})
	t.Run("misplaced records", w.misplacedRecords)
	t.Run("policy after rename and merge", func(t *testing.T) {
		w.Script(t, "renaming and merging", fixture.PostponePolicy(`pegasus-shell add_backup_policy -p nightly -b nas -a two -s 02:30
			pegasus-shell disable_backup_policy -p nightly
			pegasus-shell rename two deux
			pegasus-shell merge deux --to 1 --yes`))
		client, err := w.Cluster.Client()
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		merged, err := client.OpenTable(t.Context(), "deux")
		if err != nil {
			t.Fatal(err)
		}
		w.Succeeds(t, "pegasus-shell ls_backup_policy", fmt.Sprintf(" {%d} ", merged.ID()))
	})
	t.Run("unmounted provider", w.unmountedProvider)
	t.Run("files replaced during a load", w.replacedFiles)
	t.Run("records that look like an encryption header", w.markerInRecords)
}

func (w *nasWorld) misplacedRecords(t *testing.T) {
	w.Script(t, "files", w.bulkFiles(t, "two", "loads", numberedRows(50, "v")))
	out := w.Script(t, "a load with the files of partition 0 in both partitions", fmt.Sprintf(`cd %s/loads/onebox/two
		rm -r 1
		cp -r 0 1
		pegasus-shell start_bulk_load two -p nas -r loads -c onebox --wait
		pegasus-shell clear_bulk_load two`, w.nas))
	if n := w.CountRecords(t, "two"); n < 2 || !strings.Contains(out, fmt.Sprintf(" %d records were left out", n)) {
		t.Errorf("%d records were misplaced:\n%s", n, out)
	}
}

func (w *nasWorld) unmountedProvider(t *testing.T) {
	w.Script(t, "a backup", "pegasus-shell -t hosts set k s v\npegasus-shell backup hosts nas --wait")
	mountPoint := t.TempDir()
	w.mount(t, "replica3", mountPoint)
	defer w.mount(t, "replica3", w.nas)
	for _, command := range []string{
		"pegasus-shell restore -a hosts -n copy --wait",
		"pegasus-shell restore -a hosts -n copy --wait --skip_bad_partition",
		"pegasus-shell backup hosts nas --wait",
	} {
		if out := w.Fails(t, command, "not mounted on this server"); strings.Contains(out, "damaged") {
			t.Errorf("the backup is called damaged:\n%s", out)
		}
	}
	if files, err := os.ReadDir(mountPoint); err != nil || len(files) > 0 {
		t.Errorf("the mount point has %v, %v", files, err)
	}
}

func (w *nasWorld) replacedFiles(t *testing.T) {
	w.Script(t, "files", w.bulkFiles(t, "one", "loads", "k,monday\n")+"\n"+w.bulkFiles(t, "one", "newer", "k,tuesday\n"))
	w.mount(t, "replica3", filepath.Join(w.nas, "missing")) // it waits while the others fetch
	defer w.mount(t, "replica3", w.nas)
	w.Script(t, "starting", "pegasus-shell start_bulk_load one -p nas -r loads -c onebox")
	testenv.Eventually(t, "two members to have the files", func() bool {
		return strings.Count(w.Script(t, "status", "pegasus-shell query_bulk_load_status one -i 0 -d -j"), `"download_progress":100`) == 2
	})
	w.Fails(t, w.bulkFiles(t, "one", "loads", "k,tuesday\n")+" --overwrite", "is being loaded")

	w.Script(t, "replacing the files", fmt.Sprintf("cd %s\nrm -r loads/onebox/one\nmv newer/onebox/one loads/onebox", w.nas))
	w.mount(t, "replica3", w.nas)
	testenv.Eventually(t, "the load to fail", func() bool {
		return strings.Contains(w.Script(t, "jobs", "pegasus-shell jobs"), "the files were replaced after the load began")
	})
	if n := w.CountRecords(t, "one"); n != 0 {
		t.Fatalf("the failed load has left %d records", n)
	}

	// The next load is ingested beside a compaction that moves files to another level.
	w.Script(t, "loading again", `pegasus-shell -t one set k "" sunday
		pegasus-shell start_manual_compact one --target_level 3
		pegasus-shell start_bulk_load one -p nas -r loads -c onebox --wait`)
	w.Succeeds(t, "pegasus-shell query_bulk_load_status one -j", `"is_bulk_loading":false`)
	w.Succeeds(t, `pegasus-shell -t one get k ""`, "tuesday")
}

// markerInRecords gives the servers keys after they have written plain files and a plain backup.
func (w *nasWorld) markerInRecords(t *testing.T) {
	const records = 4000
	file, key := filepath.Join(w.Tmp, "hosts.csv"), filepath.Join(w.Tmp, "key")
	err := errors.Join(
		os.WriteFile(file, []byte("hash_key,value\n"+numberedRows(records, "pegasus1.example.com")), 0o600),
		os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	w.Script(t, "plain files", "pegasus-shell -t hosts del k s\npegasus-shell -t hosts import "+file+"\npegasus-shell backup hosts nas --wait")
	servers := []string{"replica1", "replica2", "replica3"}
	for _, server := range servers {
		w.Script(t, "keys", fmt.Sprintf(`printf '\n[encryption]\nat_rest = "on"\nmaster_key = "%s"\nbackup_key = "%[1]s"\n' >> %s/%s/replica.toml`,
			key, w.Cluster.Dir, server))
	}
	if err := errors.Join(w.Cluster.Kill(servers...), w.Cluster.Start(servers...)); err != nil {
		t.Fatal(err)
	}
	w.Script(t, "restoring the plain backup", "pegasus-shell restore -a hosts -n restored --wait")
	for _, table := range []string{"hosts", "restored"} {
		if n := w.CountRecords(t, table); n != records {
			t.Errorf("table %s has %d records, want %d", table, n, records)
		}
	}
	for _, server := range servers {
		if log, err := os.ReadFile(filepath.Join(w.Cluster.Dir, server, "replica.log")); err != nil || strings.Contains(string(log), "header of an encrypted") {
			t.Errorf("%s took a plain file for an encrypted one (%v)", server, err)
		}
	}
}
