//go:build system

package scenario

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
	"pegasus/perf/chart"
)

// The scenario fails if a command is refused or a read finds no value.
func TestStoresScenario(t *testing.T) {
	testenv.Program(t, "etcd")
	testenv.Program(t, "redis-benchmark")
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\nexec '%s' \"$@\"\n", testenv.Program(t, "redis8-server")) // it has WAITAOF
	if err := os.WriteFile(filepath.Join(dir, "redis-server"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	record := filepath.Join(dir, "stores.json")
	var stdout, stderr bytes.Buffer
	if err := run(t.Context(), []string{
		"--scenario", "stores", "--rounds", "1", "--records", "1000", "--conns", "4", "--ops", "50", "--warmup", "0",
		"--steady", "--record", record, "--bin", onebox.Daemons(t),
	}, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	t.Log("\n" + stdout.String())
	text, err := os.ReadFile(record)
	if err != nil {
		t.Fatal(err)
	}
	var recorded chart.Run
	if err := json.Unmarshal(text, &recorded); err != nil {
		t.Fatal(err)
	}
	durable := 0
	for _, r := range recorded.Results {
		if r.KeysPerSecond <= 0 || r.P99Millis <= 0 || r.ServerMicros <= 0 {
			t.Errorf("a figure is missing: %+v", r)
		}
		if r.Durable {
			durable++
		}
	}
	if all := len(recorded.Results); durable != 3*4 || all < 4*4 {
		t.Errorf("%d results, %d of durable stores; want four loads on three durable stores and on Redis", all, durable)
	}
}
