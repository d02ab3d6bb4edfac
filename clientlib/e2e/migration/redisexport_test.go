package migration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// startRedis starts a Redis that has DEBUG and validates all that it loads.
func (m *move) startRedis(options ...string) (s fixture.Redis, url string) {
	socket := redistest.StartWith(m.t, append([]string{"--enable-debug-command", "yes", "--sanitize-dump-payload", "yes"}, options...)...)
	s = fixture.DialRedis(m.t, socket)
	testenv.Succeeds(m.t, "the loading of the file", func() error {
		if reply := s.Ask("DBSIZE"); reply[0] == '-' {
			return fmt.Errorf("DBSIZE: %s", reply)
		}
		return nil
	})
	return s, "unix://" + socket
}

// streamNodes matches the fields of XINFO that depend on a stream's history.
var streamNodes = regexp.MustCompile(`radix-tree-\w+\r\n:\d+`)

// mustEqual compares two Redis servers, including the expiries and groups that the digest omits.
func (m *move) mustEqual(want, got fixture.Redis) {
	m.t.Helper()
	equal := func(words ...any) {
		m.t.Helper()
		if a, b := streamNodes.ReplaceAllString(want.Ask(words...), ""), streamNodes.ReplaceAllString(got.Ask(words...), ""); a != b {
			m.t.Errorf("%.100q:\n got %.2000q\nwant %.2000q", words, b, a)
		}
	}
	equal("DEBUG", "DIGEST")
	for _, db := range []int{1, 0} {
		equal("SELECT", db)
		for _, key := range fixture.Leaves(want.Must("KEYS", "*")) {
			equal("PEXPIRETIME", key)
			equal("HPEXPIRETIME", key, "FIELDS", 3, "a", "b", "c")
			equal("XINFO", "STREAM", key, "FULL", "COUNT", 0)
		}
	}
}

// Redis, then a table without a layout and one with the single layout, then Redis again.
func (m *move) wayBack() {
	source, url := m.startRedis("--repl-diskless-sync-delay", "0")
	fillRedis(source)
	source.Must("XGROUP", "CREATECONSUMER", "stream9", "workers", "idle")
	source.Must("XADD", "long entry", "1-1", "f", strings.Repeat("v", 16378), "g", "") // its size is encoded in two ways
	source.Must("SELECT", 1)
	fixture.FillStream(source, "{tag}stream", 9)
	// These exceed the memory buffer of the export, and the server's limit below.
	source.Must("EVAL", `for i = 1, 25 do redis.call('hset', 'large', i, string.rep('v', 200000))
		redis.call('rpush', 'large list', string.rep(i, 30000)) end`, 0)
	source.Must("EXPIREAT", "large", fixture.FarAway)
	m.expect("create back -e redis.layout=single", 0)
	const tables = " --db 1=back "
	m.expect("redis_import --no_follow"+tables+url, 0)

	folder, release := m.t.TempDir(), regexp.MustCompile(`redis_version:(\S+)`).FindStringSubmatch(source.Must("INFO"))[1]
	file := filepath.Join(folder, "dump.rdb")
	m.expect("redis_export --redis_version "+release+tables+file, 0, "keys written", "the file needs Redis")
	m.expect("redis_export "+file, 2, "--overwrite")
	loaded, _ := m.startRedis("--dir", folder)
	m.mustEqual(source, loaded)

	live, liveURL := m.startRedis()
	live.Must("SADD", "short", "replaced")
	m.expect("redis_export"+tables+liveURL, 0)
	m.mustEqual(source, live)

	live.Must("CONFIG", "SET", "proto-max-bulk-len", "1mb")
	live.Must("SET", "short", "kept")
	live.Must("SELECT", 1)
	live.Must("DEL", "large")
	m.expect("redis_export --keep"+tables+liveURL, 5, "1 key written", "kept in Redis", `key "in parts": it needs 15`, "1 left out")
	live.Must("SELECT", 0)
	if got := live.Must("GETSET", "short", 30000); got != "$4\r\nkept\r\n" {
		m.t.Errorf("--keep has left %q", got)
	}
	m.mustEqual(source, live)
	m.expect("redis_export"+tables+liveURL, 5)
	m.mustEqual(source, live)
}

func (m *move) exportRefusals() {
	m.port.Must("SET", "a", "1")
	m.port.Must("HSET", "fields", "f", "v")
	m.port.Must("HEXPIRE", "fields", 1000, "FIELDS", 1, "f")
	m.expect("set a hidden v", 0)
	m.expect("set x{tag} f v", 0) // Redis clients look for it under the hash key "tag"
	file := filepath.Join(m.t.TempDir(), "dump.rdb")
	m.expect("redis_export --redis_version 7 "+file, 5, "1 key written", "3 left out", "needs Redis 2.6 or later",
		`key "fields": a hash with expiring fields needs Redis 7.4`, `sort key "hidden"`, `key "x{tag}": Redis clients cannot reach`)
	m.expect("redis_export --overwrite "+file, 5, "2 keys written", "needs Redis 7.4 or later")
	m.expect("del a hidden", 0)
	m.expect("del x{tag} f", 0)
	for line, text := range map[string]string{
		"-": "standard output", "127.0.0.1:1": "redis://", file + ".gz": "compress", file + "/x/y": "not a directory", "s3:dump.rdb": "local",
		filepath.Dir(file): "not a regular file", "new --keep": "for a server", m.url + " --overwrite": "for a file", "new --redis_version x": "such as 7.0",
	} {
		m.expect("redis_export "+line, 2, text)
	}
	if files, _ := os.ReadDir(filepath.Dir(file)); len(files) != 1 {
		m.t.Errorf("the folder has %v", files)
	}
	m.expect("redis_export --db 99=temp "+m.url, 1, "database 99", "out of range")
	m.redis.Must("CONFIG", "SET", "maxmemory", 1)
	m.expect("redis_export "+m.url, 1, "is refused: OOM")
	m.redis.Must("CONFIG", "SET", "requirepass", "secret")
	m.expect("redis_export "+m.url, 1, "--redis_password_file")
}

