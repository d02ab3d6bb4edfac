package redis

import (
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
)

// keyWorld is a cluster of one replica server with a connection to its Redis port.
type keyWorld struct {
	*fixture.World
	t       *testing.T
	address string
	port    fixture.Redis
}

func newKeyWorld(t *testing.T, replicaExtra string) *keyWorld {
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Redis: true, Steady: true, ReplicaExtra: replicaExtra,
		Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	ports, err := w.Cluster.Redis()
	w.Cluster.Must(err)
	return &keyWorld{World: w, t: t, address: ports[0], port: fixture.DialRedis(t, ports[0])}
}

func (w *keyWorld) run(name string, f func(*keyWorld)) {
	w.t.Run(name, func(t *testing.T) { f(&keyWorld{w.World, t, w.address, fixture.DialRedis(t, w.address)}) })
}

// create makes a table and selects it.
func (w *keyWorld) create(name, layout string) {
	w.t.Helper()
	options := map[string]string{"": "-p 2", "slots": "-p 2 -e redis.layout=slots", "single": "-e redis.layout=single", "spread": "-p 4 -e redis.layout=spread"}[layout]
	w.expect("temp", "create "+name+" -r 1 "+options, 0)
	w.port.Must("SELECT", name)
}

func (w *keyWorld) expect(table, line string, code int, texts ...string) {
	w.t.Helper()
	out, got := w.Exec(w.t, append([]string{"-t", table}, strings.Fields(line)...), "")
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		w.t.Fatalf("%s: want exit code %d and %q, got %d and\n%.3000s", line, code, texts, got, out)
	}
}

// answers checks commands and their replies, given in turn.
func (w *keyWorld) answers(table string, pairs ...string) {
	w.t.Helper()
	w.port.Must("SELECT", table)
	for pair := range slices.Chunk(pairs, 2) {
		if got := strings.Join(fixture.Leaves(w.port.Do(pair[0])), " "); got != pair[1] {
			w.t.Errorf("table %s: %s: got %q, want %q", table, pair[0], got, pair[1])
		}
	}
}

func TestCopyingAndDeletingRedisKeys(t *testing.T) {
	t.Parallel()
	w := newKeyWorld(t, "")
	w.run("layouts", (*keyWorld).layouts)
	w.run("replace or keep", (*keyWorld).replaceOrKeep)
	w.run("readers", (*keyWorld).readers)
	w.run("native records", (*keyWorld).nativeRecords)
	w.run("filters", (*keyWorld).filters)
	w.run("deletion", (*keyWorld).deletion)
}

func (w *keyWorld) layouts() {
	w.create("chain0", "single")
	for _, key := range []string{"db", "{db}1", "tag", "{tag}1", "\x00\xff"} {
		w.port.Must("ZADD", key, 1, "", 2, "\x00h")
	}
	w.port.Must("MSET", "", "no name", "plain", "text")
	w.port.Must("SET", "exact", "v", "PXAT", 1000*fixture.FarAway+1)
	w.port.Must("SETRANGE", "long", 1_500_000, "end")
	w.port.Must("HSET", "fields", "a", 1, "b", 2)
	w.port.Must("HEXPIREAT", "fields", fixture.FarAway, "FIELDS", 1, "a")
	for _, add := range []string{"'rpush', KEYS[1], i", "'sadd', KEYS[1], i", "'zadd', KEYS[1], -i, i", "'hset', KEYS[1], i, i"} {
		w.port.Must("EVAL", "for i = 1, 1100 do redis.call("+add+") end", 1, add)
		w.port.Must("EXPIREAT", add, fixture.FarAway)
	}
	fixture.FillStream(w.port, "stream", 1100)
	sha := fixture.Leaves(w.port.Must("SCRIPT", "LOAD", "return 7"))[0]
	want := w.port.Contents("chain0", true, true)
	for i, layout := range []string{"slots", "single"} {
		name := fmt.Sprint("chain", i+1)
		w.create(name, layout)
		w.expect(fmt.Sprint("chain", i), "copy_data -a "+name, 0, fmt.Sprintf("copied %d Redis keys", len(want)))
	}
	w.create("chain3", "")
	w.expect("chain2", "copy_data -a chain3", 0)
	w.expect("chain1", "clear_data -f", 0)
	w.answers("chain1", "DBSIZE", "0")
	w.expect("chain3", "copy_data -a chain1", 0)
	for _, table := range []string{"chain1", "chain3"} {
		if got := w.port.Contents(table, true, true); !maps.Equal(got, want) {
			w.t.Errorf("table %s has\n%.200q, want\n%.200q", table, got, want)
		}
		w.answers(table, "EVALSHA "+sha+" 0", "7", "PEXPIRETIME exact", fmt.Sprint(1000*fixture.FarAway+1))
	}
	w.expect("chain0", "copy_data -a chain1 --no_ttl", 0)
	w.answers("chain1", "TTL exact", "-1", "HTTL fields FIELDS 1 a", "-1")
}

