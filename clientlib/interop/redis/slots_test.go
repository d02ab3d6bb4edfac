package redis

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"pegasus/conf/testcluster"
)

// anew recreates the table of database 0, the only one that cluster clients use.
func anew(t *testing.T, options ...string) {
	t.Helper()
	for _, command := range [][]string{{"drop", "temp", "--yes"}, append([]string{"create", "temp", "-p", "8"}, options...)} {
		if out, err := run("", append([]string{"../../../bin/pegasus-shell", "--cluster", os.Getenv("PEGASUS_METAS")}, command...)...); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	for server := range servers() { // each server notices at its first rejected request
		tool(t, "redis-cli", server, "dbsize")
	}
}

// TestTableOfSlots runs Redis Cluster clients on a table with the slot layout, where only a slot's
// owner executes its commands.
func TestTableOfSlots(t *testing.T) {
	anew(t, "-e", "redis.layout=slots")
	layout = "slots"
	defer func() {
		layout = "keys"
		anew(t)
	}()
	t.Run("redis-cli", func(t *testing.T) {
		moved := 0
		for server := range servers() {
			if strings.HasPrefix(tool(t, "redis-cli", server, "get", "n"), "MOVED") {
				moved++
			}
			if got := tool(t, "redis-cli", server, "-c", "incr", "n"); got != strconv.Itoa(server+1) {
				t.Errorf("increment %d brings %q", server+1, got)
			}
		}
		if moved != len(servers())-1 {
			t.Errorf("%d of %d servers name another one", moved, len(servers()))
		}
	})
	t.Run("go-redis", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
		defer cancel()
		c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: servers()[1:2], MaxRedirects: -1, ReadTimeout: testcluster.Timeout})
		defer c.Close()
		before, err := c.DBSize(ctx).Result()
		must(t, err)
		use(t, ctx, c, "slots")
		if after, err := c.DBSize(ctx).Result(); err != nil || after-before != 54 {
			t.Errorf("54 keys were written, and all servers together count %d more, %v", after-before, err)
		}
	})
	t.Run("redis-benchmark", func(t *testing.T) { benchmark(t, []string{"--cluster"}) })
	t.Run("redis-py", TestPython)
	t.Run("Jedis and Lettuce", TestJava)
}
