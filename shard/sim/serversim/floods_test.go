//go:build system

package serversim

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/sim/simcluster"
)

// flood exhausts one resource of the first server from the table noisy.
type flood struct {
	start func(*tenants)
	// These match the output of health, the server's metrics, and a reply to the flood. One of them
	// shows that the resource was exhausted.
	health, metric, reply string
	memory                int  // limits.max_memory, if not floodMemory
	perUser               bool // the flood also runs with one user, and with none, for both tables
}

const floodMemory = 32 << 20

func exhausted(kind, owner string) string { return "memory_exhausted.*" + kind + ".*MiB, by " + owner }

const queueFull = `shed_total{reason="queue_full",table="noisy"} [1-9]`

const noisyClients = `(user \w+|clients without a login) in table "noisy"`

var floods = map[string]flood{
	"memory for replies":             {start: (*tenants).leaveRepliesUnread, health: exhausted("replies", noisyClients)},
	"memory for input":               {start: (*tenants).sendHalfCommands, health: exhausted("input", noisyClients), perUser: true},
	"memory for requests":            {start: (*tenants).blockOnLongKeys, health: exhausted("requests", noisyClients), perUser: true},
	"memory for transactions":        {start: (*tenants).idleInMulti, health: exhausted("transactions", noisyClients), perUser: true},
	"memory for subscribers":         {start: (*tenants).idleSubscribed, health: exhausted("subscribers", noisyClients), perUser: true},
	"memory for scripts":             {start: (*tenants).runLargeScripts, health: exhausted("scripts", "table noisy"), memory: 4 * floodMemory},
	"memory for tracking":            {start: (*tenants).trackManyKeys, reply: "invalidate"},
	"read workers":                   {start: (*tenants).readColdKeys, health: "overloaded.*table noisy"},
	"workers across hash tags":       {start: (*tenants).runLongScripts, health: "overloaded.*table noisy"},
	"lock requests to other servers": {start: (*tenants).lockHotKey, health: "overloaded.*table noisy", memory: 16 * floodMemory},
	"delayed requests":               {start: (*tenants).exceedThrottle, metric: queueFull},
	"relayed requests":               {start: (*tenants).relayDelayedWrites, metric: queueFull},
}

// sharedResources returns the resources that the manual lists as shared.
func sharedResources(t *testing.T) (names []string) {
	page, err := os.ReadFile("../../../conf/docs/internals/resources.md")
	testenv.Must(t, err)
	_, section, _ := strings.Cut(string(page), "## Shared by tables and users")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(section, -1)[1:] {
		names = append(names, row[1])
	}
	return names
}

func TestFloodLeavesOtherTablesAlone(t *testing.T) {
	listed := sharedResources(t)
	for kind := range membudget.Kinds {
		if !slices.Contains(listed, "memory for "+kind.String()) {
			t.Errorf("the manual does not list the memory for %v", kind)
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(listed)), slices.Sorted(maps.Keys(floods))) {
		t.Fatalf("the resources %q do not match the floods", listed)
	}
	for _, name := range listed {
		f := floods[name]
		if f.metric != "" { // the page needs no login then
			t.Run(name, func(t *testing.T) { f.run(t, "", "") })
			continue
		}
		t.Run(name, func(t *testing.T) { f.run(t, "ann", "bob") })
		if f.perUser {
			t.Run(name+" of the same user", func(t *testing.T) { f.run(t, "ann", "ann") })
			t.Run(name+" without logins", func(t *testing.T) { f.run(t, "", "") })
		}
	}
}

