package shell

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	commands "pegasus/clientlib/internal/shell"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/words"
	"pegasus/conf/onebox"
)

// The commands that create the key K of a case.
const (
	absent   = "DEL K"
	text     = "SET K 5 EX 36000"
	chunked  = "SET K head; SETRANGE K 600000 tail; SETRANGE K 0 HE"
	hash     = "HSET K a 1 b 2 c 3 n 5"
	expiring = hash + "; EXPIRE K 72000; HEXPIRE K 36000 FIELDS 2 a n"
	large    = `EVAL "for i = 1000, 3499 do redis.call('HSET', KEYS[1], 'f' .. i, i) end" 1 K`
	sorted   = "ZADD K 1 a"
)

// keyCase is a data command on the key K. It must change K as the Redis commands of same change
// another key.
type keyCase struct {
	setup, line, same string
	want              string // a part of the output
	code              int
}

var keyCases = []keyCase{
	{hash, "get K a", "", `"1"`, 0},
	{text, "get K", "", `"5"`, 0},
	{chunked, "get K", "", `tail"`, 0},
	{absent, "get K", "", "not found", 3},
	{sorted, "get K a", "", "is a zset, not a hash", 1},
	{hash, "exist K a", "", "true", 0},
	{hash, "exist K z", "", "false", 3},
	{chunked, "exist K ''", "", "true", 0},
	{hash, "ttl K a", "", "no ttl", 0},
	{expiring, "ttl K a --json", "", `"ttl_seconds":3`, 0},
	{expiring, "ttl K b --json", "", `"ttl_seconds":7`, 0},
	{expiring, "ttl K z", "", "not found", 3},
	{text, "ttl K ''", "", "seconds", 0},
	{large, "count K", "", "2500", 0},
	{sorted, "count K", "", "1", 0},
	{absent, "count K", "", "0", 0},
	{hash, "multi_get K c z a", "", "\"c\" => \"3\"\n\"a\" => \"1\"\n\n2 records", 0},
	{large, "multi_get K", "", "\"f3499\" => \"3499\"\n\n2500 records\n", 0},
	{text, "multi_get K", "", "\"\" => \"5\"\n\n1 record", 0},
	{sorted, "multi_get K", "", "--raw", 1},
	{hash, "multi_get_sortkeys K", "", "\"a\"\n\"b\"\n\"c\"\n\"n\"\n\n4 records", 0},
	{hash, "multi_get_range K a c -a false -b true", "", "\"b\" => \"2\"\n\"c\" => \"3\"\n\n2 records\n", 0},
	{large, "multi_get_range K f2000 '' -n 1", "", "\"f2000\" => \"2000\"\n\n1 record, and there are more", 0},
	{large, "multi_get_range K '' f3000 -r -n 2 -i -s postfix -y 7", "", "\"f2987\"\n\"f2997\"\n\n2 records, and", 0},
	{hash, "hash_scan K", "", "\"K\" : \"n\" => \"5\"\n\n4 records", 0},
	{hash, "hash_scan K c --json", "", `"redis_key":"K","redis_element":"c"`, 0},
	{chunked, "hash_scan K", "", "tail\"\n\n1 record", 0},
	{sorted, "hash_scan K", "", `"K" : "a" => "1"`, 0},
	{large + "; DEL K", "hash_scan K", "", "\n0 records", 0},
	{hash, "trace get K a", "", "partition", 0},
	{hash, "trace incr K n", "", "--raw", 2},
	{hash, "hash K a", "", "partition_index", 0},
	{hash, "partition_index K", "", "partition_index", 0},

	{absent, "set K '' v 3600", "SET K v PX 3600000", "OK", 0},
	{chunked, "set K '' v", "SET K v", "OK", 0},
	{expiring, "set K a 9", "HSET K a 9", "OK", 0},
	{large, "set K a 9 --ttl 1h", "HSET K a 9; HPEXPIRE K 3600000 FIELDS 1 a", "OK", 0},
	{hash, `set K '\x00h' 9`, `HSET K "\x00h" 9`, "OK", 0},
	{text, "set K a 9", "", "is a string, not a hash", 1},
	{hash, "multi_set K a 8 e 9", "HSET K a 8 e 9", "OK, 2 records", 0},
	{absent, "multi_set K '' 8 e 9", "", "--raw", 2},
	{hash, "del K a", "HDEL K a", "OK", 0},
	{"HSET K a 1", "del K a", "HDEL K a", "OK", 0},
	{chunked, "del K ''", "DEL K", "OK", 0},
	{sorted, "del K a", "", "--raw", 1},
	{large, "multi_del K f1000 f1001 z", "HDEL K f1000 f1001 z", "OK", 0},
	{hash, "multi_del_range K b n --yes", "HDEL K b c", "2 records deleted", 0},
	{hash, "multi_del_range K '' '' -s exact -y a --yes", "HDEL K a", "1 record deleted", 0},
	{text, "multi_del_range K '' '' --yes", "DEL K", "1 record deleted", 0},
	{text, "multi_del_range K a '' --yes", "", "0 records deleted", 0},
	{expiring, "incr K n", "HINCRBY K n 1", "6", 0},
	{text, "incr K '' -7", "INCRBY K -7", "-2", 0},
	{"HSET K a x", "incr K a", "", "not an integer", 1},
	{hash, "expire K a 1h", "HPEXPIRE K 3600000 FIELDS 1 a", "OK", 0},
	{expiring, "expire K a 0", "HPERSIST K FIELDS 1 a", "OK", 0},
	{hash, "expire K z 1h", "", "not found", 3},
	{chunked, "expire K '' 1h", "PEXPIRE K 3600000", "OK", 0},
	{text, "expire K '' 0", "PERSIST K", "OK", 0},
	{absent, "expire K '' 0", "", "not found", 3},
	{hash, "check_and_set K -c n -t int_greater -o 4 -s a -v 9 -r", "HSET K a 9", `OK; the value was "5"`, 0},
	{hash, "check_and_set K -c n -t int_greater -o 5 -s a -v 9", "", "not written", 1},
	{hash, "check_and_set K -c n -t int_greater -o x -s a -v 9", "", "must be 64-bit integers", 1},
	{absent, "check_and_set K -t not_exist -v 9 -l 3600", "SET K 9 PX 3600000", "OK", 0},
	{hash, "check_and_set K -t not_exist -v 9", "", "is a hash, not a string", 1},
	{hash, "check_and_mutate K -c a -t exist -m 'del a' -m 'set e 9 3600'", "HDEL K a; HSET K e 9; HPEXPIRE K 3600000 FIELDS 1 e", "OK", 0},
	{hash, "check_and_mutate K -c a -t exist -m 'set e 9' -m 'del \"\"'", "", "--raw", 2},
}

