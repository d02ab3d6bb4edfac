package backup

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// The scripts of the backup page restore a table and a whole cluster.
func TestBackupPage(t *testing.T) {
	t.Parallel()
	all := fixture.Scripts(t, "operate/backup.md")
	// Both clusters have the tables of `make onebox`.
	w := fixture.Start(t, onebox.Options{Shards: 2, SpreadDatabase: true})
	if out := w.Script(t, "a table", all["Restore a table"]); !strings.Contains(out, "Ada") {
		t.Errorf("the record has not come back:\n%s", out)
	}
	if out := w.Script(t, "a policy", fixture.PostponePolicy(all["Scheduled backups"])); !strings.Contains(out, "nightly") {
		t.Errorf("no policy:\n%s", out)
	}
	w.Script(t, "the archive", all["Point-in-time restore"])
	before, after, ok := strings.Cut(all["Restore a whole cluster"], "# ... the cluster is gone, and a new one runs ...\n")
	if !ok {
		t.Fatal("the page does not say when the cluster is gone")
	}
	w.Succeeds(t, "pegasus-shell -t db0 SET greeting hello", "OK")
	w.Script(t, "the whole cluster", before)
	w.Script(t, "a newer backup, of one table", "pegasus-shell -t temp set user2 name Grace\npegasus-shell backup temp local --wait")
	provider := fmt.Sprintf("[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", filepath.Join(w.Cluster.Dir, "backups"))
	anew := fixture.Start(t, onebox.Options{Shards: 1, SpreadDatabase: true, MetaExtra: provider, ReplicaExtra: provider})
	// Without the first lines, which drop the conflicting tables, the restore starts nothing.
	out, err := anew.Try(t, after[strings.LastIndex(strings.TrimSpace(after), "\n"):])
	if err == nil || !strings.Contains(out, "table temp: an empty table has this name") {
		t.Errorf("the names are taken: %v\n%s", err, out)
	}
	anew.Script(t, "a new cluster", after)
	anew.Succeeds(t, "pegasus-shell -t temp get user2 name", "Grace")
	anew.Succeeds(t, "pegasus-shell -t db0 GET greeting", "hello")
	if here, there := backupSizes(t, w, ""), backupSizes(t, anew, "local onebox"); len(here) < 4 || !maps.Equal(here, there) {
		t.Errorf("the cluster that made the backups says %v, another one %v", here, there)
	}
	if out := anew.Script(t, "the record", "pegasus-shell -t temp get user1 name\npegasus-shell ls_backup_policy"); !strings.Contains(out, "Ada") || !strings.Contains(out, "nightly") {
		t.Errorf("in the new cluster:\n%s", out)
	}
}

// backupSizes lists complete backups with their bytes.
func backupSizes(t *testing.T, w *fixture.World, where string) map[string]int64 {
	t.Helper()
	var list struct {
		Backups []struct {
			ID     string `json:"backup_id"`
			Status string
			Bytes  int64
		}
	}
	if err := json.Unmarshal([]byte(w.Script(t, "the backups", "pegasus-shell ls_backups -j "+where)), &list); err != nil {
		t.Fatal(err)
	}
	sizes := map[string]int64{}
	for _, b := range list.Backups {
		sizes[b.ID] = b.Bytes
		if b.Status != "complete" || b.Bytes == 0 {
			t.Errorf("%+v", b)
		}
	}
	return sizes
}

