//go:build system

package scenario

import (
	"os/exec"
	"regexp"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/perf"
)

func TestRedisScenario(t *testing.T) {
	testenv.Program(t, "redis-benchmark")
	t.Parallel()
	servers := 5
	if _, err := exec.LookPath("kvrocks"); err == nil {
		servers++
	}
	out := runScenario(t, runs{testOps: 2 * len(perf.RedisCommands) * servers},
		"--redis", "--conns", "32", "--depth", "4", "--records", "1000", "--rounds", "1")
	if !regexp.MustCompile(`(?m)^ *Pegasus, 3 synced copies( +-?[0-9.]+){4} *$`).MatchString(out) {
		t.Errorf("no wake-up figures in\n%s", out)
	}
	for _, row := range []string{
		" GET +1", "HGETALL +1", "ZREVRANGE +1", " SET +1", "HSET +1", "ZADD +1", "RPOP +1",
		" GET +4", "HGETALL +4", "ZREVRANGE +4", " SET +4", "HSET +4", "ZADD +4", "RPOP +4",
	} {
		for _, server := range []string{
			`Redis, appendfsync always +[1-9]\d* +1\.00`, `Pegasus, 3 synced copies +[1-9]\d* +[0-9.]+ +[0-9.]+`,
			`Pegasus by slots, --cluster +[1-9]\d*`, `Pegasus single, at the primary +[1-9]\d*`,
		} {
			if !regexp.MustCompile(row + " +" + server).MatchString(out) {
				t.Errorf("no row %s %s in\n%s", row, server, out)
			}
		}
	}
}
