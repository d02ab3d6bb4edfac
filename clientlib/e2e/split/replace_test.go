package split

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

func smallWorld(t *testing.T, partitions int) *fixture.World {
	t.Helper()
	return fixture.Start(t, onebox.Options{
		Steady: true, Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: partitions, Replicas: 1}},
	})
}

func isStep(request []byte, step proto.ReplaceStep) bool {
	return bytes.Contains(request, []byte("table.replace")) && bytes.Contains(request, []byte(step))
}

// heldShell is a shell whose requests to the meta server are held, from a step on.
type heldShell struct {
	*exec.Cmd
	out     bytes.Buffer
	ended   chan struct{}
	release func()
}

func holdShell(t *testing.T, w *fixture.World, step proto.ReplaceStep, line string) *heldShell {
	t.Helper()
	proxy, held, release := holdRequest(t, w.Cluster.Metas()[0], func(request []byte) bool { return isStep(request, step) })
	s := &heldShell{Cmd: exec.Command(w.Program, strings.Fields("-c "+proxy+" --timeout 5m "+line)...), ended: make(chan struct{}), release: release}
	s.Env, s.Stdout, s.Stderr = w.Env, &s.out, &s.out
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Wait(); close(s.ended) }() // ProcessState has the result
	t.Cleanup(s.kill)
	select {
	case <-held:
	case <-s.ended:
		t.Fatalf("the shell ended before the step %s:\n%s", step, &s.out)
	}
	return s
}

func (s *heldShell) kill() {
	_ = s.Process.Kill() // it may have ended
	<-s.ended
}

func (s *heldShell) finish(t *testing.T) {
	t.Helper()
	s.release()
	<-s.ended
	if !s.ProcessState.Success() {
		t.Fatalf("%v:\n%s", s.ProcessState, &s.out)
	}
}

func awaitWrites(t *testing.T, writer *fixture.Writer) {
	t.Helper()
	before := writer.Writes.Load()
	testenv.Eventually(t, "more writes", func() bool { return writer.Writes.Load() > before+20 })
}

func checkMerged(t *testing.T, w *fixture.World, writers []*fixture.Writer) {
	t.Helper()
	fixture.VerifyNoFailures(t, w, writers)
	out := w.Script(t, "ls", "pegasus-shell ls; pegasus-shell app temp -j; pegasus-shell -t temp get_app_envs")
	if strings.Contains(out, "temp_merg") || strings.Contains(out, proto.EnvBlock) || !strings.Contains(out, `"partition_count":1,`) {
		t.Errorf("after the merge:\n%s", out)
	}
}

// The shell is killed while a step is on its way to the meta server. Clients notice only a pause,
// and a rerun completes the merge.
func TestKilledMergeLeavesAWorkingTable(t *testing.T) {
	t.Parallel()
	for _, step := range []proto.ReplaceStep{proto.ReplaceRenew, proto.ReplaceBlock, proto.ReplaceSeal, proto.ReplaceExchange} {
		t.Run(string(step), func(t *testing.T) {
			t.Parallel()
			w := smallWorld(t, 2)
			writers, stop := fixture.StartWriters(t, w, 1)
			shell := holdShell(t, w, step, "merge temp --to 1 --yes")
			shell.kill()
			shell.release()
			awaitWrites(t, writers[0])
			if out, err := w.Try(t, "pegasus-shell merge temp --to 1 --yes"); err != nil && (step != proto.ReplaceExchange || !strings.Contains(out, "has 1 partitions")) {
				t.Fatalf("the rerun: %v\n%s", err, out)
			}
			awaitWrites(t, writers[0])
			stop()
			checkMerged(t, w, writers)
		})
	}
}

// A shell that stalls loses its lease. Its exchange is refused when it continues, so it copies the
// writes made meanwhile.
func TestStalledMergeLosesNoWrite(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 2)
	writers, stop := fixture.StartWriters(t, w, 1)
	shell := holdShell(t, w, proto.ReplaceExchange, "merge temp --to 1 --yes")
	awaitWrites(t, writers[0])
	stop()
	shell.finish(t)
	checkMerged(t, w, writers)
	if out := w.Script(t, "recall", "pegasus-shell recall 1; pegasus-shell -t temp_merged set a b c; pegasus-shell -t temp_merged get w0-0 s"); strings.Contains(out, "error") {
		t.Errorf("the recalled table: %s", out)
	}
}