func (f flood) run(t *testing.T, noisy, quiet string) {
	o := simcluster.Options{Logins: noisy != "", Replica: func(o *shard.Options) {
		o.Redis.Tables = []string{"noisy", "quiet"}
		o.Limits.MaxMemory, o.Limits.MaxSessions = max(f.memory, floodMemory), 10_000
		o.Limits.MaxReplies = o.Limits.MaxMemory / 4
	}}
	o.Links = simnet.Options{Latency: time.Millisecond, Turn: 20 * time.Microsecond, Window: 256 << 10}
	o.SyncTime, o.ColdShare = time.Millisecond, 0.5
	simcluster.Test(t, o, func(t *testing.T, c *simcluster.Cluster) {
		x := newTenants(t, c, noisy, quiet)
		defer x.stop()
		use := x.prepareQuietTable()
		f.start(x)
		var health string
		for end := time.Now().Add(8 * time.Second); time.Now().Before(end) && !t.Failed(); time.Sleep(time.Second) {
			use()
			out, _ := c.Shell(t.Context(), "health") // it fails if there is a problem
			health += out
		}
		if !regexp.MustCompile(f.health).MatchString(health) {
			t.Errorf("health does not match %s:\n%s", f.health, health)
		}
		if !regexp.MustCompile(f.metric).Match(x.page("/metrics")) {
			t.Errorf("no metric matches %s", f.metric)
		}
		if !strings.Contains(x.refusals(), f.reply) {
			t.Errorf("the flood got no %s, but %q", f.reply, x.refusals())
		}
		x.stop()
		testenv.Must(t, simcluster.Await(restTime, (&world{cluster: c}).atRest))
	})
}

func TestClientsShowTheirMemory(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		x := newTenants(t, c, "", "")
		defer x.stop()
		testenv.Must(t, x.pipeline(x.noisyConn(), []string{"multi"}, []string{"echo", strings.Repeat("x", 300_000)}))
		list, err := x.noisyConn().Do("client", "list")
		testenv.Must(t, err)
		if !regexp.MustCompile(`multi-mem=300\d{3} obl=0 oll=0 omem=0 tot-mem=300\d{3} cmd=echo`).Match(list.Text) {
			t.Errorf("CLIENT LIST: %s", list.Text)
		}
		page := x.page("/clients")
		if !regexp.MustCompile(`"memory_bytes":300\d{3}}`).Match(page) {
			t.Errorf("/clients: %s", page)
		}
	})
}

// tenants are the clients of the tables noisy and quiet.
type tenants struct {
	t            *testing.T
	cluster      *simcluster.Cluster
	noisy, quiet string // users

	ctx     context.Context
	cancel  func()
	workers sync.WaitGroup
	errors  sync.Map // of the flood, by their beginning
	numbers atomic.Int64
}

func newTenants(t *testing.T, c *simcluster.Cluster, noisy, quiet string) *tenants {
	x := &tenants{t: t, cluster: c, noisy: noisy, quiet: quiet}
	x.ctx, x.cancel = context.WithCancel(t.Context())
	for table, user := range map[string]string{"noisy": noisy, "quiet": quiet} {
		envs := map[string]string{proto.EnvRedisLayout: proto.LayoutSpread}
		_, err := c.Client.CreateTable(x.ctx, clientlib.TableSpec{Name: table, Partitions: 4, Envs: envs})
		testenv.Must(t, err)
		if user != "" {
			testenv.Must(t, c.Admin.SetPassword(x.ctx, user, password))
			testenv.Must(t, c.Admin.Grant(x.ctx, admin.Grant{To: user, On: table, Rights: []string{"read", "write"}}))
		}
		testenv.Must(t, c.Client.WaitHealthy(x.ctx, table, 3))
	}
	for table, user := range map[string]string{"noisy": noisy, "quiet": quiet} {
		testenv.Must(t, simcluster.Await(time.Minute, func(context.Context) error {
			conn, err := x.dial(user, table)
			if err != nil {
				return err
			}
			return x.do(conn, slices.Concat([]string{"mset"}, numbered("%d", 64))...)
		}))
	}
	return x
}

func (x *tenants) stop() {
	x.cancel()
	x.workers.Wait()
}

