package security

import (
	"strings"
	"testing"
)

func TestPasswordRules(t *testing.T) {
	t.Parallel()
	w := newAuditedWorld(t, "min_password_length = 10")
	short := " --new-password-file " + w.secretFile("caf\u00e9 no 9")
	for _, line := range []string{"user add ann web" + short, "user passwd root" + short} {
		if out := w.shell(1, line); !strings.Contains(out, "at least 10 characters") {
			t.Errorf("%s: %s", line, out)
		}
	}
	if out := w.shell(0, "user ls"); strings.Contains(out, "ann") {
		t.Errorf("a refused user was added:\n%s", out)
	}
	w.shell(0, "user add a:b --new-password-file "+w.secretFile("cafe\u0301: no 10"))
	w.shell(0, "grant a:b settings --cluster")
	for _, address := range []string{w.Cluster.Metas()[0], w.Cluster.Replicas()[0]} {
		w.get(200, "a:b", "caf\u00e9: no 10", address+"/configs")
	}
}
