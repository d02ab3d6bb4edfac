package redis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// flushed stands for the null invalidation in a list of keys.
const flushed = "<all>"

// cachingConn separates the invalidations of a connection from its replies.
type cachingConn struct {
	*redistest.Conn
	keys []string // invalidated, and not yet taken
}

// note records a message if it is an invalidation or a notice.
func (c *cachingConn) note(message string) (recorded bool) {
	r, _ := resp.Decode([]byte(message))
	keys := r.At(1)
	switch {
	case r.Kind == '*' && string(r.At(1).Text) == "__redis__:invalidate" && string(r.At(0).Text) == "message":
		keys = r.At(2)
	case r.Kind != '>':
		return false
	case string(r.At(0).Text) != "invalidate":
		c.keys = append(c.keys, string(r.At(0).Text))
		return true
	}
	if keys.IsNull() {
		c.keys = append(c.keys, flushed)
	}
	for _, key := range keys.Items {
		c.keys = append(c.keys, string(key.Text))
	}
	return true
}

func (c *cachingConn) do(line string) string {
	reply := c.Do(line)
	for c.note(reply) {
		reply = c.Reply()
	}
	return reply
}

// take waits for n invalidated keys, and returns them sorted. After a flush there may be fewer.
func (c *cachingConn) take(t *testing.T, n int) []string {
	t.Helper()
	for len(c.keys) < n && !slices.Contains(c.keys, flushed) {
		c.Send(nil) // renews the deadline
		if message := c.Reply(); !c.note(message) {
			t.Fatalf("got %q, want an invalidation", message)
		}
	}
	n = min(n, len(c.keys))
	keys := slices.Sorted(slices.Values(c.keys[:n]))
	c.keys = c.keys[n:]
	return keys
}

