package redis

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/testenv"
)

// TestRedisScriptsAcrossFailover loads a script and a library through the primary, stops an endless
// script there, kills that server, and runs both through a server that has never seen them.
func TestRedisScriptsAcrossFailover(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	c := testcluster.Start(t, onebox.Options{Metas: 1, Redis: true, Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 3}}})
	client, err := clientlib.Dial(clientlib.Options{Metas: c.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	if err := client.WaitHealthy(ctx, "r", 3); err != nil {
		t.Fatal(err)
	}
	ports, err := c.Redis()
	if err != nil {
		t.Fatal(err)
	}
	config, err := client.QueryConfig(ctx, "r")
	if err != nil {
		t.Fatal(err)
	}
	primary := max(slices.Index(c.Replicas(), config.Partitions[0].Primary.String()), 0)
	conn := redistest.Dial(t, ports[primary])
	// Every command is idempotent, so it is repeated after a timeout.
	expect := func(command, want string) {
		t.Helper()
		var reply string
		testenv.Eventually(t, "a definite reply to "+command, func() bool {
			var err error
			if reply, err = conn.Try(command); err != nil { // the outcome is unknown
				conn.Redial()
				return false
			}
			return !strings.Contains(reply, "ERR ERR_") && !strings.HasPrefix(reply, "-TRYAGAIN")
		})
		if !strings.HasPrefix(reply, want) {
			t.Fatalf("%s: got %q, want %q", command, reply, want)
		}
	}
	const source = `redis.call('set', KEYS[1] .. ARGV[1], ARGV[1]) return redis.call('mget', '{t}a', '{t}b', '{t}c')`
	sha := redis.ScriptSHA([]byte(source))
	expect(`script load "`+source+`"`, "$40\r\n"+sha)
	expect(`function load replace "#!lua name=l\nredis.register_function('f', function(k) return redis.call('get', k[1]) end)"`, "$1\r\nl")
	expect("evalsha "+sha+" 1 {t} a", "*3\r\n$1\r\na\r\n$-1\r\n$-1\r\n")
	expect(`eval "redis.call('set', KEYS[1], 'c') while true do end" 1 {t}c`, "-ERR the script ran for more than")
	if err := client.WaitHealthy(ctx, "r", 3); err != nil { // the victim must not be the last member
		t.Fatal(err)
	}
	if err := c.Kill("replica" + strconv.Itoa(primary+1)); err != nil {
		t.Fatal(err)
	}
	conn = redistest.Dial(t, ports[(primary+1)%len(ports)])
	expect("evalsha "+sha+" 1 {t} b", "*3\r\n$1\r\na\r\n$1\r\nb\r\n$-1\r\n")
	expect("fcall f 1 {t}b", "$1\r\nb")
}
