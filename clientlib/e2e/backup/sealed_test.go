package backup

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// backupKey creates a backup key and returns the configuration section that uses it.
func backupKey(t *testing.T) string {
	t.Helper()
	key := filepath.Join(t.TempDir(), "backup.key")
	if err := os.WriteFile(key, []byte(strings.Repeat("5a", 32)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("[encryption]\nbackup_key = %q\n", key)
}

// TestSealedBackup takes a backup with its own key to another cluster: the restore reports that it
// waits for the key, and continues when the server has it.
func TestSealedBackup(t *testing.T) {
	t.Parallel()
	media := t.TempDir()
	provider := fmt.Sprintf("[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", media)
	sealed := backupKey(t)
	small := func(replicaExtra string) *fixture.World {
		return fixture.Start(t, onebox.Options{
			Metas: 1, Replicas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider + replicaExtra,
			Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}},
		})
	}

	here := small(sealed)
	here.Script(t, "a backup", "pegasus-shell -t temp set user1 name 'Ada Lovelace'\npegasus-shell backup temp local --wait")
	files := 0
	err := filepath.WalkDir(media, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		files++
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte("Lovelace")) {
			t.Errorf("%s can be read by everybody", path)
		}
		return err
	})
	if err != nil || files == 0 {
		t.Fatalf("%d files, %v", files, err)
	}

	there := small("")
	there.Script(t, "a restore", "pegasus-shell restore -a temp -b local -n back")
	testenv.Eventually(t, "the job to name the key", func() bool {
		return strings.Contains(there.Script(t, "the jobs", "pegasus-shell jobs"), "encryption.backup_key")
	})
	server, err := there.Cluster.Node("replica1")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(server.Config())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(server.Config(), append(text, sealed...), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := there.Cluster.Restart("replica1"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the record", func() bool {
		out, _ := there.Try(t, "pegasus-shell -t back get user1 name")
		return strings.Contains(out, "Ada Lovelace")
	})
}
