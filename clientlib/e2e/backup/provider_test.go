package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/objstore/seaweed"
)

func TestDataThroughS3(t *testing.T) {
	t.Parallel()
	s := seaweed.Start(t)
	dataThrough(t, fmt.Sprintf("type = \"s3\"\nendpoint = %q\nregion = \"us-east-1\"\nbucket = %q\ncredentials = \"file\"\ncredentials_file = %q\n",
		s.Endpoint, s.Bucket, s.KeyFile))
}

// dataThrough loads, exports and imports a table by way of a provider with the given settings.
func dataThrough(t *testing.T, settings string) {
	const records = 5000
	extra := "[backup.provider.far]\n" + settings
	w := fixture.Start(t, onebox.Options{Metas: 1, Shards: 1, MetaExtra: extra, ReplicaExtra: extra,
		Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}, {Name: "again", Partitions: 2, Replicas: 3}}})
	text := "hash_key,sort_key,value\n"
	for i := range records {
		text += fmt.Sprintf("k%d,s,v%d\n", i, i)
	}
	dir := t.TempDir()
	file, config := filepath.Join(dir, "in.csv"), filepath.Join(dir, "shell.toml")
	shell := fmt.Sprintf("timeout = \"30s\"\nproviders = %q\n[[clusters]]\nname = \"test\"\nmetas = [%q]\n",
		filepath.Join(w.Cluster.Dir, "replica1", "replica.toml"), w.Cluster.Metas()[0])
	for name, content := range map[string]string{file: text, config: shell} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w.Env = append(w.Env, "PEGASUS_SHELL_CONFIG="+config)
	w.Script(t, "in and out", strings.Join([]string{
		"pegasus-shell -t temp bulk_files " + file + " -p far -r loads -c onebox --load",
		"pegasus-shell -t temp export far:out/temp.csv",
		"pegasus-shell -t again import far:out/temp.csv",
	}, "\n"))
	for _, table := range []string{"temp", "again"} {
		if got := fixture.Contents(t, w, table); len(got) != records || got["k77/s"] != "v77" {
			t.Errorf("%s has %d records, k77 is %q", table, len(got), got["k77/s"])
		}
	}
}