// A table is restored to a point in time, whatever has happened to it since. Backups and the
// archive are encrypted.
func TestRestoreTime(t *testing.T) {
	t.Parallel()
	provider := fmt.Sprintf("[backup]\narchive_interval = \"1s\"\n[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", t.TempDir())
	w := fixture.Start(t, onebox.Options{Shards: 1, MetaExtra: provider, ReplicaExtra: provider + backupKey(t)})
	w.Script(t, "the archive and a backup", "pegasus-shell -t temp set_app_envs backup.archive local\npegasus-shell -t temp set user1 name Ada")
	archived := func() bool {
		parts, err := filepath.Glob(filepath.Join(strings.Split(provider, `"`)[5], "onebox/archive/1/*"))
		return err == nil && len(parts) == 8
	}
	testenv.Eventually(t, "an archive of every partition", archived)
	w.Script(t, "a backup", "pegasus-shell backup temp local --wait\npegasus-shell -t temp set user1 name Grace")
	time.Sleep(time.Second) // moments are named to the second
	moment := time.Now().Add(time.Second).Truncate(time.Second)
	time.Sleep(time.Until(moment) + time.Second)
	w.Script(t, "a mistake", "pegasus-shell -t temp del user1 name")
	restore := "pegasus-shell restore -a temp -n before --wait --time " + moment.Format("2006-01-02T15:04:05")
	testenv.Eventually(t, "the archive to go that far", func() bool { _, err := w.Try(t, restore); return err == nil })
	if out := w.Script(t, "the record", "pegasus-shell -t before get user1 name"); !strings.Contains(out, "Grace") {
		t.Errorf("at %v it was %s", moment, out)
	}
}

// apacheRecord is a record that a table of Apache Pegasus had.
type apacheRecord struct {
	HashKey string `json:"hash_key"`
	SortKey string `json:"sort_key"`
	Value   string `json:"value"`
	Expires int64  `json:"expire_unix"`
}

func apacheRecords(t *testing.T) (all []apacheRecord) {
	t.Helper()
	f, err := os.Open("testdata/apache-backup/records.jsonl.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for d := json.NewDecoder(z); ; {
		var r apacheRecord
		if err := d.Decode(&r); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, r)
	}
}

// A backup made by a real Apache Pegasus server is restored record by record, also with another
// partition count. A corrupt one is rejected unless corrupt partitions are to be skipped.
func TestApacheBackup(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Shards: 1})
	provider := filepath.Join(w.Cluster.Dir, "backups")
	w.Script(t, "unpacking", "tar -xzf testdata/apache-backup/backup.tar.gz -C "+provider)
	const restore = "pegasus-shell restore -b local --old_cluster_name apache -a temp --wait "
	w.Script(t, "restoring", restore+"-n same\n"+restore+"-n more --partition_count 12")
	client, err := clientlib.Dial(clientlib.Options{Metas: w.Cluster.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	want := map[string]string{}
	for _, r := range apacheRecords(t) {
		if r.Expires == 0 || r.Expires > time.Now().Unix() { // some expired an hour after the backup
			want[r.HashKey+"/"+r.SortKey] = r.Value
		}
	}
	for _, name := range []string{"same", "more"} {
		got := fixture.ScanAll(t, client, name)
		if len(want) < 100 || !maps.Equal(got, want) {
			t.Errorf("%s has %d records, %d are wanted", name, len(got), len(want))
		}
	}

	// An export of the backup needs no cluster.
	exported := filepath.Join(w.Tmp, "backup.csv.zst")
	w.Script(t, "exporting", "PEGASUS_SHELL_CONFIG= PEGASUS_METAS=127.0.0.1:1 pegasus-shell export "+exported+" --backup "+provider+"/apache/1*")
	if got := fixture.RecordsIn(t, exported); !maps.Equal(got, want) {
		t.Errorf("the export of the backup has %d records, %d are wanted", len(got), len(want))
	}

	files, err := filepath.Glob(filepath.Join(provider, "apache/*/temp_2/3/chkpt_*/*.sst"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	if err := os.Truncate(files[0], 10); err != nil {
		t.Fatal(err)
	}
	out := w.Script(t, "a damaged backup", "! "+restore+"-n damaged\n"+restore+"-n rest --skip_bad_partition")
	if !strings.Contains(out, "partition 3") {
		t.Errorf("it does not say what is damaged:\n%s", out)
	}
}
