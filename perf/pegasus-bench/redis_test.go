package main

import (
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/shard/redis/redistest"
)

func TestRedisScenario(t *testing.T) {
	redistest.OnPath(t)
	if _, err := exec.LookPath("redis-benchmark"); err != nil {
		t.Skip("there is no redis-benchmark (Debian's packages redis-server and redis-tools)")
	}
	bin, err := onebox.Build()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	args := strings.Fields("--redis --conns 32 --depth 4 --records 3000 --duration 1ms --warmup 0 --bin")
	if err := run(t.Context(), append(args, bin), &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{"SET +1", "SET +4", "GET +1", "GET +4"} {
		for _, server := range []string{`Redis, appendfsync always +[1-9]\d* +1\.00`, `Pegasus, 3 synced copies +[1-9]\d* +[0-9.]+ +[0-9.]+`, `Pegasus by slots, --cluster +[1-9]\d*`} {
			if !regexp.MustCompile(row + " +" + server).MatchString(out.String()) {
				t.Errorf("no row %s %s in\n%s", row, server, &out)
			}
		}
	}
}

func TestRedisScenarioSaysWhatIsMissing(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if err := run(t.Context(), []string{"--redis"}, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "package redis-server") {
		t.Errorf("without Redis: %v", err)
	}
}