// trackingScenarios are commands of the connections a and b (RESP3), r (RESP2, subscribed to the
// channel of invalidations), and w (another server). @ is a hash tag, and #r the ID of r. "wait"
// awaits an expiry. The last command causes an invalidation, so that a surplus one is noticed.
var trackingScenarios = map[string]string{
	"default mode": `a client tracking on; w set @k 1; a get @k; a get @absent; w set @other 1; w set @k 2; w set @k 3;
		a get @k; w setnx @k 4; w del @k; w rpush @absent x`,
	"types": `a client tracking on; w hset @h f 1; w sadd @s m; w zadd @z 1 m; w rpush @l x; w xadd @x 1-1 f v; a hget @h f;
		a sismember @s m; a zscore @z m; a llen @l; a xlen @x; w hset @h g 1; w srem @s m; w zincrby @z 1 m; w lpop @l;
		w xadd @x 2-1 f v; a hscan @h 0 match none; w hdel @h f; a ttl @h; w expire @h 1000; a exists @h @n; w rename @h @n`,
	"several keys":   `a client tracking on; a mget @1 @2 @3; w mset @1 x @3 x; a sinter @4 @5; w sadd @5 m; w set @2 x`,
	"several caches": `a client tracking on; b client tracking on; a get @k; b get @k; b get @b; w set @k 1; a set @b 1`,
	"writes are not reads": `a client tracking on; a incr @n; a getset @g 1; a watch @w; a unwatch; w mset @n 1 @g 1 @w 1;
		a get @n; w incr @n`,
	"own writes": `a client tracking on; a get @k; a set @k 1; a set @k 2; a get @k; a del @k`,
	"noloop":     `a client tracking on noloop; a get @k; a set @k 1; a get @k; w set @k 2`,
	"optin": `a client tracking on optin; a get @1; a client caching yes; a client trackinginfo; a get @2; a get @3;
		a client caching no; w mset @1 x @3 x; w set @2 x`,
	"optout": `a client tracking on optout; a client caching no; a client trackinginfo; a get @1; a get @2;
		a client caching yes; w set @1 x; w set @2 x`,
	"optin with a transaction": `a client tracking on optin; a client caching yes; a multi; a pttl @1; a get @2; a exec;
		a get @3; w set @3 x; w set @1 x; w set @2 x`,
	"transactions": `a client tracking on; a multi; a set @1 x; a get @1; a get @2; a set @2 x; a set @3 x; a exec;
		w set @2 y; w multi; w set @1 y; w exec`,
	"noloop with a transaction": `a client tracking on noloop; a multi; a set @1 x; a get @1; a set @2 x; a exec; w set @1 y`,
	"scripts": `a client tracking on; a eval "return redis.call('get', ARGV[1])" 1 @declared @undeclared;
		a eval_ro "return redis.call('hget', KEYS[1], 'f')" 1 @h; w set @declared 1; w set @undeclared 1;
		w eval "return redis.call('hset', KEYS[1], 'f', 1)" 1 @h`,
	"scripts with several keys": `a client tracking on; a eval "return redis.call('mget', KEYS[1], KEYS[2])" 3 @1 @2 @3;
		w set @3 x; w eval "redis.call('mset', KEYS[1], 1, KEYS[2], 1)" 2 @2 @1`,
	"own writes of several keys": `a client tracking on; b client tracking on noloop; a mget @1 @2 @3; b mget @1 @2 @3;
		a mset @1 x @2 x; a mget @1 @2; b mget @1 @2; b rename @2 @3; w del @1 @4`,
	"broadcast of several keys": `a client tracking on bcast prefix @; b client tracking on bcast prefix @ noloop;
		b mset @1 x @2 x @3 x; a rename @1 @4; w del @2 @3 @none`,
	"off and reset": `a client tracking on; a get @1; a client tracking off; a get @2; w set @1 x; a client tracking on;
		a reset; a client trackinginfo; b client tracking on; b get @3; w mset @2 x @3 x`,
	"broadcast": `a client tracking on bcast prefix @a prefix @b; b client tracking on bcast prefix @ab noloop;
		a client trackinginfo; w set @a1 x; w set @c x; w hset @ab f 1; b set @abc 1; a get @c; w set @c y;
		a client tracking on bcast prefix @c; w del @c; w mset @b1 x @ab2 x`,
	"redirect": `b hello 2; b client tracking on redirect #r; b client getredir; b client trackinginfo; b get @k;
		w set @k 1; b client tracking off; b client tracking on bcast prefix @p redirect #r; w set @p1 x`,
	"redirect in RESP3": `b client tracking on redirect #a; b get @k; w set @k 1`,
	"broken redirect": `a client tracking on redirect #r; a get @k; r quit; w set @k 1; a client trackinginfo;
		a client tracking on; a get @k; w set @k 2`,
	"expiry": `a client tracking on; a multi; a set @k 1 px 200; a get @k; a exec; a wait get @k; a get @k; w set @k 1`,
	"field expiry": `a client tracking on; w hset @h f 1 g 1; a multi; a hpexpire @h 200 fields 1 f; a hlen @h; a exec;
		a wait hget @h f; a hlen @h; w del @h`,
	"errors": `a client getredir; a client trackinginfo; a client caching yes; a client tracking; a client tracking maybe;
		a client tracking on prefix p; a client tracking on bcast optin; a client tracking on optin optout;
		a client tracking on redirect 0; a client tracking on redirect x; a client tracking on redirect #r redirect #r;
		a client tracking on bcast prefix @a prefix @ab; a client tracking on prefix; a client getredir 1;
		b client tracking on optin; b client tracking on optout; b client tracking on bcast; b client caching maybe;
		b client getredir; a client tracking on bcast prefix @a; a client tracking on bcast prefix @ab; a client tracking on;
		w set @a 1`,
}

// trackingSide is the connections of a scenario on Redis or on the cluster.
type trackingSide struct {
	conns map[string]*cachingConn
	ids   *strings.Replacer // from placeholders
	names *strings.Replacer // to placeholders
}

