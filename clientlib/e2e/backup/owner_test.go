package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
)

// The shell's backup and restore need no more than the control permission on their tables.
func TestTableOwnerBacksUpAndRestores(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Secure: true, Metas: 1, Replicas: 1, Tables: []onebox.Table{
		{Name: "secret", Partitions: 1, Replicas: 1}, {Name: "mine.a", Partitions: 1, Replicas: 1},
	}})
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("the password of the owner\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	owner := "--user owner --password-file " + password + " "
	for _, step := range []struct {
		line, want string
		exit       int
	}{
		{"user add owner --new-password-file " + password, "added", 0},
		{"grant owner control mine.*", "granted", 0},
		{"-t mine.a set h s value", "OK", 0},
		{"backup --all local --wait", "complete", 0},
		{owner + "restore -a mine.a -n mine.b -b local --wait", "done", 0},
		{"-t mine.b get h s", "value", 0},
		{owner + "backup mine.a,mine.b local --wait", "complete", 0},
		{owner + "ls_backups", "mine.a", 0},
		{owner + "jobs", "", 0},
		{owner + "backup mine.a local elsewhere", "lacks the right", 1},
		{owner + "backup mine.a,secret local", "lacks the right", 1},
		{owner + "backup --all local", "lacks the right", 1},
		{owner + "restore -a secret -n mine.c", "no complete backup", 1},
		{owner + "restore -a mine.a -n mine.c --dry_run", "[plan]", 0},
		{owner + "restore -a mine.a -n other --dry_run", "lacks the right", 1},
		{owner + "restore -a mine.a -n other", "lacks the right", 1},
	} {
		out, exit := w.Exec(t, strings.Fields(step.line), "")
		leaks := strings.HasPrefix(step.line, owner) && exit == 0 && strings.Contains(out, "secret")
		if exit != step.exit || !strings.Contains(out, step.want) || leaks {
			t.Errorf("%s: [exit %d] %s, want %q", step.line, exit, out, step.want)
		}
	}
}
