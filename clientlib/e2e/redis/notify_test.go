package redis

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// notifyCluster is a cluster with authentication and the table "n". The user "app" may read, write
// and configure it, and "reader" may read it.
type notifyCluster struct {
	*testcluster.Cluster
	t      *testing.T
	ctx    context.Context
	client *clientlib.Client
	ports  []string
	users  map[*redistest.Conn]string
}

const notifyPassword = "a-long-password"

var readerGrant = admin.Grant{To: "reader", On: "n", Rights: []string{"read"}}

// until repeats a command until its reply has a prefix, because grants and failovers take a moment.
func (c *notifyCluster) until(conn *redistest.Conn, line, prefix string) {
	c.t.Helper()
	testenv.Eventually(c.t, line+" replies "+prefix, func() bool {
		reply, err := conn.Try(line)
		if err != nil { // the outcome is unknown
			conn.Redial()
			conn.Do("auth " + c.users[conn] + " " + notifyPassword)
		}
		return strings.HasPrefix(reply, prefix)
	})
}

func (c *notifyCluster) dial(server int, user string) *redistest.Conn {
	conn := redistest.Dial(c.t, c.ports[server%len(c.ports)])
	c.users[conn] = user
	c.until(conn, "auth "+user+" "+notifyPassword, "+OK")
	c.until(conn, "exists k", ":")
	return conn
}

// lastElement returns the last element of a connection's next reply.
func lastElement(conn *redistest.Conn) string {
	conn.Send(nil) // renews the deadline
	words := strings.Split(strings.TrimSpace(conn.Reply()), "\r\n")
	return words[len(words)-1]
}

func TestRedisWakeUpsAndMessagesCrossTheCluster(t *testing.T) {
	alsoSpread(t, notifyAcrossTheCluster)
}

func notifyAcrossTheCluster(t *testing.T, layout string) {
	testcluster.ShortLeases(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c := &notifyCluster{t: t, ctx: ctx, Cluster: startInLayout(t, layout, onebox.Options{
		Metas: 1, Shards: 2, Sync: "os", Redis: true, Logins: true, Tables: []onebox.Table{{Name: "n", Partitions: 2, Replicas: 3}},
	})}
	c.client, c.users = c.Connect(), map[*redistest.Conn]string{}
	var err error
	c.ports, err = c.Redis()
	c.Must(err)
	a := admin.New(c.client)
	c.Must(a.Revoke(ctx, admin.Grant{To: "*", On: "*", Rights: []string{"read", "write"}}))
	c.Must(a.Grant(ctx, admin.Grant{To: "app", On: "n", Rights: []string{"read", "write", "control"}}))
	c.Must(a.Grant(ctx, readerGrant))
	for _, user := range []string{"app", "reader"} {
		c.Must(a.SetPassword(ctx, user, notifyPassword))
	}
	c.messages()
	c.notifications()
	c.wakeUps()
}

// messages publishes to subscribers on all servers, and revokes their permission.
func (c *notifyCluster) messages() {
	publisher := c.dial(0, "app")
	var subscribers []*redistest.Conn
	for i := range 6 {
		subscribers = append(subscribers, c.dial(i, "reader"))
		c.until(subscribers[i], "subscribe news", "*3")
	}
	c.until(publisher, "pubsub numsub news", "*2\r\n$4\r\nnews\r\n:6")
	// A message whose count is complete has reached all subscribers before the next is published.
	// Others have met a server that stalled.
	var counted []string
	sent := 0
	testenv.Eventually(c.t, "12 messages have 6 receivers", func() bool {
		sent++
		n := strconv.Itoa(sent)
		lines := []string{"publish news " + n}
		if sent%2 == 0 {
			lines = []string{"multi", "incr k" + n, lines[0], "exec"}
		}
		reply := ""
		for _, line := range lines {
			reply = publisher.Do(line)
		}
		if strings.HasSuffix(reply, ":6\r\n") {
			counted = append(counted, n)
		}
		return len(counted) == 12
	})
	for _, s := range subscribers {
		for _, want := range counted {
			for got := lastElement(s); got != want; got = lastElement(s) {
				if slices.Contains(counted, got) {
					c.t.Fatalf("got message %s, want %s", got, want)
				}
			}
		}
	}
	reader := c.dial(1, "reader")
	c.until(reader, "publish news x", "-NOPERM")
	c.until(reader, "config set notify-keyspace-events KEA", "-NOPERM this user has no permissions to change")
	c.Must(admin.New(c.client).Revoke(c.ctx, readerGrant))
	testenv.Eventually(c.t, "the subscribers are disconnected", func() bool {
		return publisher.Do("publish news secret") == ":0\r\n" && strings.HasSuffix(publisher.Do("pubsub numsub news"), ":0\r\n")
	})
	c.until(reader, "exists k", "-NOPERM")
}

func (c *notifyCluster) notifications() {
	writer, subscriber := c.dial(0, "app"), c.dial(1, "app")
	c.until(writer, "config set notify-keyspace-events Ex", "+OK")
	c.until(subscriber, "config get notify-keyspace-events", "*2\r\n$22\r\nnotify-keyspace-events\r\n$2\r\nxE")
	c.until(subscriber, "subscribe __keyevent@0__:expired", "*3")
	sessions := 0
	testenv.Eventually(c.t, "an expiry is notified", func() bool {
		sessions++ // a new key, because overwriting one could forestall its notification
		writer.Do("set session" + strconv.Itoa(sessions) + " 1 px 1")
		return strings.Contains(subscriber.Do("ping"), "\r\nsession")
	})
}

// wakeUps blocks clients through a split and the loss of a primary.
func (c *notifyCluster) wakeUps() {
	victim := -1
	testenv.Eventually(c.t, "the first partition has a primary", func() bool {
		if config, err := c.client.QueryConfig(c.ctx, "n"); err == nil {
			victim = slices.Index(c.Replicas(), config.Partitions[0].Primary.String())
		}
		return victim >= 0
	})
	producer := c.dial(victim+1, "app")
	var workers []*redistest.Conn
	for i := range 16 {
		workers = append(workers, c.dial(victim+1+i%2, "app"))
		workers[i].Send([]byte("blpop q" + strconv.Itoa(i) + " 0\r\n"))
	}
	feed := func(from, to int) {
		for i := from; i < to; i++ {
			c.until(producer, "rpush q"+strconv.Itoa(i)+" job", ":")
			if got := lastElement(workers[i]); got != "job" {
				c.t.Fatalf("worker %d got %q", i, got)
			}
		}
	}
	feed(0, 4)
	testenv.Eventually(c.t, "the table is split", func() bool {
		_ = admin.New(c.client).Split(c.ctx, "n", 4) // refused once it has begun
		config, err := c.client.QueryConfig(c.ctx, "n")
		return err == nil && len(config.Partitions) == 4 && c.client.WaitHealthy(c.ctx, "n", 3) == nil
	})
	feed(4, 10)
	c.Must(c.client.WaitHealthy(c.ctx, "n", 3)) // the victim must not be the last member of a group
	c.Must(c.Kill("replica" + strconv.Itoa(victim+1)))
	feed(10, 16)
	c.until(workers[1], "subscribe news", "*3")
	c.until(producer, "publish news after", ":1")
}
