package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// cacheCluster has three servers with two loops each. Its database 0 is the table "c".
type cacheCluster struct {
	*testcluster.Cluster
	client *clientlib.Client
	ports  []string
}

func startCacheCluster(t *testing.T, partitions int) *cacheCluster {
	c := &cacheCluster{Cluster: testcluster.Start(t, onebox.Options{
		Metas: 1, Shards: 2, Sync: "os", Redis: true, Tables: []onebox.Table{{Name: "c", Partitions: partitions, Replicas: 3}},
	})}
	var err error
	c.client = c.Connect()
	c.ports, err = c.Redis()
	c.Must(err)
	for _, port := range c.ports {
		conn := redistest.Dial(t, port)
		testenv.Eventually(t, "the server knows the cluster version", func() bool { return conn.Do("client tracking on")[0] == '+' })
	}
	return c
}

func (c *cacheCluster) create(t *testing.T, name, layout string, partitions int32) {
	spec := clientlib.TableSpec{Name: name, Partitions: partitions, Replicas: 3}
	if layout != "" {
		spec.Envs = map[string]string{proto.EnvRedisLayout: layout}
	}
	_, err := c.client.CreateTable(t.Context(), spec)
	c.Must(err)
	c.Must(c.client.WaitHealthy(t.Context(), name, 3))
}

// dial returns a RESP3 connection to a server that has executed some commands.
func (c *cacheCluster) dial(t *testing.T, server int, commands ...string) *cachingConn {
	conn := &cachingConn{Conn: redistest.Dial(t, c.ports[server%len(c.ports)])}
	for _, command := range append([]string{"hello 3"}, commands...) {
		if reply := conn.do(command); reply[0] == '-' {
			t.Fatalf("%s: %s", command, reply)
		}
	}
	return conn
}

// cache reads a key until the connection holds it without a pending invalidation.
func (c *cachingConn) cache(t *testing.T, command string) (reply string) {
	testenv.Eventually(t, command+" succeeds", func() bool {
		c.keys, reply = nil, c.do(command)
		c.do("client id")
		return reply[0] != '-' && len(c.keys) == 0
	})
	return reply
}

// awaitStale waits until a key is invalidated or the cache is flushed.
func (c *cachingConn) awaitStale(t *testing.T, key string) {
	t.Helper()
	for got := ""; got != key && got != flushed; {
		got = c.take(t, 1)[0]
	}
}

// awaitTracked waits until a write invalidates its key, rather than the whole cache.
func awaitTracked(t *testing.T, reader, writer *cachingConn, key string) {
	t.Helper()
	testenv.Eventually(t, key+" is tracked", func() bool {
		reader.cache(t, "get "+key)
		return writer.do("incr " + key)[0] == ':' && reader.take(t, 1)[0] == key
	})
}

func TestRedisTracking(t *testing.T) {
	t.Parallel()
	c := startCacheCluster(t, 4)
	c.create(t, "single", proto.LayoutSingle, 1)
	c.create(t, "slots", proto.LayoutSlots, 4)
	c.create(t, "spread", proto.LayoutSpread, 16)
	apart := func(string) (own, other string) { return c.ports[0], c.ports[1] }
	t.Run("as Redis without a layout", func(t *testing.T) { compareTracking(t, "c", true, apart) })
	t.Run("as Redis in the single layout", func(t *testing.T) { compareTracking(t, "single", true, apart) })
	t.Run("as Redis in the slot layout", func(t *testing.T) {
		compareTracking(t, "slots", true, func(tag string) (own, other string) {
			owner := c.ports[0]
			if moved := strings.Fields(c.dial(t, 0, "select slots").do("get " + tag)); moved[0] == "-MOVED" {
				owner = moved[2]
			}
			return owner, owner
		})
	})
	t.Run("as Redis in the spread layout", func(t *testing.T) { compareTracking(t, "spread", false, apart) })
	t.Run("own writes across hash tags", c.ownWritesAcrossTags)
	t.Run("other writers", c.otherWriters)
	t.Run("expiries", c.expiries)
	t.Run("races", c.races)
	t.Run("jobs", func(t *testing.T) { c.jobs(t, "c", "other", 5) })
	t.Run("jobs in the spread layout", func(t *testing.T) { c.jobs(t, "spread", "{jobs}other", 2) })
	t.Run("changes of the table", c.tableChanges)
}

