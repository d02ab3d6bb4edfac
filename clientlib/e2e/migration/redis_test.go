package migration

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// move is a cluster whose tables temp and sessions are the databases 0 and 1, and a Redis.
type move struct {
	*fixture.World
	t           *testing.T
	port, redis fixture.Redis
	url, folder string // of the Redis
}

func TestMovingFromRedis(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.Start(t, onebox.Options{Metas: 1, Shards: 1, Redis: true, ReplicaExtra: "[limits]\nmax_write = \"1MiB\"\n",
		Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}, {Name: "sessions", Partitions: 2, Replicas: 3}}})
	ports, err := w.Cluster.Redis()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		run  func(*move)
	}{
		{"proxy", (*move).repair}, {"files", (*move).files}, {"bad files", (*move).badFiles}, {"left out", (*move).leftOut},
		{"single layout", (*move).singleLayout}, {"full source", (*move).fullSource}, {"login", (*move).login}, {"ends", (*move).ends}, {"live", (*move).live}, {"large keys", (*move).largeKeys},
		{"way back", (*move).wayBack}, {"export refusals", (*move).exportRefusals}, {"dump and restore", (*move).dumpAndRestore},
		{"check", (*move).compatibilityCheck}, {"layout check", (*move).layoutCheck},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := &move{World: w, t: t, port: fixture.DialRedis(t, ports[0])}
			m.port.Must("FLUSHALL")
			if c.name != "proxy" {
				socket := redistest.Start(t)
				m.redis, m.url, m.folder = fixture.DialRedis(t, socket), "unix://"+socket, filepath.Dir(socket)
				m.redis.Must("CONFIG", "SET", "repl-diskless-sync-delay", 0)
			}
			c.run(m)
		})
	}
}

// expect runs a command on the table temp. Its output must have all of the texts.
func (m *move) expect(line string, code int, texts ...string) {
	m.t.Helper()
	out, got := m.Exec(m.t, append([]string{"-t", "temp"}, strings.Fields(line)...), "")
	m.check(line, out, got, code, texts)
}

func (m *move) check(what, out string, got, code int, texts []string) {
	m.t.Helper()
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		m.t.Fatalf("%s: want exit code %d and %q, got %d and\n%.3000s", what, code, texts, got, out)
	}
}

func (m *move) save() (name string, data []byte) {
	m.t.Helper()
	m.redis.Must("SAVE")
	name = filepath.Join(m.folder, "dump.rdb")
	data, err := os.ReadFile(name)
	if err != nil {
		m.t.Fatal(err)
	}
	return name, data
}

func (m *move) file(data []byte) string {
	m.t.Helper()
	name := filepath.Join(m.t.TempDir(), "file")
	if err := os.WriteFile(name, data, 0o600); err != nil {
		m.t.Fatal(err)
	}
	return name
}

func gzipped(data []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(data) // into memory
	_ = z.Close()
	return b.Bytes()
}

func (m *move) isEmpty() {
	m.t.Helper()
	if size := m.port.Must("DBSIZE"); size != ":0\r\n" {
		m.t.Fatalf("the table has keys: %s", size)
	}
}

func (m *move) files() {
	fillRedis(m.redis)
	for _, line := range []string{"SELECT 1", "SET other 1", "SELECT 2", "MSET not 1 wanted 2"} {
		m.redis.Do(line)
	}
	name, data := m.save()
	m.expect("redis_import "+name, 2, "1 key in database 1, 2 keys in database 2: pass --db 1=TABLE or --skip_db 1")
	m.expect("redis_import --db 1=sessions --skip_db 2 --dry_run "+name, 0, "keys would be written, 2 in skipped databases")
	m.isEmpty()
	m.port.Must("SADD", "short", "what is replaced")
	m.port.Must("RPUSH", "long elements", "what is replaced")
	out, code := m.Exec(m.t, []string{"-t", "temp", "redis_import", "-", "--db", "1=sessions", "--skip_db", "2"}, string(gzipped(data)))
	m.check("from the standard input", out, code, 0, []string{fmt.Sprintf("%d keys written", fixture.CompareRedis(m.t, m.redis, m.port, 0, 1))})
}

