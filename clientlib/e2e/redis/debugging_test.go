package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// debuggedCluster has two tables with one layout, each for the user of the same name.
// Clients without a login may do everything.
type debuggedCluster struct {
	*testcluster.Cluster
	t        *testing.T
	ports    []string
	auditLog string
}

// optionalLogins returns the configuration for servers that also accept clients without a login.
func optionalLogins(t *testing.T) (config, auditLog string) {
	dir := t.TempDir()
	auditLog, secret := filepath.Join(dir, "audit.log"), filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte("the secret of this cluster"), 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("[login]\nmode = \"allowed\"\nadministrators = [\"root\"]\ncluster_secret = %q\naudit_log = %q\n", secret, auditLog), auditLog
}

func startDebuggedCluster(t *testing.T, layout string, partitions int32) *debuggedCluster {
	login, auditLog := optionalLogins(t)
	c := &debuggedCluster{t: t, auditLog: auditLog}
	c.Cluster = testcluster.Start(t, onebox.Options{
		Metas: 1, Shards: 2, Redis: true, MetaExtra: login, ReplicaExtra: login,
		Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 3}},
	})
	var err error
	c.ports, err = c.Redis()
	c.Must(err)
	client, ctx := c.Connect(), testcluster.Context(t)
	a := admin.New(client)
	c.Must(a.Revoke(ctx, admin.Grant{To: "*", On: "*", Rights: []string{"read", "write"}}))
	for _, name := range []string{"ann", "bob"} {
		envs := map[string]string{"redis.layout": layout, "replica.slow_query_threshold": "20"}
		_, err = client.CreateTable(ctx, clientlib.TableSpec{Name: name, Partitions: partitions, Envs: envs})
		c.Must(err)
		c.Must(a.Grant(ctx, admin.Grant{To: name, On: name, Rights: []string{"read", "write"}}))
		c.Must(a.SetPassword(ctx, name, notifyPassword))
	}
	c.Settle()
	return c
}

// await repeats a command until its reply matches, because a busy server may miss an inquiry.
func (c *debuggedCluster) await(conn *redistest.Conn, line, pattern string) (reply string) {
	c.t.Helper()
	testenv.Eventually(c.t, line+" replies "+pattern, func() bool {
		reply = conn.Do(line)
		return regexp.MustCompile("(?s)" + pattern).MatchString(reply)
	})
	return reply
}

// dial connects to a server as a user, or without a login, and selects a table.
func (c *debuggedCluster) dial(server int, user, table string) *redistest.Conn {
	conn := redistest.Dial(c.t, c.ports[server%len(c.ports)])
	if user != "" {
		c.await(conn, "auth "+user+" "+notifyPassword, "OK")
	}
	conn.Do("select " + table)
	c.await(conn, "del nothing", ":0")
	return conn
}

func TestRedisDebuggingCoversAllServers(t *testing.T) {
	t.Parallel()
	for layout, partitions := range map[string]int32{"single": 1, "spread": 4} {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			startDebuggedCluster(t, layout, partitions).debug()
		})
	}
}

func (c *debuggedCluster) debug() {
	operator := c.dial(0, "", "ann")
	c.workers(operator)
	c.statistics(operator)
	c.slowLog()
	c.monitor()

	c.await(operator, "waitaof 1 2 0", `^\*2\r\n:1\r\n:2\r\n`)
	paused := c.Names(onebox.Replica)[2]
	c.Must(c.Pause(paused))
	c.await(operator, "info stats", "keyspace_hits:[1-9]")
	if reply := operator.Do("client list"); strings.Contains(reply, "laddr="+c.ports[2]) || !strings.Contains(reply, "laddr="+c.ports[0]) {
		c.t.Errorf("beside a paused server: %q", reply)
	}
	c.Must(c.Resume(paused))
	c.await(operator, "client list", "laddr="+c.ports[2])
}