// A payload may exceed limits.max_write, and a restored key wakes the clients that wait for it.
func (m *move) dumpAndRestore() {
	fillRedis(m.redis)
	ports, err := m.Cluster.Redis()
	if err != nil {
		m.t.Fatal(err)
	}
	m.redis.Must("RPUSH", "queue", "job")
	waiter := fixture.DialRedis(m.t, ports[1])
	waiter.Send([]byte("BLMOVE queue queue LEFT LEFT 0\r\n"))
	copyAll := func(from, to fixture.Redis) {
		for _, key := range fixture.Leaves(from.Must("KEYS", "*")) {
			at := strings.Replace(fixture.Leaves(from.Must("PEXPIRETIME", key))[0], "-1", "0", 1)
			to.Must("RESTORE", key, at, fixture.Leaves(from.Must("DUMP", key))[0], "ABSTTL", "REPLACE")
		}
	}
	copyAll(m.redis, m.port)
	if got := waiter.Reply(); got != "$3\r\njob\r\n" {
		m.t.Errorf("the blocked client got %q", got)
	}
	fixture.CompareRedis(m.t, m.redis, m.port, 0)
	back, _ := m.startRedis()
	copyAll(m.port, back) // "in parts" has 1.5 MB
	copyAll(m.port, m.port)
	fixture.CompareRedis(m.t, m.redis, back, 0)
	fixture.CompareRedis(m.t, m.redis, m.port, 0)
}

func (m *move) compatibilityCheck() {
	source, url := m.startRedis()
	source.Must("MSET", "a", "1", "b", "2")
	m.expect("redis_import --check "+url, 0, "problems")
	large := strings.Repeat("v", 1<<20+1)
	source.Must("EVAL", `for i = 1, 600 do redis.call('rpush', 'list', i); redis.call('xadd', 'stream', i, 'f', i) end`, 0)
	for _, command := range [][]any{
		{"LCS", "a", "b"}, {"RENAME", "b", "c"}, {"SLOWLOG", "GET"}, {"OBJECT", "REFCOUNT", "a"}, {"HSET", "", "f", "v"},
		{"RPUSH", "list", large}, {"XADD", "stream", "*", "f", large}, {"HSET", "hash", "f", large}, {"SADD", "set", large},
		{"ZADD", "zset", 1, large}, {"SET", "string", large}, {"SETRANGE", "huge", 64 << 20, "v"}, {"SET", strings.Repeat("k", 70_000), "v"},
		{"RPUSH", "fits", large[:600_000], large[:600_000]}, {"CONFIG", "SET", "maxmemory", "9gb", "maxmemory-policy", "allkeys-lru"},
		{"FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"}, {"SELECT", 3}, {"SET", "other", 1},
	} {
		source.Must(command...)
	}
	findings := func(args ...string) string {
		out, code := m.Exec(m.t, append([]string{"redis_import", "--check", url, "-j"}, args...), "")
		var doc struct {
			Findings []struct{ Level, Subject string }
		}
		if err := json.Unmarshal([]byte(out), &doc); err != nil || code != 5 {
			m.t.Fatalf("exit code %d, %v:\n%s", code, err, out)
		}
		return strings.ReplaceAll(fmt.Sprint(doc.Findings), " in database 0", "")
	}
	before := source.Must("DEBUG", "DIGEST")
	got := findings("-t", "temp", "--db", "1=none")
	m.check("the check", got, 0, 0, []string{
		"{problem LCS}", "{problem RENAME}", "{warning EVAL}", "{note DEBUG}", "{problem OBJECT REFCOUNT}", `{problem ""}`,
		`{problem "list"}`, `{problem "stream"}`, `{problem "hash"}`, `{problem "set"}`, `{problem "zset"}`, `{warning "string"}`, `{warning "huge"}`,
		`{problem "kkk`, "{warning maxmemory-policy allkeys-lru}", "{note libraries}", "{problem 1}", "{problem 3}",
	})
	if strings.Contains(got, "fits") || strings.Contains(got, "MSET") || source.Must("DEBUG", "DIGEST") != before {
		m.t.Errorf("a false finding, or Redis has changed: %s", got)
	}
	m.check("without a table", findings(), 0, 0, []string{"{note 3}", "{problem RENAME}"})
	m.isEmpty()
}