func (c *cacheCluster) otherWriters(t *testing.T) {
	c.create(t, "written", "", 4)
	reader, writer := c.dial(t, 0, "client tracking on", "select written"), c.dial(t, 1, "select written")
	table, err := c.client.OpenTable(t.Context(), "written")
	c.Must(err)

	reader.cache(t, "hget user name")
	c.Must(table.Set(t.Context(), []byte("user"), []byte("name"), []byte("ann")))
	reader.awaitStale(t, "user")

	var keys []string // in all partitions, and more than are read at once
	for i := range 1500 {
		keys = append(keys, fmt.Sprint("key", 1000+i))
	}
	writer.do("mset " + strings.Join(keys, " 1 ") + " 1")
	reader.cache(t, "mget "+strings.Join(keys, " "))
	writer.do("flushdb")
	if got := reader.take(t, len(keys)); !slices.Equal(got, keys) {
		t.Errorf("FLUSHDB has invalidated %q", got)
	}

	reader.cache(t, "mget "+strings.Join(keys, " "))
	transaction := table.Txn()
	for _, key := range keys {
		transaction.Then(clientlib.OpSet([]byte(key), nil, []byte("2")))
	}
	_, err = transaction.Commit(t.Context())
	c.Must(err)
	if got := reader.take(t, len(keys)); !slices.Equal(got, keys) {
		t.Errorf("a transaction has invalidated %q", got)
	}

	reader.cache(t, "get k")
	reader.Send([]byte("blpop queue 0\r\n"))
	writer.do("set k 1")
	reader.awaitStale(t, "k") // although the connection is blocked
	writer.do("rpush queue job")
	reader.Reply()

	reader.cache(t, "hget loaded f")
	c.Shell().Succeeds(t, fmt.Sprintf("cd %s && printf 'hash_key,sort_key,value\\nloaded,f,1\\n' >load.csv && "+
		"pegasus-shell -t written bulk_files load.csv -p local -r loads -c onebox --load", t.TempDir()))
	reader.awaitStale(t, "loaded")
	if got := reader.do("hget loaded f"); got != "$1\r\n1\r\n" {
		t.Errorf("the loaded field is %q", got)
	}
}

// expiries covers the keys whose expiry no write announces. A key that expires before it is read,
// as on a slow machine, is written again.
func (c *cacheCluster) expiries(t *testing.T) {
	table, err := c.client.OpenTable(t.Context(), "c")
	c.Must(err)
	plain, reader := c.dial(t, 1), c.dial(t, 0, "client tracking on")
	expires := func(conn *cachingConn, key string, cached func() bool) {
		t.Helper()
		testenv.Eventually(t, key+" is cached", cached)
		conn.awaitStale(t, key)
	}
	expires(reader, "native", func() bool {
		plain.do("hset native lasting 1")
		c.Must(table.SetTTL(t.Context(), []byte("native"), []byte("f"), []byte("1"), 2*time.Second))
		return reader.cache(t, "hlen native") == ":2\r\n"
	})
	if got := reader.do("hlen native"); got != ":1\r\n" {
		t.Errorf("the hash was invalidated before its field expired: HLEN is %q", got)
	}
	expires(reader, "large", func() bool {
		plain.do("eval \"for i = 1, 2000 do redis.call('sadd', KEYS[1], i) end redis.call('pexpire', KEYS[1], 500)\" 1 large")
		return reader.cache(t, "scard large") == ":2000\r\n"
	})
	for _, read := range []string{"get", "strlen"} {
		key, listener := "older:"+read, c.dial(t, 0)
		expires(listener, key, func() bool {
			listener.do("client tracking off")
			plain.do("set " + key + " 1 px 1500")
			listener.do("client tracking on bcast prefix " + key)
			return plain.do(read + " " + key)[1] == '1'
		})
	}
	listener := c.dial(t, 2, "client tracking on bcast prefix unread noloop", "set unread 1 px 100")
	listener.awaitStale(t, "unread")
}