func TestMergeBelowClusterVersion6(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 2)
	writers, stop := fixture.StartWriters(t, w, 1)
	proxy, _, _ := holdRequest(t, w.Cluster.Metas()[0], func(request []byte) bool {
		copy(request, bytes.ReplaceAll(request, []byte("table.replace"), []byte("table.unknown")))
		return false
	})
	if out, err := w.Try(t, "pegasus-shell -c "+proxy+" set_layout temp slots --yes"); err == nil || !strings.Contains(out, "before 1.5.0") {
		t.Errorf("set_layout: %v\n%s", err, out)
	}
	if out := w.Script(t, "merge", "pegasus-shell -c "+proxy+" merge temp --to 1 --yes 2>&1"); !strings.Contains(out, "not atomic") {
		t.Errorf("no note: %s", out)
	}
	stop()
	checkMerged(t, w, writers)
}

func redisPort(t *testing.T, w *fixture.World) string {
	t.Helper()
	ports, err := w.Cluster.Redis()
	if err != nil {
		t.Fatal(err)
	}
	return ports[0]
}

// countUp increments and reads counters on a connection of its own, until stop is called.
func countUp(t *testing.T, address string) (stop func()) {
	t.Helper()
	conn := redistest.Dial(t, address)
	var done atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for n := 1; !done.Load(); n++ {
			value := fmt.Sprintf("$%d\r\n%d\r\n", len(fmt.Sprint(n)), n)
			for _, c := range [][2]string{
				{"INCR counter", fmt.Sprintf(":%d\r\n", n)}, {"GET counter", value}, {fmt.Sprintf("MSET one %d two %d", n, n), "+OK\r\n"},
				{"MGET one two", "*2\r\n" + value + value}, {`EVAL "return redis.call('get','one')" 0`, value},
			} {
				if got, err := conn.Try(c[0]); got != c[1] {
					t.Errorf("%s: got %q, %v; want %q", c[0], got, err, c[1])
					return
				}
			}
		}
	})
	stop = func() { done.Store(true); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// A table passes through every layout while its Redis clients stay connected.
func TestSetLayoutKeepsKeysAndClients(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 2)
	address := redisPort(t, w)
	port, subscriber := fixture.DialRedis(t, address), fixture.DialRedis(t, address)
	w.Script(t, "settings", "pegasus-shell -t temp set_app_envs default_ttl 86400 redis.notify_keyspace_events Ex")
	testenv.Eventually(t, "the settings", func() bool { return port.Do("SET a 1") == "+OK\r\n" && port.Do("TTL a") != ":-1\r\n" })
	for _, line := range []string{"MSET {t}c 3 db 4 t 5", "RPUSH list x y", "HSET hash f v", "ZADD {t}z 1 m", "SADD set m n", "XADD stream 1-1 f v"} {
		port.Do(line)
	}
	port.Must("SET", "", "empty")
	port.Must("SETRANGE", "long", 2<<20, "end")
	port.Must("PEXPIREAT", "list", 1000*fixture.FarAway+123)
	sha := strings.Fields(port.Must("SCRIPT", "LOAD", "return 7"))[1]
	reads := []string{
		"MGET a {t}c db t", `GET ""`, "LRANGE list 0 -1", "PEXPIRETIME list", "HGETALL hash", "ZRANGE {t}z 0 -1 WITHSCORES", "SMEMBERS set", "PEXPIRETIME set",
		"XRANGE stream - +", "PEXPIRETIME stream", "STRLEN long", "SMEMBERS large", "SCRIPT EXISTS " + sha,
	}
	large := []any{"SADD", "large"}
	for i := range 3000 {
		large = append(large, i)
	}
	subscriber.Must("SUBSCRIBE", "__keyevent@0__:expired")
	stop := countUp(t, address)
	for _, layout := range []string{"single", "slots", "none", "slots", "single", "none"} {
		port.Must(large...)
		port.Must("DEL", "large")
		port.Must("SADD", "large", layout)
		var want []string
		for _, line := range reads {
			want = append(want, port.Do(line))
		}
		blocked, queued := fixture.DialRedis(t, address), fixture.DialRedis(t, address)
		blocked.Send([]byte("BLPOP queue other 0\r\n"))
		queued.Must("MULTI")
		queued.Must("SET", "{q}1", layout)

		shell := holdShell(t, w, proto.ReplaceBlock, "set_layout temp "+layout+" --yes")
		port.Must("SET", "brief", "x", "PX", 300)
		shell.finish(t)

		for i, line := range reads {
			if got := port.Do(line); got != want[i] {
				t.Errorf("%s: %s: got %q, want %q", layout, line, got, want[i])
			}
		}
		queued.Must("GET", "{q}1")
		if got := queued.Do("EXEC"); !strings.Contains(got, layout) {
			t.Errorf("%s: EXEC: %q", layout, got)
		}
		port.Must("RPUSH", "other", layout)
		if got := blocked.Reply(); !strings.Contains(got, layout) {
			t.Errorf("%s: BLPOP: %q", layout, got)
		}
		port.Must("SET", "after", "x", "PX", 400)
		for event := ""; !strings.Contains(event, "after"); {
			event = subscriber.Reply()
		}
		if out := w.Script(t, "app", "pegasus-shell app temp -j; pegasus-shell ls -d -j"); strings.Count(out, `"redis_layout":"`+layout+`"`) != 2 {
			t.Errorf("%s: %s", layout, out)
		}
	}
	stop()
	w.Script(t, "split", "pegasus-shell split temp --wait --yes")
	if got := port.Do("GET {t}c"); got != "$1\r\n3\r\n" {
		t.Errorf("after the split: %q", got)
	}
	testenv.Eventually(t, "the dead records to be reclaimed", func() bool { return w.CountRecords(t, "temp") < 100 })
}