func (w *keyWorld) replaceOrKeep() {
	for _, layout := range []string{"", "single", "spread"} {
		from, to := "old"+layout, "new"+layout
		w.create(from, layout)
		w.answers(from, "ZADD z 10 ann 20 bob", "2", "SADD s a", "1", "SET text old", "OK", "SET gone 1", "OK")
		w.create(to, layout)
		w.answers(to, "ZADD z 30 ann 5 eve", "2", "SET s new", "OK", "HSET text f v", "1")
		w.expect(from, "copy_data --no_overwrite -a "+to, 0, "3 already existed")
		w.answers(to, "ZRANGE z 0 -1", "eve ann", "GET s", "new", "HGETALL text", "f v", "GET gone", "1")
		w.expect(from, "copy_data -u -a "+to, 0)
		w.answers(to, "ZRANGE z 0 -1 WITHSCORES", "ann 10 bob 20", "ZCARD z", "2", "SMEMBERS s", "a", "GET text", "old", "DEL text", "1", "EXISTS text", "0")
	}
}

// readers replaces keys of several pieces back and forth, while a client reads them.
func (w *keyWorld) readers() {
	const fill = "for i = 1, ARGV[1] do redis.call('hset', '{k}h', i, ARGV[1]); redis.call('rpush', '{k}l', ARGV[1]) end"
	for _, size := range []int{2100, 3100} {
		w.create(fmt.Sprint("size", size), "")
		w.port.Must("EVAL", fill, 1, "k", size)
	}
	w.create("read", "slots")
	w.expect("size2100", "copy_data -a read", 0)
	done := make(chan error, 1)
	go func() {
		_, err := w.Try(w.t, "for size in 3100 2100 3100 2100; do pegasus-shell -t size$size copy_data -a read || exit; done")
		done <- err
	}()
	for len(done) == 0 {
		for _, command := range []string{"HVALS {k}h", "LRANGE {k}l 0 -1"} {
			all := fixture.Leaves(w.port.Do(command))
			if kinds := slices.Compact(slices.Clone(all)); len(kinds) != 1 || kinds[0] != fmt.Sprint(len(all)) {
				w.t.Errorf("%s: %d elements with the values %.5q", command, len(all), kinds)
			}
		}
	}
	if err := <-done; err != nil {
		w.t.Error(err)
	}
}

func (w *keyWorld) nativeRecords() {
	w.create("native", "")
	w.expect("native", "multi_set user name Ann age 3", 0)
	w.Succeeds(w.t, "pegasus-shell -t native multi_set text '' v hidden v")
	w.expect("native", "copy_data -a temp", 0, "copied 4 records in")
	w.create("converted", "slots")
	w.expect("native", "copy_data -a converted", 5, `left out: record "text" : "hidden"`, "copied 2 Redis keys", "1 left out")
	w.answers("converted", "HGETALL user", "age 3 name Ann", "GET text", "v")
}

