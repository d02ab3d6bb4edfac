//go:build system

package boottime

import (
	"os"
	"os/exec"
	"testing"
)

// TestNanosAfterSleep does it where the machine seems to have slept for 1000 s, so that no other
// clock says the same.
func TestNanosAfterSleep(t *testing.T) {
	slept := []string{"--user", "--map-root-user", "--time", "--boottime", "1000", "--fork"}
	if out, err := exec.Command("unshare", append(slept, "true")...).CombinedOutput(); err != nil {
		t.Skipf("needs a time namespace: %v %s", err, out)
	}
	if out, err := exec.Command("unshare", append(slept, os.Args[0], "-test.run=^TestNanos$")...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