func (m *move) badFiles() {
	m.redis.Must("MSET", "first", "1", "second", "some text", "third", "3")
	_, data := m.save()
	packed := gzipped(data)
	for text, data := range map[string][]byte{
		"it is empty":                  nil,
		`it begins with "hash_key,"`:   []byte("hash_key,value\n"),
		"as an append-only file does":  []byte("*1\r\n$4\r\nPING\r\n"),
		"commands follow the snapshot": slices.Concat(data, []byte("*1\r\n$4\r\nPING\r\n")),
		"it is cut off":                data[:len(data)-12],
		"the stored checksum is":       bytes.Replace(data, []byte("some text"), []byte("some test"), 1),
		"cannot be unpacked":           packed[:len(packed)-20],
	} {
		name := m.file(data)
		m.expect("redis_import "+name, 2, name, text)
	}
	name := m.file(data)
	for line, text := range map[string]string{
		"127.0.0.1:1": "a server is named redis://127.0.0.1:1", "redis://:secret@127.0.0.1:1": "--redis_password_file", "redis://127.0.0.1:1/3": "--db",
		name + " --db 0=temp,1=temp": "cannot share a table", name + " --db x": "want the number", name + " --rejects " + name: "would be overwritten",
	} {
		m.expect("redis_import "+line, 2, text)
	}
	m.expect("redis_import unix://"+m.folder+"/none", 4, "no such file")
	m.isEmpty()
}

func (m *move) leftOut() {
	for _, line := range []string{"SET kept 1", `HSET "" a b`} {
		m.redis.Do(line)
	}
	m.redis.Must("SET", strings.Repeat("k", 70_000), "v")
	m.redis.Must("XADD", "events", "1-1", "field", strings.Repeat("v", 2<<20))
	m.redis.Must("RPUSH", "large", "small", strings.Repeat("v", 2<<20))
	name, _ := m.save()
	m.expect("redis_import "+name, 5, "1 key written", "4 left out", `left out: database 0, key "events": larger than a write may be`,
		`key "large": larger than a write may be`, `key "": the empty key holds a string only`, "a key of more than 65,534 bytes")
	if keys := fixture.Leaves(m.port.Must("KEYS", "*")); !slices.Equal(keys, []string{"kept"}) {
		m.t.Errorf("the table has %q", keys)
	}
	list := m.file(nil)
	f := m.follow("--rejects", list)
	for _, line := range []string{"RENAME events kept", "XADD kept 2-1 a b", "XADD kept 3-1 a b", "SELECT 5", "SET late 1"} {
		m.redis.Do(line)
	}
	f.end(syscall.SIGTERM, 5, "6 left out")
	text, _ := os.ReadFile(list)
	m.check(list, string(text), strings.Count(string(text), "\n"), 6, []string{`"kept": larger than a write may be`, `database 5, key "late": no table`})
	m.isEmpty()
}

func (m *move) login() {
	m.redis.Must("SET", "a", "1")
	m.redis.Must("CONFIG", "SET", "requirepass", "secret")
	m.redis.Must("AUTH", "secret")
	line := "redis_import --no_follow " + m.url
	m.expect(line, 1, "NOAUTH", "--redis_password_file")
	m.expect(line+" --redis_password_file "+m.file([]byte("wrong")), 1, "the login is refused")
	password := " --redis_password_file " + m.file([]byte("secret\r\n"))
	m.expect(line+password, 0, "1 key written")
	if m.redis.Knows("acl") {
		line = strings.Replace(line, "unix://", "unix://mover@", 1) + password
		m.redis.Do("ACL SETUSER mover on >secret ~* +ping +info +command +select +time +type +pttl +dump +replconf")
		m.redis.Do("ACL SETUSER mover +pexpiretime")
		m.expect(line, 1, "PSYNC is refused", "import its RDB file")
		m.redis.Do("ACL SETUSER mover +psync")
		m.expect(line, 0, "1 key written")
	}
	fixture.CompareRedis(m.t, m.redis, m.port, 0)
}

