package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// After the loss of a secured cluster, the application logs in with its old password. The backup is
// a policy's, and encrypted.
func TestRestoreOfClusterBringsBackUsers(t *testing.T) {
	t.Parallel()
	provider := fmt.Sprintf("[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", t.TempDir()) + backupKey(t)
	start := func(table string) *fixture.World {
		return fixture.Start(t, onebox.Options{Secure: true, Metas: 1, Replicas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider,
			Tables: []onebox.Table{{Name: table, Partitions: 1, Replicas: 1}}})
	}
	password := filepath.Join(t.TempDir(), "password")
	testenv.Must(t, os.WriteFile(password, []byte("the password of the application\n"), 0o600))
	run := func(w *fixture.World, exit int, line string, want ...string) string {
		t.Helper()
		out, got := w.Exec(t, strings.Fields(line), "")
		for _, text := range append(want, "") {
			if got != exit || !strings.Contains(out, text) {
				t.Fatalf("%s: want exit %d and %q, got %d:\n%s", line, exit, text, got, out)
			}
		}
		return out
	}
	app := "--user app --password-file " + password + " "

	old := start("orders")
	run(old, 0, "user add app --new-password-file "+password)
	run(old, 0, "grant app read orders")
	run(old, 0, "-t orders set h s value")
	run(old, 0, "add_backup_policy -p nightly -b local --all")
	testenv.Eventually(t, "the policy's backup", func() bool { return strings.Contains(run(old, 0, "ls_backups"), "complete") })

	run(old, 0, "revoke app read orders")
	run(old, 0, "restore --all --wait", "exists already") // into the running cluster
	run(old, 0, "revoke app read orders")

	anew := start("other")
	const restore = "restore --all -b local --old_cluster_name onebox "
	if out := run(anew, 0, restore+"--dry_run -j", `"name":"app read orders"`); strings.Contains(out, "SCRAM") {
		t.Errorf("the plan has a password hash:\n%s", out)
	}
	run(anew, 0, restore+"--tables_only --wait", "--tables_only leaves them out")
	if out, exit := anew.Exec(t, strings.Fields(app+"-t orders get h s"), ""); exit == 0 {
		t.Errorf("the user was restored: %s", out)
	}
	run(anew, 0, restore+"--wait", "users and grants")
	testenv.Eventually(t, "the application's read", func() bool {
		out, _ := anew.Exec(t, strings.Fields(app+"-t orders get h s"), "")
		return strings.Contains(out, `"value"`)
	})
	run(anew, 0, "ls_backup_policy", "nightly") // the new administrator has kept the password
	run(anew, 1, app+restore+"--dry_run", "lacks the right")
}