func (w *keyWorld) filters() {
	for _, layout := range []string{"", "single", "spread"} {
		from, to := "all"+layout, "some"+layout
		w.create(to, "")
		w.create(from, layout)
		w.answers(from, "SADD user:1 a b", "2", "SADD order:1 a b", "2")
		for _, line := range []string{"copy_data -a temp -s exact -y a", "copy_data -a temp -v prefix -z set", "copy_data -a temp --no_value", "clear_data -f -s exact -y a"} {
			w.expect(from, line, 2, "would tear", "--raw")
		}
		w.expect(from, "copy_data -h prefix -x user -a "+to, 0, "copied 1 Redis keys")
		w.answers(to, "KEYS *", "user:1", "SCARD user:1", "2")
		w.expect(from, "clear_data -f -h prefix -x user", 0, "deleted 3 records")
		w.answers(from, "KEYS *", "order:1", "SCARD order:1", "2")
	}
	w.expect("all", "copy_data -a some --raw", 0, "copied 3 records")
	w.answers("some", "SMEMBERS order:1", "a b")
}

func (w *keyWorld) deletion() {
	w.create("deletion", "")
	w.answers("deletion", "ZADD z 1 a 2 b", "2", "SADD {z}s a", "1")
	w.Fails(w.t, "pegasus-shell -t deletion multi_del_range z '' b --yes", "would tear")
	w.Succeeds(w.t, "pegasus-shell -t deletion multi_del_range z '' '' --yes", "7 records deleted")
	w.answers("deletion", "DBSIZE", "0")
}

func TestCopyFitsTheWriteLimitOfItsTarget(t *testing.T) {
	t.Parallel()
	w := newKeyWorld(t, "[limits]\nmax_write = \"4KiB\"\n")
	w.create("from", "single")
	for i := range 100 {
		w.port.Must("RPUSH", "list", strings.Repeat("x", 200+i))
		w.port.Must("APPEND", "string", strings.Repeat("y", 200+i))
		w.port.Must("SET", i, strings.Repeat("z", 200))
	}
	w.create("to", "single")
	w.expect("from", "copy_data -a to", 0, "copied 102 Redis keys")
	if got, want := w.port.Contents("to", true, true), w.port.Contents("from", true, true); !maps.Equal(got, want) {
		t.Errorf("got\n%.50q, want\n%.50q", got, want)
	}
}

var (
	copyKeys     = flag.Int("copy.keys", 0, "keys for TestCopyMemory")
	copyElements = flag.Int("copy.elements", 0, "elements of one more key for TestCopyMemory")
)

// TestCopyMemory reports the peak memory of copy_data; see conf/docs/internals/measuring.md.
func TestCopyMemory(t *testing.T) {
	if *copyKeys+*copyElements == 0 {
		t.Skip("a measurement that takes minutes: -copy.keys or -copy.elements sets its size")
	}
	w := newKeyWorld(t, "")
	w.create("from", "single")
	for script, count := range map[string]int{
		"if i % 4 == 0 then redis.call('hset', 'key:' .. i, 'a', i, 'b', i) else redis.call('set', 'key:' .. i, i) end": *copyKeys,
		"redis.call('zadd', 'large', i, 'member:' .. i)":                                                                *copyElements,
	} {
		for i := 0; i < count; i += 1000 {
			w.port.Must("EVAL", "for i = 0 + ARGV[1], 0 + ARGV[2] do "+script+" end", 1, "any", i, min(i+1000, count)-1)
		}
	}
	w.create("to", "single")
	shell := exec.Command(w.Program, "-t", "from", "copy_data", "-a", "to")
	shell.Env = w.Env
	start := time.Now()
	out, err := shell.CombinedOutput()
	if want := fmt.Sprintf("copied %d Redis keys", *copyKeys+min(*copyElements, 1)); err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("%s%v, peak memory %d KiB", out, time.Since(start), shell.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
}