// layoutWorld is a cluster with a table for each layout, which has the layout's name.
func layoutWorld(t *testing.T) (w *fixture.World, redisPort string) {
	w = fixture.Start(t, onebox.Options{
		Steady: true, Metas: 1, Replicas: 1, Shards: 1, Redis: true, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}},
	})
	const events = " -r 1 -e redis.notify_keyspace_events=KA"
	w.Succeeds(t, "pegasus-shell create none"+events+"; pegasus-shell create single"+events+",redis.layout=single; "+
		"pegasus-shell create slots"+events+",redis.layout=slots; pegasus-shell create spread"+events+",redis.layout=spread")
	ports, err := w.Cluster.Redis()
	w.Cluster.Must(err)
	return w, ports[0]
}

// layoutTable has a shell and Redis clients for one table.
type layoutTable struct {
	t                        *testing.T
	w                        *fixture.World
	name                     string
	redis, watcher, listener fixture.Redis
}

func openLayout(t *testing.T, w *fixture.World, port, name string) *layoutTable {
	l := &layoutTable{t, w, name, fixture.DialRedis(t, port), fixture.DialRedis(t, port), fixture.DialRedis(t, port)}
	for _, conn := range []fixture.Redis{l.redis, l.watcher, l.listener} {
		conn.Must("SELECT", name)
	}
	l.listener.Must("PSUBSCRIBE", "__keyspace@"+name+"__:*")
	return l
}