func numbered(format string, n int) (words []string) {
	for i := range n {
		words = append(words, fmt.Sprintf(format, i))
	}
	return words
}

// dial connects to the first server until the test ends.
func (x *tenants) dial(user, table string) (*simcluster.RedisConn, error) {
	conn, err := x.cluster.DialRedis(x.cluster.Replicas[0].RedisAddress())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(x.ctx, func() { _ = conn.Close() })
	if user != "" {
		err = x.do(conn, "auth", user, password)
	}
	if err == nil {
		err = x.do(conn, "select", table)
	}
	return conn, err
}

func (x *tenants) do(conn *simcluster.RedisConn, words ...string) error {
	return x.pipeline(conn, words)
}

// pipeline returns the first error among the replies to some commands.
func (x *tenants) pipeline(conn *simcluster.RedisConn, commands ...[]string) error {
	err := conn.Send(commands...)
	for i := 0; i < len(commands) && err == nil; i++ {
		var r resp.Reply
		r, err = conn.Receive()
		if r.IsError() {
			err = fmt.Errorf("%s: %s", commands[i][0], r.Text)
		}
	}
	return err
}

func (x *tenants) note(err error) {
	if err != nil {
		x.errors.Store(fmt.Sprintf("%.100s", err), true)
	}
}

func (x *tenants) refusals() (all string) {
	for text := range x.errors.Range {
		all += text.(string) + "\n"
	}
	return all
}

// page returns a page of the first server.
func (x *tenants) page(path string) []byte {
	web, err := x.cluster.DialRedis(x.cluster.Replicas[0].Address())
	testenv.Must(x.t, err)
	defer web.Close()
	_, err = fmt.Fprintf(web, "GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", path)
	testenv.Must(x.t, err)
	page, err := io.ReadAll(web.Conn)
	testenv.Must(x.t, err)
	return page
}

// repeat calls step from some goroutines until the test ends.
func (x *tenants) repeat(goroutines int, pause time.Duration, step func() error) {
	for range goroutines {
		x.workers.Go(func() {
			for ; x.ctx.Err() == nil; time.Sleep(pause) {
				x.note(step())
			}
		})
	}
}

// connect is repeat for a step that gets a new connection to the table noisy, which ends with it.
func (x *tenants) connect(goroutines int, step func(*simcluster.RedisConn) error) {
	x.repeat(goroutines, 300*time.Millisecond, func() error {
		conn, err := x.dial(x.noisy, "noisy")
		if conn != nil {
			defer conn.Close()
		}
		if err != nil {
			return err
		}
		return step(conn)
	})
}

// longScript looks for fields one round trip at a time, so it is long although computing takes no
// time.
const longScript = `for i = ARGV[1], 1, -1 do redis.call('hget', KEYS[2], string.format('z%04d', i)) end return 1`

// storeHash makes a hash on the last server that is too large to be fetched at once.
func (x *tenants) storeHash(conn *simcluster.RedisConn, table string) (key string) {
	key = x.keysOn(table, 2)[1]
	testenv.Must(x.t, x.do(conn, slices.Concat([]string{"hset", key}, numbered("%04d", 1200))...))
	return key
}

