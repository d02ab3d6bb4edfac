package split

import (
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
)

func TestTableMovesToSpreadAndBack(t *testing.T) { simulated.Run(t, testTableMovesToSpreadAndBack) }

func testTableMovesToSpreadAndBack(t *testing.T) {
	w := smallWorld(t, 2)
	address := redisPort(t, w)
	port := fixture.DialRedis(t, address)
	port.Must("HSET", "{t}hash", "f", "v")
	port.Must("RPUSH", "list", "a", "b")
	run := func(line, want string) {
		t.Helper()
		if out := w.Script(t, line, "pegasus-shell -t temp "+line+" 2>&1"); !strings.Contains(out, want) {
			t.Errorf("%s: got\n%s\nwant %s", line, out, want)
		}
		if got := port.Do("HGET {t}hash f") + port.Do("LINDEX list 1"); got != "$1\r\nv\r\n$1\r\nb\r\n" {
			t.Errorf("after %s: %q", line, got)
		}
	}
	stop := countUp(t, address)
	run("set_layout temp single --yes", "a partition count of 1")
	w.Fails(t, "pegasus-shell split temp --yes", "set_layout temp spread")
	run("set_layout temp spread --yes", "the layout spread and a partition count of 4")
	run("split temp --wait --yes", "")
	run("merge temp --to 2 --yes", "has 2 partitions")
	run("app temp -j", `"redis_layout":"spread"`)
	run("get '{t}hash' f", `"v"`)

	// No Redis key has this hash key, which only a layout with other hash keys has to refuse.
	run("set '{t}native' s kept --raw", "OK")
	run("set_layout temp none -p 2 --yes", "the layout none")
	run("set_layout temp spread -p 2 --yes", "the layout spread and a partition count of 2")
	run("get '{t}native' s", "kept")
	w.Fails(t, "pegasus-shell set_layout temp single --yes", `hash key "{t}native"`)
	run("del '{t}native' s --raw", "OK")
	run("set_layout temp single --yes", "the layout single")
	stop()
}