// shell runs a command on Redis keys, which needs a flag only in the table without a layout.
func (l *layoutTable) shell(line string) (string, int) {
	args, err := words.Split(line)
	if err != nil {
		l.t.Fatal(err)
	}
	if l.name == "none" {
		args = append(args, "--redis")
	}
	return l.w.Exec(l.t, append([]string{"-t", l.name}, args...), "")
}

func (l *layoutTable) expect(line, want string, code int) {
	l.t.Helper()
	if out, got := l.shell(line); got != code || !strings.Contains(out, want) {
		l.t.Errorf("%s: exit code %d, %.300q; want %d, %q", line, got, out, code, want)
	}
}

func withKey(text, key string) string {
	return strings.NewReplacer("KEYS", "KEYS", "OK", "OK", "K", key).Replace(text)
}

func (l *layoutTable) run(key, commands string) {
	for command := range strings.SplitSeq(withKey(commands, key), "; ") {
		if command != "" && l.redis.Do(command)[0] == '-' {
			l.t.Fatalf("%s has failed", command)
		}
	}
}

// events returns the key's new notifications, up to that of a marker in the same partition.
func (l *layoutTable) events(key string) (events []string) {
	marker := "{" + key + "}marker"
	l.redis.Must("SET", marker, "")
	for {
		message := fixture.Leaves(l.listener.Reply())
		if _, name, _ := strings.Cut(message[2], "__:"); name == marker {
			return events
		} else if name == key {
			events = append(events, message[3])
		}
	}
}

// effect describes a change of a new key: its notifications, its effect on a watch, and the result.
func (l *layoutTable) effect(key, setup string, change func()) string {
	l.run(key, setup)
	l.events(key)
	l.watcher.Must("WATCH", key)
	change()
	l.watcher.Must("MULTI")
	l.watcher.Must("EXISTS", key)
	state := []any{l.watcher.Must("EXEC"), l.events(key), l.redis.Must("TYPE", key), l.redis.Ask("HLEN", key)}
	for _, seconds := range fixture.Leaves(l.redis.Must("TTL", key) + l.redis.Ask("HTTL", key, "FIELDS", 4, "a", "b", "e", "n")) {
		n, _ := strconv.Atoi(seconds)
		state = append(state, min(n, (n+1800)/3600))
	}
	return fmt.Sprintf("%q", fmt.Sprintln(append(state, l.redis.Ask("GET", key), l.redis.Ask("HGETALL", key))...))
}

func (l *layoutTable) check(number int, c keyCase) {
	key := fmt.Sprint("key:", number)
	got := l.effect(key, c.setup, func() { l.expect(withKey(c.line, key), withKey(c.want, key), c.code) })
	other := fmt.Sprint("other:", number)
	if want := l.effect(other, c.setup, func() { l.run(other, c.same) }); got != want {
		l.t.Errorf("%s after %s:\ngot  %.500s\nwant %.500s", c.line, c.setup, got, want)
	}
	if reply := l.redis.Ask("HGET", key, "a"); reply == "$-1\r\n" {
		l.expect("get "+key+" a", "not found", 3)
	} else if reply[0] == '$' {
		l.expect("get "+key+" a", strconv.Quote(fixture.Leaves(reply)[0]), 0)
	}
}

func TestDataCommandsActOnRedisKeys(t *testing.T) {
	for _, cmd := range commands.CommandTree(true).Commands() {
		covered := slices.ContainsFunc(keyCases, func(c keyCase) bool { return strings.HasPrefix(c.line, cmd.Name()+" ") })
		if cmd.GroupID == cli.GroupData && !covered {
			t.Errorf("the data command %s needs a case in keyCases", cmd.Name())
		}
	}
	for _, layout := range []string{"none", "single", "slots", "spread"} {
		simulated.Subtest(t, layout, func(t *testing.T) {
			w, port := layoutWorld(t)
			l := openLayout(t, w, port, layout)
			for i, c := range keyCases {
				l.check(i, c)
			}
			if out, _ := l.shell("full_scan -i"); strings.Contains(out, "invisible") {
				t.Error("a command has written a record that Redis clients do not see")
			}
			// The partition that `hash` reports is the one that has the key.
			for _, key := range []string{"p", "q", "r", "{p}s", "1968"} {
				l.run(key, hash)
				out, _ := l.shell("hash " + key + " a")
				_, index, _ := strings.Cut(out, "partition_index")
				l.expect("full_scan -h exact -x "+key+" -p "+strings.Fields(index)[1], "\n4 records", 0)
			}
		})
	}
}