// prepareQuietTable returns a function that uses every shared resource, and requires prompt
// success.
func (x *tenants) prepareQuietTable() (use func()) {
	t, large := x.t, strings.Repeat("x", 100<<10)
	var conns [3]*simcluster.RedisConn
	for i := range conns {
		conn, err := x.dial(x.quiet, "quiet")
		testenv.Must(t, err)
		conns[i] = conn
	}
	conn, listener, cache := conns[0], conns[1], conns[2]
	hash := x.storeHash(conn, "quiet")
	testenv.Must(t, x.do(listener, "subscribe", "news"))
	testenv.Must(t, x.pipeline(cache, []string{"hello", "3"}, []string{"client", "tracking", "on"}, slices.Concat([]string{"mget"}, numbered("cached%d", 16))))
	timed := func(commands ...[]string) {
		t.Helper()
		began := time.Now()
		err := x.pipeline(conn, commands...)
		if err != nil || time.Since(began) > time.Second {
			t.Errorf("%s in the quiet table, after %v: %v", commands[0][0], time.Since(began), err)
		}
	}
	keys := []string{x.keysOn("quiet", 0)[0], x.keysOn("quiet", 1)[0], x.keysOn("quiet", 2)[0]}
	return func() {
		for _, key := range keys {
			timed([]string{"set", key, large})
			timed([]string{"get", key})
			timed([]string{"multi"}, []string{"set", key, large}, []string{"incr", "{" + key + "1}n"}, []string{"exec"})
			timed([]string{"eval", longScript, "2", key, hash, "20"})
		}
		timed([]string{"echo", large})
		timed([]string{"eval", "return #string.rep('x', 4.5e6)", "2", "a", "b"})
		receivers, err := conn.Do("publish", "news", large)
		if err != nil || receivers.Int() != 1 {
			t.Fatalf("the message had %s receivers: %v", receivers.Text, err)
		}
		_, err = listener.Receive()
		testenv.Must(t, err)
		pong, err := cache.Do("ping")
		if err != nil || string(pong.Text) != "PONG" {
			t.Errorf("the cache of the quiet table got %+v, %v", pong, err)
		}
	}
}

func (x *tenants) noisyConn() *simcluster.RedisConn {
	conn, err := x.dial(x.noisy, "noisy")
	testenv.Must(x.t, err)
	return conn
}

// occupy keeps the connections whose commands are accepted, with ever smaller texts.
func (x *tenants) occupy(commands func(text string) [][]string) {
	size := 2 << 20
	x.connect(1, func(conn *simcluster.RedisConn) error {
		for {
			kept, err := x.dial(x.noisy, "noisy")
			if err == nil {
				err = x.pipeline(kept, commands(strconv.FormatInt(x.numbers.Add(1), 10)+strings.Repeat("x", size))...)
			}
			if err != nil && (size < 1<<10 || x.ctx.Err() != nil) {
				return err
			}
			if err != nil {
				_ = kept.Close()
				size /= 2
			}
		}
	})
}

func (x *tenants) idleInMulti() {
	x.occupy(func(text string) [][]string { return [][]string{{"multi"}, {"echo", text}} })
}

func (x *tenants) idleSubscribed() {
	x.occupy(func(text string) [][]string { return [][]string{{"subscribe", text}} })
}

func (x *tenants) leaveRepliesUnread() {
	testenv.Must(x.t, x.do(x.noisyConn(), "set", "large", strings.Repeat("x", 200<<10)))
	x.connect(20, func(conn *simcluster.RedisConn) error {
		err := conn.Send(slices.Repeat([][]string{{"get", "large"}}, 100)...)
		time.Sleep(4 * time.Second)
		return err
	})
}

func (x *tenants) sendHalfCommands() {
	x.connect(300, func(conn *simcluster.RedisConn) error {
		_, err := fmt.Fprintf(conn, "*2\r\n$4\r\necho\r\n$60000\r\n%20000s", "")
		if err == nil {
			_, err = conn.Receive()
		}
		return err
	})
}

func (x *tenants) blockOnLongKeys() {
	keys := numbered("{k}%d"+strings.Repeat("x", 10_000), 5)
	x.connect(240, func(conn *simcluster.RedisConn) error {
		return x.do(conn, slices.Concat([]string{"blpop"}, keys, []string{"0"})...)
	})
}

func (x *tenants) runScripts(connections int, source string) {
	hash, homes := x.storeHash(x.noisyConn(), "noisy"), x.keysOn("noisy", 0)
	x.connect(connections, func(conn *simcluster.RedisConn) error {
		return x.do(conn, "eval_ro", source, "2", homes[x.numbers.Add(1)%int64(len(homes))], hash, "9999")
	})
}

