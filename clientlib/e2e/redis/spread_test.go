package redis

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// TestSpreadLayout covers the rules of the layout on one cluster. The tests of package engine/redis
// compare its replies with those of Redis.
func TestSpreadLayout(t *testing.T) {
	t.Parallel()
	login, _ := optionalLogins(t)
	c := startSpreadCluster(t, onebox.Options{MetaExtra: login, ReplicaExtra: login})
	c.table = c.create(t, clientlib.TableSpec{
		Name: "db1", Partitions: 16, Replicas: 2, Envs: map[string]string{proto.EnvRedisNumbered: "true"},
	}).table
	for _, test := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"readers see whole writes", c.readersSeeWholeWrites},
		{"transfers keep their sum", c.transfersKeepTheirSum},
		{"a renamed key exists once", c.renamedKeyExistsOnce},
		{"a transaction wakes blocked clients", c.transactionWakesBlockedClients},
		{"BLMOVE moves each job once", c.blockingMovesTakeEachJobOnce},
		{"a transaction publishes", c.transactionPublishes},
		{"consumers see earlier writes", c.consumersSeeEarlierWrites},
		{"queued writes have their own replies", c.queuedWritesHaveTheirOwnReplies},
		{"notifications keep their order", c.notificationsKeepTheirOrder},
		{"it runs what the single layout runs", c.runsWhatSingleRuns},
		{"the empty key holds only a string", c.emptyKeyHoldsOnlyAString},
		{"requests beyond the limits have no effect", c.oversizedRequestsHaveNoEffect},
		{"100000 keys", c.manyKeys},
		{"default TTL", c.defaultTTL},
		{"one standalone server", c.answersAsOneServer},
		{"permissions", c.permissions},
	} {
		t.Run(test.name, func(t *testing.T) {
			c.dial(t, 0).Must("flushdb")
			test.run(t)
		})
	}
}

// spreadCluster has three servers with two loops each. Its connections select table.
type spreadCluster struct {
	*testcluster.Cluster
	client *clientlib.Client
	ports  []string
	table  string
}

func startSpreadCluster(t *testing.T, o onebox.Options) *spreadCluster {
	o.Metas, o.Shards, o.Sync, o.Redis, o.Tables = 1, 2, "os", true, []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}
	c := &spreadCluster{Cluster: testcluster.Start(t, o)}
	var err error
	c.client = c.Connect()
	c.ports, err = c.Redis()
	c.Must(err)
	return c
}

// create returns the cluster with a new table, whose layout is spread by default.
func (c *spreadCluster) create(t *testing.T, spec clientlib.TableSpec) *spreadCluster {
	if spec.Envs == nil {
		spec.Envs = map[string]string{}
	}
	if spec.Envs[proto.EnvRedisLayout] == "" {
		spec.Envs[proto.EnvRedisLayout] = proto.LayoutSpread
	}
	_, err := c.client.CreateTable(testcluster.Context(t), spec)
	testenv.Must(t, err)
	testenv.Must(t, c.client.WaitHealthy(testcluster.Context(t), spec.Name, int(spec.Replicas)))
	with := *c
	with.table = spec.Name
	return &with
}

func (c *spreadCluster) dial(t *testing.T, server int) fixture.Redis {
	conn := fixture.DialRedis(t, c.ports[server%len(c.ports)])
	testenv.Eventually(t, "the server knows the table", func() bool {
		return conn.Ask("select", c.table) == "+OK\r\n" && conn.Do("exists a b c")[0] == ':'
	})
	return conn
}

// concurrently runs n clients, spread over the servers, and waits for them. They are subtests, so
// that each may end with Fatal.
func (c *spreadCluster) concurrently(t *testing.T, n int, client func(t *testing.T, i int, conn fixture.Redis)) {
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() { t.Run("client", func(t *testing.T) { client(t, i, c.dial(t, i)) }) })
	}
	clients.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// alsoSpread runs a test on simulated clusters without a layout and in the spread layout.
func alsoSpread(t *testing.T, test func(t *testing.T, layout string)) {
	for _, layout := range []string{"none", proto.LayoutSpread} {
		simulated.Subtest(t, layout, func(t *testing.T) { test(t, layout) })
	}
}

// startInLayout starts a cluster whose only table has a layout, or "none".
func startInLayout(t *testing.T, layout string, o onebox.Options) *testcluster.Cluster {
	c, table := testcluster.Start(t, o), o.Tables[0]
	if layout != "none" { // the new table takes over the database number
		client, ctx := c.Connect(), testcluster.Context(t)
		c.Must(client.DropTable(ctx, table.Name))
		_, err := client.CreateTable(ctx, clientlib.TableSpec{
			Name: table.Name, Partitions: int32(table.Partitions), Replicas: int32(table.Replicas),
			Envs: map[string]string{proto.EnvRedisLayout: layout},
		})
		c.Must(err)
		c.Settle()
	}
	return c
}

// numbered joins n copies of a text, in which # stands for the number of the copy.
func numbered(text string, n int) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(" " + strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return all.String()
}

