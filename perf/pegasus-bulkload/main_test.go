package main

import (
	"bytes"
	"strings"
	"testing"

	"pegasus/conf/onebox"
)

// A small load is measured, and no client request fails meanwhile.
func TestLoadIsMeasured(t *testing.T) {
	bin := onebox.Daemons(t)
	var out, progress bytes.Buffer
	o := options{bin: bin, records: 20_000, clients: 500, valueSize: 100, depth: 4, ops: 200, steady: true}
	if err := run(t.Context(), &o, &out, &progress); err != nil {
		t.Fatalf("%v\n%s", err, &progress)
	}
	t.Log("\n" + out.String())
	if n := strings.Count(progress.String(), "\n200 operations succeeded, 0 failed\n"); n != 2 {
		t.Errorf("%d complete runs, want one before and one after the load:\n%s", n, &progress)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 6 || !strings.HasPrefix(lines[5], "loaded 20000 records in ") {
		t.Fatalf("%d lines", len(lines))
	}
	for _, line := range lines[1:5] {
		if f := strings.Fields(line); f[len(f)-2] != "0" {
			t.Errorf("failures: %s", line)
		}
	}
}