// A stream and a HyperLogLog are followed into a table in which any keys go together.
func (m *move) singleLayout() {
	m.expect("create solo -e redis.layout=single", 0)
	fixture.FillStream(m.redis, "events", 30)
	m.redis.Must("PFADD", "seen", "a", "b")
	f := m.follow("--db", "0=solo")
	for _, line := range []string{
		"XADD events MAXLEN ~ 5 LIMIT 500 * f v", "XREADGROUP GROUP workers cat COUNT 4 STREAMS events >", "XACK events workers 21-0",
		"XAUTOCLAIM events workers bob 0 0 COUNT 6", "XGROUP CREATE events late 7", "XTRIM events MINID 3", "PFADD seen c",
		"PFMERGE all seen", "BITFIELD bits SET u8 0 65", `EVAL "redis.call('rpush', 'a', 2, 1); redis.call('sort', 'a', 'store', 'b')" 0`,
	} {
		m.redis.Do(line)
	}
	f.end(syscall.SIGINT, 0)
	m.port.Must("SELECT", "solo")
	if got, want := m.port.Stream("events"), m.redis.Stream("events"); !slices.Equal(got, want) {
		m.t.Errorf("the stream:\n got %q\nwant %q", got, want)
	}
	for _, line := range []string{"GET seen", "GET all", "GET bits", "LRANGE b 0 -1", "XINFO GROUPS events"} {
		if got, want := m.port.Do(line), m.redis.Do(line); got != want {
			m.t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	m.expect("-t solo redis_repair --dry_run", 1, "redis.layout=single")
}

// Redis up to 7.2 refuses transactions at maxmemory, even those that only read.
func (m *move) fullSource() {
	m.redis.Must("MSET", "a", "1", "b", "2")
	f := m.follow()
	m.redis.Must("CONFIG", "SET", "maxmemory", 1)
	m.redis.Must("RENAME", "a", "moved")
	f.end(syscall.SIGINT, 0)
	fixture.CompareRedis(m.t, m.redis, m.port, 0)
}

// following is a running redis_import.
type following struct {
	*move
	cmd *exec.Cmd
	log string
}

func (m *move) start(args ...string) *following {
	m.t.Helper()
	f := &following{move: m, log: m.file(nil), cmd: exec.Command(m.Program, append([]string{"-t", "temp", "redis_import", m.url}, args...)...)}
	out, err := os.Create(f.log)
	if err != nil {
		m.t.Fatal(err)
	}
	defer out.Close()
	f.cmd.Env, f.cmd.Stdout, f.cmd.Stderr = m.Env, out, out
	if err := f.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = f.cmd.Process.Kill() })
	return f
}

func (m *move) follow(args ...string) *following {
	f := m.start(args...)
	f.await("following: ", func() {})
	return f
}

func (f *following) output() string {
	text, _ := os.ReadFile(f.log) // what is missing in it is reported
	return string(text)
}

// await calls meanwhile until the command has printed a text.
func (f *following) await(text string, meanwhile func()) {
	f.t.Helper()
	testenv.Eventually(f.t, text, func() bool {
		meanwhile()
		out := f.output()
		if !strings.Contains(out, text) && strings.Contains(out, "error: ") {
			f.t.Fatal(out)
		}
		return strings.Contains(out, text)
	})
}

// end sends a signal, unless it is 0, and waits for the end.
func (f *following) end(signal syscall.Signal, code int, texts ...string) {
	f.t.Helper()
	_ = f.cmd.Process.Signal(signal)
	f.await(" written in ", func() {})
	_ = f.cmd.Wait()
	f.check("following", f.output(), f.cmd.ProcessState.ExitCode(), code, texts)
}

// Writes before, during and after the snapshot all reach the tables, even when connections to Redis
// are lost and a server of the cluster dies.
func (m *move) live() {
	r := testenv.Rand(m.t)
	change := func(n int) {
		for range n {
			m.redis.Do(randomChange(r))
		}
	}
	fillRedis(m.redis)
	change(1000)
	m.redis.Must("CONFIG", "SET", "repl-diskless-sync", []string{"yes", "no"}[r.IntN(2)])
	m.redis.Must("CONFIG", "SET", "repl-backlog-size", "64mb")
	f := m.start("--db", "1=sessions")
	f.await("following: ", func() { change(100) })
	change(3000)
	m.redis.Must("CLIENT", "KILL", "TYPE", "normal")
	m.redis.Must("CLIENT", "KILL", "TYPE", "replica")
	f.await("has been reestablished", func() { change(100) })

	// A key expires in the table while the change that prolongs it is on its way.
	m.redis.Must("SELECT", 0)
	m.redis.Must("SET", "session", "x", "EX", 5000)
	testenv.Eventually(m.t, "the key", func() bool { return m.port.Must("DEL", "session") == ":1\r\n" })
	m.redis.Must("PERSIST", "session")

	change(1000)
	if err := m.Cluster.Kill("replica3"); err != nil {
		m.t.Fatal(err)
	}
	change(1000)
	if err := m.Cluster.Restart("replica3"); err != nil {
		m.t.Fatal(err)
	}
	for range 200 {
		m.redis.Must("MULTI")
		change(10)
		m.redis.Ask("EXEC")
	}
	change(2000)
	f.end(syscall.SIGINT, 0, "changes followed")
	if keys := fixture.CompareRedis(m.t, m.redis, m.port, 0, 1); keys < 100 {
		m.t.Errorf("only %d keys were compared", keys)
	}
}

