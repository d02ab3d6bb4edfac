//go:build system

package scenario

import (
	"bytes"
	"os/exec"
	"testing"

	"pegasus/conf/onebox"
)

// The scenario is strict, so its reads have found every record that they asked for.
func TestStorageScenario(t *testing.T) {
	t.Parallel()
	var stdout, stderr bytes.Buffer
	if err := run(t.Context(), []string{
		"--storage", "1,1024", "--size", "2", "--settle", "0", "--servers", "1", "--steady", "--bin", onebox.Daemons(t),
	}, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	out, stores := stdout.String(), 1
	t.Log("\n" + out)
	if _, err := exec.LookPath("kvrocks"); err == nil {
		stores += len(kvrocksVariants)
	} else {
		wantRows(t, out, `not measured: .*kvrocks.*`, 1)
	}
	for _, size := range []string{"1KiB", "1MiB"} {
		wantRows(t, out, size+`, .* (load|overwrite)( +[0-9.]+){5}`, 2*stores)
		wantRows(t, out, size+`, .* read +- +-( +[0-9.]+){3}`, stores)
	}
}