// races keeps a cache as a client library does, while another connection writes. An invalidation
// that overtook a reply would leave the last value but one in it for ever.
func (c *cacheCluster) races(t *testing.T) {
	reader, writer := c.dial(t, 0, "client tracking on"), c.dial(t, 1)
	for round := 1; round <= 120; round++ {
		key := fmt.Sprint("race", round%8)
		writer.Send(fmt.Appendf(nil, "set %s %d\r\n", key, round))
		// The first read delays the reply to the second.
		reader.Send(fmt.Appendf(nil, "eval_ro 'for i = 1, %d do end' 1 slow\r\nget %s\r\n", round%3*100_000, key))
		var cached string
		for replies := 0; replies < 2; {
			if cached = reader.Reply(); !reader.note(cached) {
				replies++
			}
		}
		writer.Reply()
		for reader.keys = nil; !strings.HasSuffix(cached, fmt.Sprintf("\n%d\r\n", round)); reader.keys = nil {
			reader.awaitStale(t, key)
			cached = reader.do("get " + key)
		}
	}
	// The invalidation of a connection's own write arrives with the reply.
	for range 100 {
		reader.cache(t, "get own")
		reader.do("incr own")
		reader.do("client id")
		if len(reader.keys) == 0 {
			t.Fatal("a write was answered long before its invalidation")
		}
	}
}

// ownWritesAcrossTags checks that the invalidations of all partitions come with the reply.
func (c *cacheCluster) ownWritesAcrossTags(t *testing.T) {
	const keys = 12
	for mode, tracking := range []string{"client tracking on", "client tracking on bcast prefix own"} {
		conn := c.dial(t, mode, "select spread", tracking)
		for _, write := range slices.Repeat([]string{
			"mset" + numbered("own# 1", keys), "multi;" + numbered("incr own#;", keys) + "exec", "del" + numbered("own#", keys),
			`eval "for _, k in ipairs(KEYS) do redis.call('set', k, 1) end" 12` + numbered("own#", keys),
		}, 8) {
			conn.cache(t, "mget"+numbered("own#", keys))
			for line := range strings.SplitSeq(write+";client id", ";") {
				conn.do(line)
			}
			if len(conn.keys) != keys && !slices.Contains(conn.keys, flushed) {
				t.Fatalf("%s, %s: the reply came with the invalidations of %q", tracking, write, conn.keys)
			}
		}
	}
}

// jobs checks that the invalidations of a producer's writes precede its job. other is a list that
// a pop may name together with "jobs".
func (c *cacheCluster) jobs(t *testing.T, table, other string, rounds int) {
	worker, producer := c.dial(t, 0, "select "+table, "client tracking on"), c.dial(t, 1, "select "+table)
	var keys []string
	for i := range 200 {
		keys = append(keys, fmt.Sprint("item", i))
	}
	for _, pop := range slices.Repeat([]string{"blpop jobs 0", "brpop " + other + " jobs 0", "bzpopmin ranked 0"}, rounds) {
		worker.cache(t, "mget "+strings.Join(keys, " "))
		worker.Send([]byte(pop + "\r\n"))
		producer.do("mset " + strings.Join(keys, " 1 ") + " 1")
		producer.do(map[bool]string{false: "lpush jobs go", true: "zadd ranked 1 go"}[strings.HasPrefix(pop, "bz")])
		for worker.note(worker.Reply()) {
		}
		if len(worker.keys) < len(keys) && !slices.Contains(worker.keys, flushed) {
			t.Fatalf("%s: the job came after %d of %d invalidations", pop, len(worker.keys), len(keys))
		}
	}
}

func (c *cacheCluster) tableChanges(t *testing.T) {
	c.create(t, "moving", "", 2)
	c.create(t, "successor", "", 2)
	// They share a server, because another may go on using the former table for some seconds.
	reader, writer := c.dial(t, 0, "select moving", "client tracking on"), c.dial(t, 0, "select moving")
	for _, change := range []string{
		"pegasus-shell split moving --wait",
		"pegasus-shell set_layout moving single --yes",
		"pegasus-shell rename moving former && pegasus-shell rename successor moving",
	} {
		reader.cache(t, "get k")
		c.Shell().Succeeds(t, change)
		reader.awaitStale(t, flushed)
		for i := range 8 {
			awaitTracked(t, reader, writer, fmt.Sprint("k", i))
		}
	}
}

