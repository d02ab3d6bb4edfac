package files

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
)

// The manual's bulk_files commands load the same records as an import would.
func TestBulkFilesPage(t *testing.T) {
	t.Parallel()
	page := fixture.Scripts(t, "operate/bulk-load.md")["Generate and load files on one machine"]
	w := fixture.Start(t, onebox.Options{Shards: 2})
	dir := t.TempDir()
	want := map[string]string{}
	var users strings.Builder
	users.WriteString("hash_key,sort_key,value,expires\n")
	add := func(h, s, value, expires string) {
		fmt.Fprintf(&users, "%s,%s,%s,%s\n", h, s, value, expires)
		if expires != "2020-01-01" {
			want[hex.EncodeToString([]byte(h))+"/"+hex.EncodeToString([]byte(s))] = hex.EncodeToString([]byte(value))
		}
	}
	for i := range 3000 {
		add(fmt.Sprintf("user%d", i%700), fmt.Sprintf("Zoë%d", i%5), fmt.Sprintf("value %d", i), []string{"", "2100-12-31"}[i%2])
	}
	users.WriteString("gone,,replaced by an expired row,\n")
	add("gone", "", "long ago", "2020-01-01")
	add("user1", "Zoë1", "the last one counts", "")

	// As on a default local cluster, the shell's configuration names no providers.
	settings := filepath.Join(dir, "shell.toml")
	text := fmt.Sprintf("timeout = \"30s\"\n[[clusters]]\nname = \"test\"\nmetas = [%q]\n", w.Cluster.Metas()[0])
	for name, content := range map[string]string{settings: text, filepath.Join(dir, "users.csv"): users.String()} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w.Env = append(w.Env, "PEGASUS_SHELL_CONFIG="+settings, "TMPDIR="+dir)

	out := w.Script(t, "making and loading", "cd "+dir+"\n"+page)
	if !strings.Contains(out, fmt.Sprintf("%d records in 4 files", len(want))) || !strings.Contains(out, "1 had expired") {
		t.Errorf("it says:\n%s", out)
	}
	client, err := w.Cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	got := fixture.ScanAll(t, client, "users")
	for k, v := range want {
		if got[k] != v {
			t.Errorf("record %s is %s, want %s", k, got[k], v)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d records, want %d", len(got), len(want))
	}

	// An invalid row fails the command and leaves the provider's files unchanged.
	if err := os.WriteFile(filepath.Join(dir, "bad.csv"), []byte("hash_key,value\n,x\nok,y\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	again := "pegasus-shell -t users bulk_files " + dir + "/bad.csv -p local -r loads -c onebox --overwrite --config " +
		filepath.Join(w.Cluster.Dir, "replica1", "replica.toml")
	if out, err := w.Try(t, again); err == nil || !strings.Contains(out, "bad.csv:2: the hash key is empty") {
		t.Errorf("%v:\n%s", err, out)
	}
	if files, err := filepath.Glob(filepath.Join(w.Cluster.Dir, "backups/loads/onebox/users/*/1.sst")); err != nil || len(files) != 4 {
		t.Errorf("there are %v, %v", files, err)
	}
	// With --rejects the valid rows are loaded, and the exit code is 5.
	if out, err := w.Try(t, again+" --rejects "+dir+"/rejects.csv || [ $? = 5 ]"); err != nil || !strings.Contains(out, "1 record in 4 files") {
		t.Errorf("%v:\n%s", err, out)
	}
	if rejects, err := os.ReadFile(filepath.Join(dir, "rejects.csv")); err != nil || !strings.Contains(string(rejects), "the hash key is empty") {
		t.Errorf("%s, %v", rejects, err)
	}
	// The shell gets the write limit from the servers, and a larger record fails each command
	// before it writes.
	large := filepath.Join(dir, "large.csv")
	if err := os.WriteFile(large, []byte("hash_key,value\nfirst,1\nlarge,"+strings.Repeat("x", 1<<20)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"import --dry_run", "import", "bulk_files -p local -r large -c onebox"} {
		out, err := w.Try(t, "pegasus-shell -t users "+command+" "+large)
		if err == nil || !strings.Contains(out, "large.csv:3: the record is too large") || strings.Contains(out, "was assumed") {
			t.Errorf("%s: %v:\n%.500s", command, err, out)
		}
	}
	if got := fixture.ScanAll(t, client, "users"); len(got) != len(want) {
		t.Errorf("%d records after refused imports, want %d", len(got), len(want))
	}
	// Records with an empty hash key can be imported, and cleared.
	w.Script(t, "clearing", `printf 'hash_key,sort_key,value,encoding\n,a,1,hashkey=empty\n,b,2,hashkey=empty\n,c,3,hashkey=empty\n,d,4,hashkey=empty\n,e,5,hashkey=empty\n' |
pegasus-shell -t users import - | grep 'read as rfc4180' && pegasus-shell -t users clear_data --yes`)
	if got := fixture.ScanAll(t, client, "users"); len(got) != 0 {
		t.Errorf("%d records after clear_data", len(got))
	}
	// Nothing is left among the temporary files.
	if left, err := filepath.Glob(filepath.Join(dir, "*pegasus*")); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