func encode(lines ...string) (out []byte) {
	for _, line := range lines {
		words, _ := resp.Split(nil, []byte(line))
		out = resp.AppendCommand(out, words...)
	}
	return out
}

// pipeline sends all commands before it reads their replies.
func pipeline(conn fixture.Redis, lines ...string) (replies []string) {
	conn.Send(encode(lines...))
	for range lines {
		replies = append(replies, conn.Reply())
	}
	return replies
}

// transact returns the reply to EXEC.
func transact(conn fixture.Redis, lines ...string) string {
	return pipeline(conn, append(append([]string{"multi"}, lines...), "exec")...)[len(lines)+1]
}

// flat joins the strings, numbers and errors of a reply.
func flat(reply string) string { return strings.Join(fixture.Leaves(reply), " ") }

func requireFlat(t *testing.T, reply, want string) {
	t.Helper()
	if got := flat(reply); got != want {
		t.Fatalf("got %.300q, want %.300q", got, want)
	}
}

func (c *spreadCluster) defaultTTL(t *testing.T) {
	conn := c.create(t, clientlib.TableSpec{Name: "ttl", Partitions: 4, Replicas: 1, Envs: map[string]string{"default_ttl": "90000"}}).dial(t, 0)
	conn.Do("set alone 1")
	conn.Do("mset" + numbered("m# 1", 8))
	transact(conn, "set string 1", "hset hash f 1", "sadd set m", "rpush list a b", "zadd zset 1 m", "set own 1 ex 500000")
	pipeline(conn, "sunionstore union set none", "lmove list moved left left", "copy own copied",
		`eval "for _, k in ipairs(KEYS) do redis.call('set', k, 1) end" 2 script0 script1`)
	expect := func(keys, pattern string) {
		for key := range strings.FieldsSeq(keys) {
			conn.Expect([2]string{"ttl " + key, pattern})
		}
	}
	expect("alone string hash set list zset union moved script0 script1"+numbered("m#", 8), `^:(89\d\d\d|9000[01])\r`)
	expect("own copied", `^:(499\d\d\d|50000[01])\r`)
}

func (c *spreadCluster) manyKeys(t *testing.T) {
	const n = 100_000
	conn, keys := c.dial(t, 0), numbered("k#", n)
	requireFlat(t, conn.Do("mset"+numbered("k# #", n)), "OK")
	requireFlat(t, c.dial(t, 1).Do("mget"+keys), numbered("#", n)[1:])
	requireFlat(t, conn.Do("del"+keys+" none"), fmt.Sprint(n))
	requireFlat(t, conn.Do("dbsize"), "0")
}

// answersAsOneServer compares the description of the server with that of a table with the single
// layout. TestRedisDebuggingCoversAllServers has the commands on clients and statistics.
func (c *spreadCluster) answersAsOneServer(t *testing.T) {
	single := c.create(t, clientlib.TableSpec{
		Name: "one", Partitions: 1, Replicas: 2, Envs: map[string]string{proto.EnvRedisLayout: proto.LayoutSingle},
	})
	clientID := regexp.MustCompile(`id\r\n:\d+`)
	for server := range c.ports {
		ours, theirs := c.dial(t, server), single.dial(t, server)
		for _, conn := range []fixture.Redis{ours, theirs} {
			conn.Do("mset" + numbered("k# v", 200))
			conn.Do("expire k7 90000")
		}
		for _, line := range []string{"hello 3", "hello 2", "info cluster", "cluster info", "cluster slots", "dbsize", "keys k199", "readonly"} {
			if got, want := ours.Do(line), theirs.Do(line); clientID.ReplaceAllString(got, "") != clientID.ReplaceAllString(want, "") {
				t.Errorf("%s: got %q, the single layout has %q", line, got, want)
			}
		}
		ours.Expect([2]string{"info server", "redis_mode:standalone"}, [2]string{"role", "master"}, [2]string{"randomkey", `\nk\d+\r`})
		testenv.Eventually(t, "INFO counts the keys of all partitions", func() bool {
			return strings.Contains(ours.Do("info keyspace"), "db1:keys=200,")
		})
		seen := map[string]bool{}
		for cursor, first := "0", true; first || cursor != "0"; first = false {
			page := fixture.Leaves(ours.Must("scan", cursor, "count", 7))
			cursor = page[0]
			for _, key := range page[1:] {
				seen[key] = true
			}
		}
		if len(seen) != 200 {
			t.Errorf("SCAN finds %d of 200 keys", len(seen))
		}
	}

	monitor, conn := c.dial(t, 0), c.dial(t, 1)
	monitor.Must("monitor")
	lines := []string{"mset a 1 b 2", "multi", "incr a", "incr b", "exec", "rpush l0 x", "rpush l1 x", "rpush l2 x"}
	pipeline(conn, lines...)
	for _, line := range lines {
		if got, want := monitor.Reply(), `] "`+strings.ReplaceAll(line, " ", `" "`)+"\"\r\n"; !strings.HasSuffix(got, want) {
			t.Errorf("the monitor got %q, want %s", got, line)
		}
	}
}