func TestStoredRecordsBesideRedisKeys(t *testing.T) {
	simulated.Run(t, testStoredRecordsBesideRedisKeys)
}

func testStoredRecordsBesideRedisKeys(t *testing.T) {
	w, port := layoutWorld(t)
	for layout, home := range map[string]string{"single": "db", "slots": "1968"} { // the hash key of foo
		l := openLayout(t, w, port, layout)
		l.run("foo", hash)
		for _, step := range []keyCase{
			{line: "incr foo n --raw", want: "1"}, // a twin, as earlier releases wrote it
			{line: "get foo n", want: `"5"`},
			{line: "get foo n --raw", want: "1"},
			{line: "get foo n --raw --redis", want: "5"},
			{line: "get foo a --raw", want: "1"},
			{line: "exist foo a --raw", want: "false", code: 3},
			{line: "hash_scan foo --raw", want: "\"foo\" : \"n\" => \"1\"\n\n1 record"},
			{line: "del foo n", want: "OK"},
			{line: "get foo n", want: "not found", code: 3},
			{line: "del foo n --raw", want: "OK"},
			{line: "count foo --raw", want: "0"},
			{line: "del foo a --raw --redis", want: "exclude each other", code: 2},

			// Only --redis lets the empty sort key stand for a hash.
			{line: "get foo", want: "is a hash", code: 3},
			{line: "exist foo ''", want: "false", code: 3},
			{line: "set foo '' x", want: "--redis", code: 1},
			{line: "del foo ''", want: "--redis", code: 1},
			{line: "exist foo '' --redis", want: "true"},

			// A hash key of the layout is a Redis key if there is one.
			{line: "get " + home + ` '\x00{\x00\x03fooa'`, want: `"1"`},
			{line: "count " + home, want: "4"},
			{line: "multi_del_range " + home + " '' '' --yes", want: "other keys are stored", code: 2},
			{line: "set " + home + " f v", want: "OK"},
			{line: "count " + home, want: "1"},
			{line: "multi_del_range " + home + " '' '' --yes", want: "1 record deleted"},
			{line: "count foo", want: "3"},
			{line: "del foo '' --redis", want: "OK"},
			{line: "count foo", want: "0"},

			// Native records need no flag while no Redis key has their name.
			{line: "set native a 1 --raw", want: "OK"},
			{line: "incr native a", want: "Redis clients do not see this record"},
			{line: "get native a", want: `"2"`},
			{line: "hash_scan native", want: "\"2\"  (invisible to Redis clients)\n\n1 record"},
			{line: "trace set native b 3", want: "partition"},
			{line: "count native", want: "2"},
			{line: "count native --redis", want: "0"},
			{line: "multi_del_range native '' '' --yes", want: "2 records deleted"},
			{line: "exist native a", want: "false", code: 3},

			{line: "--compression zstd set packed a value", want: "OK"},
			{line: "--compression zstd get packed a", want: `"value"`},
			{line: "get packed a --raw", want: "\x28\xb5\x2f\xfd"},
		} {
			l.expect(step.line, step.want, step.code)
		}
	}
}

// Each value of the counter lets exactly one of the competing conditional writes pass.
func TestConditionalWritesOnRedisKeysAreAtomic(t *testing.T) {
	t.Parallel()
	w, port := layoutWorld(t)
	l := openLayout(t, w, port, "single")
	l.run("counter", "HSET K n 0")
	const rounds, writers = 10, 4
	for round := range rounds {
		codes := make([]int, writers)
		var all sync.WaitGroup
		for i := range codes {
			all.Go(func() {
				_, codes[i] = l.shell(fmt.Sprintf("check_and_set counter -c n -t int_equal -o %d -s n -v %d", round, round+1))
			})
		}
		all.Wait()
		slices.Sort(codes)
		if !slices.Equal(codes, []int{0, 1, 1, 1}) {
			t.Fatalf("round %d: exit codes %v", round, codes)
		}
	}
}
