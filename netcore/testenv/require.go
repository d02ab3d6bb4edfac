package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// Root returns the top folder of the checkout, joined with elements.
func Root(elements ...string) string {
	return filepath.Join(append([]string{root}, elements...)...)
}

var root = findRoot()

// findRoot searches from the working directory if -trimpath has removed the path of this file.
func findRoot() string {
	_, file, _, _ := runtime.Caller(0)
	if filepath.IsAbs(file) {
		return filepath.Join(filepath.Dir(file), "..", "..")
	}
	dir, _ := os.Getwd() // without it, the caller's error names a relative path
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

// Tests and the processes they start find the programs that .ci/deps has unpacked, also under a
// plain `go test`. Installed programs come first.
func init() {
	_ = os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:"+Root(".cache", "bin"))
}

// EnvQuickTier is set by `make test`, whose tests must not depend on an installed program.
const EnvQuickTier = "PEGASUS_QUICK_TIER"

// Program returns the path of a program that .ci/deps provides, or ends the test as Missing does.
// Where .ci/deps has recorded that this machine cannot install it, the test is always skipped.
func Program(t testing.TB, name string) string {
	t.Helper()
	if os.Getenv(EnvQuickTier) != "" {
		t.Fatalf("the test needs %s, so its file needs the build tag system", name)
	}
	path, err := exec.LookPath(name)
	if err == nil {
		return path
	}
	if reason, err := os.ReadFile(Root(".cache", "unavailable", name)); err == nil {
		t.Skipf("%s is not installed: %s", name, strings.TrimSpace(string(reason)))
	}
	Missing(t, name, Install)
	return ""
}

// Install is the remedy for everything that .ci/deps provides.
const Install = "run `sh .ci/deps test`"

// Missing ends a test that needs a program which is not installed. With CI=true the test fails, so
// that a broken installation step cannot silently switch tests off; otherwise it is skipped.
//
// For a capability that cannot be installed, such as the right to mount, call t.Skip.
func Missing(t testing.TB, name, remedy string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("%s is not installed, and CI=true requires it: %s", name, remedy)
	}
	t.Skipf("%s is not installed: %s", name, remedy)
}

// Integration leaves a test out of runs with -short, such as that of the race detector in
// `make test-system`. onebox.Start has the same effect.
func Integration(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("integration test: runs without -short")
	}
}
