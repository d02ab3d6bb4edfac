//go:build system

package scenario

import (
	"bytes"
	"testing"

	"pegasus/conf/onebox"
)

// The scenario fails if a command is refused or a read finds no value.
func TestSpreadScenario(t *testing.T) {
	t.Parallel()
	var stdout, stderr bytes.Buffer
	if err := run(t.Context(), []string{
		"--scenario", "spread", "--rounds", "1", "--records", "10000", "--conns", "4",
		"--duration", "200ms", "--warmup", "0", "--bin", onebox.Daemons(t),
	}, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	out := stdout.String()
	t.Log("\n" + out)
	wantRows(t, out, `.* none( +[0-9.]+){8}`, 9)
	wantRows(t, out, `.* spread( +[0-9.]+){8}`, 9)
	wantRows(t, out, `.* spread( +[0-9.]+){6} +- +[0-9.]+`, 3)
	wantRows(t, out, `.*  (met|MISSED)`, 9)
}