func TestCopiedKeyExpiresOnTime(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 2)
	port, subscriber := fixture.DialRedis(t, redisPort(t, w)), fixture.DialRedis(t, redisPort(t, w))
	port.Must("XADD", "stream", "1-1", "f", "v")
	w.Script(t, "settings", "pegasus-shell -t temp set_app_envs redis.notify_keyspace_events Ex")
	subscriber.Must("SUBSCRIBE", "__keyevent@0__:expired")
	shell := holdShell(t, w, proto.ReplaceBlock, "merge temp --to 1 --yes")
	port.Must("PEXPIRE", "stream", 2000)
	shell.finish(t)
	if event := subscriber.Reply(); !strings.Contains(event, "stream") {
		t.Errorf("got %q", event)
	}
}

func TestViewByRedisKey(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 1)
	w.Script(t, "create", "pegasus-shell create one -r 1 -e redis.layout=single\npegasus-shell -t one export "+w.Tmp+"/empty.csv --token_file "+w.Tmp+"/token")
	port := fixture.DialRedis(t, redisPort(t, w))
	for _, line := range []string{"SELECT one", "HSET user:9 name Ann", "ZADD z 1.5 m", "RPUSH l x", "XADD s 1-2 f v", `SCRIPT LOAD "return 1"`} {
		port.Do(line)
	}
	for _, c := range []struct{ line, want string }{
		{`set text "" Bob --redis`, "OK"},
		{"set user:9 age 30 --redis", "OK"},
		{"full_scan", `"l" : "0" => "x"
"s" : "1-2" => "f" "v"
"z" : "m" => "1.5"
"text" : "" => "Bob"
"user:9" : "age" => "30"
"user:9" : "name" => "Ann"

6 records`},
		{"full_scan -h exact -x user:9 -s prefix -y n", "\"Ann\"\n\n1 record"},
		{"full_scan --raw", `"db" : "\x00{\x00\x06user:9name" => "Ann"`},
		{"full_scan -j", `"value":"hash","redis_record":"head","redis_key":"user:9"}`},
		{`hash_scan user:9 b ""`, "\"user:9\" : \"name\" => \"Ann\"\n\n1 record"},
		{"get user:9 name", `"Ann"`},
		{`get db '\x00{\x00\x06user:9name'`, `"Ann"`},
		{"count_data --redis -j", `"redis_key_count":5`},
		{"changes --redis --hash_key z --count 2 --token_file " + w.Tmp + "/token", `"value":"1.5","redis_record":"element","redis_key":"z","redis_element":"m"}`},
		{`del user:9 "" --redis`, "OK"},
		{"count_data --redis -j", `"redis_key_count":4`},
		{"set hidden a b --raw", "OK"},
		{"full_scan", `"hidden" : "a" => "b"  (invisible to Redis clients)`},
	} {
		if out := w.Script(t, c.line, "pegasus-shell -t one "+c.line+" 2>&1"); !strings.Contains(out, c.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", c.line, out, c.want)
		}
	}
	if out, err := w.Try(t, "pegasus-shell set_layout one none --yes"); err == nil || !strings.Contains(out, `hash key "hidden"`) {
		t.Errorf("a layout change with a native record: %v\n%s", err, out)
	}
	if out := w.Script(t, "ls", "pegasus-shell ls; pegasus-shell -t one get hidden a"); strings.Contains(out, "one_merging") {
		t.Errorf("left behind:\n%s", out)
	}
}

func TestSetLayoutRefusesGeoTables(t *testing.T) {
	t.Parallel()
	w := smallWorld(t, 1)
	for _, table := range []string{"places", "places_geo"} {
		w.Script(t, "create", "pegasus-shell create "+table+" -p 1 -r 1")
		w.Fails(t, "pegasus-shell set_layout "+table+" slots --yes", "belongs to a geo table")
	}
}