// A change that cannot be followed must not end like a complete migration.
func (m *move) ends() {
	m.redis.Must("SET", "a", "1")
	f := m.follow()
	m.redis.Must("FLUSHDB")
	f.end(0, 1, "FLUSHDB was run on the Redis server")

	fillRedis(m.redis)
	f = m.start("--rate", "1")
	f.await("snapshot: ", func() {})
	f.end(syscall.SIGINT, 1, "interrupted: the tables may lack keys")

	m.redis.Must("FLUSHDB")
	f = m.follow()
	m.redis.Send([]byte("SHUTDOWN NOSAVE\r\n"))
	f.end(0, 4, "connection lost")
}

// A key is written and deleted that has more elements than one command of the cluster may process.
func (m *move) largeKeys() {
	m.redis.Must("EVAL", "for i = 1, 52000 do redis.call('zadd', KEYS[1], i, i) end", 1, "board")
	m.redis.Must("EXPIREAT", "board", fixture.FarAway)
	f := m.follow()
	if got := m.port.Must("ZCARD", "board") + m.port.Must("EXPIRETIME", "board"); got != fmt.Sprintf(":52000\r\n:%d\r\n", fixture.FarAway) {
		m.t.Errorf("size and expiry: %q", got)
	}
	m.redis.Must("SET", "board", "small")
	f.end(syscall.SIGINT, 0)
	fixture.CompareRedis(m.t, m.redis, m.port, 0)
}

func (m *move) repair() {
	client, err := m.Cluster.Client()
	if err != nil {
		m.t.Fatal(err)
	}
	defer client.Close()
	table, err := client.OpenTable(m.t.Context(), "temp")
	if err != nil {
		m.t.Fatal(err)
	}
	put := func(key, value string, hash uint64, expire int64) {
		raw, _ := clientlib.RawKey(nil, []byte(key), nil)
		req := proto.PutRequest{Key: raw, Value: []byte(value), Expire: int32(expire)}
		if _, err := table.Exec(m.t.Context(), proto.CodePut, hash, req.AppendArgs(nil)); err != nil {
			m.t.Fatal(err)
		}
	}
	// As the proxy does: everything into partition 0, but with a geo table SET goes by the key.
	const until = 3_000_000_000
	var strays []string
	for i := 0; len(strays) < 600; i++ {
		key := fmt.Sprint("key", i)
		put(key, "old", 0, int64(i%2)*(until-engine.EpochOffset))
		if proto.KeyHash([]byte(key))%4 != 0 {
			strays = append(strays, key)
		}
	}
	put("a{tag}", "old", 0, until-engine.EpochOffset)
	put("b{tag}", "old", proto.KeyHash([]byte("b{tag}")), 0)
	m.port.Must("SET", strays[0], "newer")
	m.port.Must("HSET", strays[1], "newer", "hash")
	m.port.Must("SET", strays[2], "old")
	m.expect("redis_repair", 2, "--yes")
	m.expect("redis_repair --dry_run", 0, `"a{tag}" in partition 0`, "602 records in the wrong place")
	m.expect("redis_repair --keep --yes", 5, "602 records in the wrong place, 600 copied, 2 left")
	m.expect("redis_repair --yes", 5, "600 moved, 2 left", fmt.Sprintf("left: %q in partition 0: the key has another value", strays[0]))
	for i, key := range append(strays[3:], "a{tag}", "b{tag}") {
		want := ":-1\r\n"
		if key[len(key)-1]%2 == 1 && key != "b{tag}" {
			want = fmt.Sprintf(":%d\r\n", until)
		}
		if got := m.port.Must("GET", key) + m.port.Must("EXPIRETIME", key); got != "$3\r\nold\r\n"+want {
			m.t.Fatalf("%d: %s has %q", i, key, got)
		}
	}
	m.expect("redis_repair --yes --on_conflict drop", 0, "2 records in the wrong place, 2 dropped")
	if got := fixture.Leaves(m.port.Must("GET", strays[0]) + m.port.Must("HGET", strays[1], "newer")); !slices.Equal(got, []string{"newer", "hash"}) {
		m.t.Errorf("the newer keys have %q", got)
	}
	put(strays[0], "preferred", 0, 0)
	m.expect("redis_repair --yes --on_conflict replace", 0, "1 record in the wrong place, 1 moved")
	if got := fixture.Leaves(m.port.Must("GET", strays[0])); got[0] != "preferred" {
		m.t.Errorf("the replaced key has %q", got)
	}
	m.expect("redis_repair --dry_run", 0, "0 records in the wrong place")
}
