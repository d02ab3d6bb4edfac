package redis

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// Two of the three servers relay the commands. The client sends each pipeline before it reads.
func TestThrottledRedisPipelineIsExecutedInOrder(t *testing.T) {
	t.Parallel()
	testcluster.DefaultLimits(t)
	cluster := testcluster.Start(t, onebox.Options{
		Metas: 1, Shards: 2, Sync: "os", Redis: true,
		Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 1}},
	})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	// The primary applies both settings together, and a client can observe the second.
	settings := map[string]string{"replica.write_throttling": "100*delay*50", "default_ttl": "86400"}
	cluster.Must(cluster.Connect().UpdateAppEnvs(ctx, "r", settings))
	ports, err := cluster.Redis()
	cluster.Must(err)
	probe := redistest.Dial(t, ports[0])
	testenv.Eventually(t, "the throttle is in force", func() bool {
		if probe.Do("set probe v") != "+OK\r\n" {
			return false
		}
		ttl, err := strconv.Atoi(strings.Trim(probe.Do("ttl probe"), ":\r\n"))
		return err == nil && ttl > 0
	})
	for i, port := range ports {
		conn, key := redistest.Dial(t, port), "k"+strconv.Itoa(i)
		testenv.Eventually(t, "the table is writable", func() bool { return conn.Do("set "+key+" 0") == "+OK\r\n" })
		const commands = 3000
		conn.Send([]byte(strings.Repeat("incr "+key+"\r\n", commands)))
		for n := 1; n <= commands; n++ {
			if reply := conn.Reply(); reply != ":"+strconv.Itoa(n)+"\r\n" {
				t.Fatalf("server %d: reply %d is %q", i, n, reply)
			}
		}
	}
}

func TestRedisWritesSurviveADisconnect(t *testing.T) {
	t.Parallel()
	testcluster.DefaultLimits(t)
	cluster := testcluster.Start(t, onebox.Options{
		Metas: 1, Shards: 2, Sync: "os", Redis: true,
		Tables: []onebox.Table{{Name: "r", Partitions: 1, Replicas: 1}},
	})
	ports, err := cluster.Redis()
	cluster.Must(err)
	for i, port := range ports {
		var mset, sets, keys strings.Builder
		for n := range 100 {
			key := strconv.Itoa(i) + "-" + strconv.Itoa(n)
			mset.WriteString(" m" + key + " v")
			sets.WriteString("set s" + key + " v\r\n")
			keys.WriteString(" m" + key + " s" + key)
		}
		reader, writer := redistest.Dial(t, port), redistest.Dial(t, port)
		testenv.Eventually(t, "the table is writable", func() bool { return writer.Do("set k v") == "+OK\r\n" })
		writer.Send([]byte("mset" + mset.String() + "\r\n" + sets.String()))
		writer.Close()
		testenv.Eventually(t, "all keys are written", func() bool { return reader.Do("exists"+keys.String()) == ":200\r\n" })

		// The primary refuses the first write as too large, and so at first the next ones too.
		key := "after" + strconv.Itoa(i)
		writer = redistest.Dial(t, port)
		large := strings.Repeat("v", 1<<20+1)
		writer.Send(append(resp.AppendCommand(nil, []byte("set"), []byte("large"), []byte(large)), strings.Repeat("incr "+key+"\r\n", 50)...))
		writer.Close()
		testenv.Eventually(t, "the writes after a refused one are executed", func() bool { return reader.Do("get "+key) == "$2\r\n50\r\n" })

		// More than the server reads ahead, from a client that reads only after its half-close.
		const count = 50_000
		writer = redistest.Dial(t, port)
		writer.Send([]byte("eval 'return 1' 0\r\n" + strings.Repeat("set a-key-that-makes-the-input-long v\r\n", count)))
		writer.EndInput()
		if writer.Closed() != ":1\r\n"+strings.Repeat("+OK\r\n", count) {
			t.Errorf("server %d has not answered all commands before a half-close", i)
		}
	}
}
