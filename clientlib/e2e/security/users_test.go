package security

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
)

// With authentication required, shell commands need only the granted permissions, and a denial
// names the missing one.
func TestUsers(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Secure: true, Metas: 1, Replicas: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}}})
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("of ann\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ann := []string{"--user", "ann", "--password-file", password}
	for _, c := range []struct {
		as         []string
		line, says string
		code       int
	}{
		{nil, "grant ann read,write,create,list shop.*", "note: there is no user ann yet", 0},
		{nil, "grant * read shop", "note: there is no table shop yet", 0},
		{nil, "user add ann --new-password-file " + password, "user ann was added", 0},
		{nil, "revoke * read,write *", "has lost", 0},
		{nil, "grant ann read temp", "ann was granted read on temp", 0},
		{ann, "create shop.orders -r 1", "succeeded", 0},
		{ann, "-t shop.orders set a b c", "OK", 0},
		{ann, "-t shop.orders get a b", `"c"`, 0},
		{ann, "ls", "shop.orders", 0},
		{ann, "-t temp set a b c", "user ann has no right to do this", 1},
		{ann, "create other -r 1", `ann lacks the right "create" on other`, 1},
		{ann, "drop shop.orders -y", "user ann has no right to do this", 1},
		{ann, "grant ann all *", "ann lacks the right", 1},
	} {
		out, code := w.Exec(t, append(append([]string{}, c.as...), strings.Fields(c.line)...), "")
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%s %s: [exit %d] %s, want %q", c.as, c.line, code, out, c.says)
		}
		if strings.HasPrefix(c.says, "ann was granted") && strings.Contains(out, "note") {
			t.Errorf("%s: %s", c.line, out)
		}
	}
}