// TestRedisTrackingFailover loses the primary in three ways. Each time a write at the next primary
// must not leave the old value in a cache.
func TestRedisTrackingFailover(t *testing.T) { simulated.Run(t, testRedisTrackingFailover) }

func testRedisTrackingFailover(t *testing.T) {
	testcluster.ShortLeases(t)
	c := startCacheCluster(t, 1)
	for _, fault := range []struct{ begin, end func(name string) error }{
		{c.RestartDrained, nil},
		{func(name string) error { return c.Pause(name) }, func(name string) error { return c.Resume(name) }},
		{func(name string) error { return c.Kill(name) }, nil},
	} {
		c.Must(c.client.WaitHealthy(t.Context(), "c", 3))
		primary := c.Members("c")[0][0]
		at := slices.Index(c.Replicas(), primary.Address)
		writer := c.dial(t, at+2)
		readers := []*cachingConn{c.dial(t, at+1, "client tracking on"), c.dial(t, at+2, "client tracking on bcast")}
		for _, reader := range readers {
			awaitTracked(t, reader, writer, "k")
		}
		for _, reader := range readers {
			reader.cache(t, "get other")
		}
		c.Must(fault.begin(primary.Name))
		for _, reader := range readers {
			reader.awaitStale(t, flushed)
			awaitTracked(t, reader, writer, "k")
		}
		if fault.end != nil {
			c.Must(fault.end(primary.Name))
		}
	}
}

func TestRedisTrackingShowsKeysOnlyToReaders(t *testing.T) {
	t.Parallel()
	c := &notifyCluster{t: t, ctx: t.Context(), users: map[*redistest.Conn]string{}, Cluster: testcluster.Start(t, onebox.Options{
		Metas: 1, Replicas: 2, Sync: "os", Redis: true, Logins: true, Tables: []onebox.Table{{Name: "n", Partitions: 2, Replicas: 1}},
	})}
	var err error
	c.ports, err = c.Redis()
	c.Must(err)
	a := admin.New(c.Connect())
	c.Must(a.Revoke(c.ctx, admin.Grant{To: "*", On: "*", Rights: []string{"read", "write"}}))
	c.Must(a.Grant(c.ctx, admin.Grant{To: "app", On: "n", Rights: []string{"read", "write"}}))
	c.Must(a.Grant(c.ctx, readerGrant))
	for _, user := range []string{"app", "reader"} {
		c.Must(a.SetPassword(c.ctx, user, notifyPassword))
	}
	app, reader := &cachingConn{Conn: c.dial(0, "app")}, &cachingConn{Conn: c.dial(0, "reader")}
	for _, conn := range []*cachingConn{app, reader} {
		c.until(conn.Conn, "client tracking on bcast", "+OK")
		conn.do("hello 3")
	}
	if got := reader.do("client tracking on redirect " + strings.TrimSpace(app.do("client id"))[1:]); !strings.Contains(got, "does not exist") {
		t.Errorf("a redirection to another user's connection: %q", got)
	}
	for i := range 4 {
		awaitTracked(t, reader, app, fmt.Sprint("public", i))
	}
	c.Must(a.Revoke(c.ctx, readerGrant))
	testenv.Eventually(t, "the cache of the former reader is flushed", func() bool {
		app.do("incr public0")
		reader.do("client id")
		return slices.Contains(reader.keys, flushed) && strings.HasPrefix(reader.do("get public0"), "-NOPERM")
	})
	testenv.Eventually(t, "the reader's own server knows of the revocation", func() bool {
		return !slices.ContainsFunc([]string{"public1", "public2", "public3"}, func(key string) bool {
			return !strings.HasPrefix(reader.do("get "+key), "-NOPERM")
		})
	})
	app.do("set secret 1")
	app.awaitStale(t, "secret")
	reader.do("client id")
	if slices.Contains(reader.keys, "secret") {
		t.Errorf("a user without the read permission has got %q", reader.keys)
	}
}