// workers lists and kills the connections of a user on all servers.
func (c *debuggedCluster) workers(operator *redistest.Conn) {
	var workers []*redistest.Conn
	ids := map[string]bool{}
	for i := range 6 {
		workers = append(workers, c.dial(i, "ann", "ann"))
		workers[i].Do("client setname worker")
		ids[workers[i].Do("client id")] = true
	}
	if len(ids) != len(workers) {
		c.t.Errorf("client IDs: %v", ids)
	}
	workers[1].Send([]byte("blpop jobs 0\r\n"))
	ann, bob := c.dial(0, "ann", "ann"), c.dial(2, "bob", "bob")
	c.await(ann, "client list", `^\$\d+\r\n(id=[^\n]* user=ann [^\n]*\n){7}\r\n$`)
	c.await(ann, "info clients", "connected_clients:9\r\nblocked_clients:1\r\n")
	c.await(bob, "client kill type normal", "^:0")
	for _, reason := range [][2]string{{"timeout", "*-1\r\n"}, {"error", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"}} {
		unblock := "client unblock " + strings.Trim(workers[2].Do("client id"), ":\r\n") + " " + reason[0]
		workers[2].Send([]byte("blpop other 0\r\n"))
		c.await(ann, "info clients", "blocked_clients:2\r\n")
		c.await(bob, unblock, "^:0")
		c.await(ann, unblock, "^:1")
		if workers[2].Reply() != reason[1] {
			c.t.Errorf("%s: the client has not got %q", unblock, reason[1])
		}
	}
	testenv.Eventually(c.t, "the workers are killed", func() bool {
		ann.Do("client kill type normal")
		return strings.Contains(operator.Do("info clients"), "connected_clients:3\r\n") &&
			strings.Count(operator.Do("client list"), "user=bob") == 1
	})
	for _, worker := range workers {
		if rest := worker.Closed(); rest != "" {
			c.t.Errorf("a killed client got %q", rest)
		}
	}
	testenv.Eventually(c.t, "the audit log has the kill", func() bool {
		text, _ := os.ReadFile(c.auditLog)
		return regexp.MustCompile(`"ann".*CLIENT KILL.*"ok".*killed [1-6] ann@127`).Match(text)
	})
}

func (c *debuggedCluster) statistics(operator *redistest.Conn) {
	conns := []*redistest.Conn{c.dial(0, "ann", "ann"), c.dial(1, "ann", "ann"), c.dial(2, "ann", "ann")}
	testenv.Eventually(c.t, "the statistics are reset", func() bool { // the servers' port checks connect too
		operator.Do("config resetstat")
		return strings.Contains(operator.Do("info stats"), "total_connections_received:0\r\n")
	})
	conns[0].Do("set string 1")
	conns[0].Do("hset hash f v")
	for _, conn := range conns {
		for _, line := range []string{"get string", "get absent", "hget hash f", `eval "redis.call('get', 'absent')" 0`, "lpop hash"} {
			conn.Do(line)
		}
	}
	c.await(operator, "info stats", "total_net_output_bytes:[1-9].*keyspace_hits:6\r\nkeyspace_misses:6\r\n")
	c.await(operator, "info all", "cmdstat_get:calls=6,usec=[1-9].*cmdstat_lpop:calls=3,.*failed_calls=3.*errorstat_WRONGTYPE:count=3")
	conns[1].Do("set brief 1 px 1")
	c.await(conns[2], "get brief", `^\$-1`)
	conns[0].Do("get brief")
	c.await(operator, "info stats", "expired_keys:1\r\n")
}

func (c *debuggedCluster) slowLog() {
	const script = "for i = 1, 3000000 do end"
	ann, bob := c.dial(1, "ann", "ann"), c.dial(2, "bob", "bob")
	for _, command := range []string{"eval", "eval_ro"} {
		testenv.Eventually(c.t, command+" is in the slow log", func() bool {
			ann.Do(command + ` "` + script + `" 1 slow`)
			log, _ := resp.Decode([]byte(ann.Do("slowlog get -1")))
			for _, e := range log.Items {
				if words := e.At(3); string(words.At(0).Text) == command && string(words.At(1).Text) == script {
					return e.At(2).Int() >= 20_000 && string(words.At(3).Text) == "slow"
				}
			}
			return false
		})
	}
	if reply := bob.Do("slowlog get -1"); strings.Contains(reply, script) {
		c.t.Errorf("another user sees %q", reply)
	}
	testenv.Eventually(c.t, "the slow log is empty", func() bool {
		ann.Do("slowlog reset")
		return ann.Do("slowlog len") == ":0\r\n"
	})
}

func (c *debuggedCluster) monitor() {
	m, ann, bob := c.dial(0, "ann", "ann"), c.dial(1, "ann", "ann"), c.dial(2, "bob", "bob")
	c.await(m, "monitor", `^\+OK`)
	bob.Do("set secret 1")
	ann.Do("auth ann " + notifyPassword)
	ann.Do("set shown 1")
	for _, want := range []string{`"auth" "(redacted)" "(redacted)"`, `"set" "shown" "1"`} {
		if line := m.Reply(); !strings.HasSuffix(line, "] "+want+"\r\n") {
			c.t.Errorf("got %q, want %s", line, want)
		}
	}
	c.Must(admin.New(c.Connect()).Revoke(testcluster.Context(c.t), admin.Grant{To: "ann", On: "ann", Rights: []string{"read"}}))
	if rest := m.Closed(); rest != "" {
		c.t.Errorf("the monitor also got %q", rest)
	}
}