func (x *tenants) runLongScripts() { x.runScripts(20, longScript) }

func (x *tenants) runLargeScripts() {
	x.runScripts(4, "local held = {} for i = 1, 30 do held[i] = string.rep('x', 1e6) end "+longScript)
}

func (x *tenants) trackManyKeys() {
	x.connect(1, func(conn *simcluster.RedisConn) error {
		err := x.pipeline(conn, []string{"hello", "3"}, []string{"client", "tracking", "on"})
		for ; err == nil; time.Sleep(10 * time.Millisecond) {
			var r resp.Reply
			r, err = conn.Do("get", strconv.FormatInt(x.numbers.Add(1), 10)+strings.Repeat("x", 60_000))
			if r.Kind == '>' {
				x.note(fmt.Errorf("%s", r.At(0).Text))
			}
		}
		return err
	})
}

func (x *tenants) readColdKeys() {
	x.t.Cleanup(x.cluster.Replicas[0].Disk.Slow(10 * time.Millisecond))
	key := x.keysOn("noisy", 0)[0]
	x.connect(600, func(conn *simcluster.RedisConn) (err error) {
		for err == nil {
			time.Sleep(time.Duration(x.numbers.Add(1)%400) * 100 * time.Microsecond) // reads of one turn share a job
			err = x.do(conn, "get", key)
		}
		return err
	})
}

func (x *tenants) lockHotKey() {
	client, err := x.cluster.NewClient(clientlib.Options{Pipeline: 16_000})
	testenv.Must(x.t, err)
	x.t.Cleanup(func() { _ = client.Close() })
	table, err := client.OpenTable(x.ctx, "noisy")
	testenv.Must(x.t, err)
	homes, hot := x.keysOn("noisy", 0), clientlib.OpIncr([]byte(x.keysOn("noisy", 1)[0]), nil, 1)
	x.repeat(7000, 100*time.Millisecond, func() error {
		home := homes[x.numbers.Add(1)%int64(len(homes))]
		_, err := table.Txn().Then(clientlib.OpIncr([]byte(home), nil, 1), hot).Commit(x.ctx)
		return err
	})
}

// throttle delays all writes of a table.
func (x *tenants) throttle(table string, by time.Duration) {
	rule := fmt.Sprintf("0*delay*%d", by.Milliseconds())
	testenv.Must(x.t, x.cluster.Admin.SetEnvs(x.ctx, table, map[string]string{"replica.write_throttling": rule}))
}

// keysOn returns keys of a table whose primary is the server with an index.
func (x *tenants) keysOn(table string, server int) []string {
	config, err := x.cluster.Client.QueryConfig(x.ctx, table)
	testenv.Must(x.t, err)
	return slices.DeleteFunc(numbered("key%d", 30_000), func(key string) bool {
		return config.Partitions[proto.KeyHash([]byte(key))%4].Primary.String() != x.cluster.Replicas[server].Address()
	})
}

// pipelineWrites keeps 32 writes in flight on each of some connections.
func (x *tenants) pipelineWrites(connections int, key string) {
	x.throttle("noisy", 3*time.Second)
	x.connect(connections, func(conn *simcluster.RedisConn) error {
		// A connection gets many requests in flight only after small replies.
		err := x.pipeline(conn, slices.Repeat([][]string{{"exists", key}}, 50)...)
		for err == nil {
			err = x.pipeline(conn, slices.Repeat([][]string{{"set", key, "v"}}, 32)...)
		}
		return err
	})
}

func (x *tenants) exceedThrottle() {
	x.throttle("quiet", time.Millisecond)
	x.pipelineWrites(1400, x.keysOn("noisy", 0)[0])
}

func (x *tenants) relayDelayedWrites() { x.pipelineWrites(500, x.keysOn("noisy", 1)[0]) }
