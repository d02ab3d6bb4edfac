package files

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/format/bulkload/bulkloadtest"
	"pegasus/netcore/proto"
)

// With the manual's commands, files that a real Apache Pegasus loaded give the same records here.
// Files that it rejected are rejected and change nothing.
func TestBulkLoadPage(t *testing.T) {
	t.Parallel()
	page := fixture.Scripts(t, "operate/bulk-load.md")
	w := fixture.Start(t, onebox.Options{Shards: 2})
	w.Script(t, "making a table", page["Generate files with Spark"])
	client, err := clientlib.Dial(clientlib.Options{Metas: w.Cluster.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	table, err := client.OpenTable(t.Context(), "visits")
	if err != nil {
		t.Fatal(err)
	}
	provider := filepath.Join(w.Cluster.Dir, "backups")
	bulkloadtest.Unpack(t, provider)
	if err := os.Rename(filepath.Join(provider, bulkloadtest.Folder), filepath.Join(provider, "loads/onebox/visits")); err != nil {
		t.Fatal(err)
	}
	load := page["Load the files"]
	if out := w.Script(t, "a load for another table", "! "+load); !strings.Contains(out, "the files are for table 5") {
		t.Errorf("it says:\n%s", out)
	}
	fixture.RetargetLoad(t, provider, "loads/onebox/visits", table)

	set := func(h, s, value string) {
		t.Helper()
		if err := table.Set(t.Context(), []byte(h), []byte(s), []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	set("pre0", "s", "before")
	set("other", "", "stays")
	name := filepath.Join(provider, "loads/onebox/visits/2/1.sst")
	whole, err := os.ReadFile(name)
	if err == nil {
		err = os.WriteFile(name, make([]byte, len(whole)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if out := w.Script(t, "a damaged load", "! "+load); !strings.Contains(out, "1.sst") {
		t.Errorf("it does not say what is damaged:\n%s", out)
	}
	if got := fixture.ScanAll(t, client, "visits"); len(got) != 2 {
		t.Errorf("a damaged load has left %d records", len(got))
	}
	if err := os.WriteFile(name, whole, 0o644); err != nil {
		t.Fatal(err)
	}
	over := func() { // waits until the servers have deleted their files
		t.Helper()
		w.Script(t, "waiting", "until { pegasus-shell query_bulk_load_status visits --json || true; } | grep '\"is_bulk_loading\": *false'; do sleep 0.2; done")
	}
	over()

	if out := w.Script(t, "loading", load); !strings.Contains(out, proto.BulkLoadSucceed.String()) {
		t.Errorf("it does not say how it ended:\n%s", out)
	}
	hexed := func(h, s string) string { return hex.EncodeToString([]byte(h)) + "/" + hex.EncodeToString([]byte(s)) }
	want := map[string]string{hexed("other", ""): hex.EncodeToString([]byte("stays"))}
	var some []bulkloadtest.Record
	for _, r := range bulkloadtest.Records(t) {
		if r.Visible {
			want[hexed(r.HashKey, r.SortKey)] = hex.EncodeToString([]byte(r.Value))
			some = append(some, r)
		}
	}
	equal := func(when string) {
		t.Helper()
		got := fixture.ScanAll(t, client, "visits")
		for k, v := range want {
			if got[k] != v {
				t.Errorf("%s: record %s is %.40s, want %.40s", when, k, got[k], v)
			}
		}
		if len(got) != len(want) || len(want) < 400 {
			t.Errorf("%s: %d records, want %d", when, len(got), len(want))
		}
	}
	equal("loaded")

	// With ingest_behind, only keys that were neither written nor deleted are loaded.
	over()
	w.Script(t, "allowing it", "pegasus-shell -t visits set_app_envs rocksdb.allow_ingest_behind true")
	changed, deleted := some[0], some[1]
	set(changed.HashKey, changed.SortKey, "changed")
	want[hexed(changed.HashKey, changed.SortKey)] = hex.EncodeToString([]byte("changed"))
	if err := table.Del(t.Context(), []byte(deleted.HashKey), []byte(deleted.SortKey)); err != nil {
		t.Fatal(err)
	}
	delete(want, hexed(deleted.HashKey, deleted.SortKey))
	w.Script(t, "loading behind", page["Keep existing records"])
	equal("loaded behind")
}