func newTrackingSide(t *testing.T, own, other, database string) trackingSide {
	s := trackingSide{conns: map[string]*cachingConn{}}
	var ids, names []string
	for name, address := range map[string]string{"a": own, "b": own, "r": own, "w": other} {
		c := &cachingConn{Conn: redistest.Dial(t, address)}
		c.do("select " + database)
		id := strings.TrimSpace(c.do("client id"))[1:]
		s.conns[name], ids = c, append(ids, "#"+name, id)
		if name == "r" {
			names = []string{":" + id + "\r\n", ":#r\r\n"}
			c.do("subscribe __redis__:invalidate")
		} else {
			c.do("hello 3")
		}
	}
	s.ids, s.names = strings.NewReplacer(ids...), strings.NewReplacer(names...)
	return s
}

// run executes a command, and returns its reply unless that depends on the kind of server.
func (s trackingSide) run(t *testing.T, name, command string) string {
	c := s.conns[name]
	reply := c.do(s.ids.Replace(command))
	switch {
	case command == "quit":
		c.Closed()
		delete(s.conns, name)
	case strings.HasPrefix(command, "hello"):
		return ""
	case strings.HasPrefix(command, "client"):
		return s.names.Replace(reply)
	}
	return reply
}

// compareTracking plays every scenario on Redis and on a table. servers returns the addresses for
// the connections that use a hash tag. Without tagged, @ is a plain prefix, except beside an
// undeclared key.
func compareTracking(t *testing.T, table string, tagged bool, servers func(tag string) (own, other string)) {
	reference := redistest.StartNewest(t)
	for title, script := range trackingScenarios {
		t.Run(title, func(t *testing.T) {
			for attempt := range 3 {
				tag := fmt.Sprintf("{%s-%d}", strings.ReplaceAll(title, " ", "-"), attempt)
				if !tagged && !strings.Contains(script, "@undeclared") {
					tag = strings.Trim(tag, "{}") + ":"
				}
				own, other := servers(tag)
				redis, cluster := newTrackingSide(t, reference, reference, "0"), newTrackingSide(t, own, other, table)
				if compareScenario(t, redis, cluster, strings.ReplaceAll(script, "@", tag)) {
					return
				}
			}
			t.Error("the caches were flushed in every attempt")
		})
	}
}

// compareScenario returns false if the cluster has flushed the caches, as it does after a stall.
func compareScenario(t *testing.T, redis, cluster trackingSide, script string) (completed bool) {
	queued, total := false, 0
	for i, step := range strings.Split(script, ";") {
		name, command, _ := strings.Cut(strings.TrimSpace(step), " ")
		where := "step " + strconv.Itoa(i) + ", " + name + " " + command
		if read, waits := strings.CutPrefix(command, "wait "); waits {
			testenv.Eventually(t, "Redis reports the expiry", func() bool {
				redis.run(t, "w", read) // it may expire a key only when it is read
				redis.run(t, name, "client id")
				return total+len(redis.conns[name].keys) > 0
			})
		} else if got, want := cluster.run(t, name, command), redis.run(t, name, command); got != want {
			t.Fatalf("%s: got %q, want %q", where, got, want)
		}
		if queued = command == "multi" || queued && command != "exec"; queued {
			continue
		}
		for name, c := range redis.conns {
			c.do("client id") // the invalidations precede its reply, and CLIENT CACHING outlasts it
			want := c.take(t, len(c.keys))
			if got := cluster.conns[name].take(t, len(want)); slices.Contains(got, flushed) {
				return false
			} else if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%s: %s got invalidations of %q, want %q", where, name, got, want)
			}
			total += len(want)
		}
	}
	for name, c := range cluster.conns {
		c.do("client id")
		if slices.Contains(c.keys, flushed) {
			return false
		} else if len(c.keys) > 0 || total == 0 {
			t.Errorf("%s got %q after the %d expected invalidations", name, c.keys, total)
		}
	}
	return true
}
