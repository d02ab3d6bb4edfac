package redis

import (
	"context"
	"os/exec"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/hibiken/asynq"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// BenchmarkQueue measures jobs per second through asynq, from enqueueing to the handler, with 16
// producers and 4 asynq servers.
func BenchmarkQueue(b *testing.B) {
	b.Run("redis-appendfsync-always", func(b *testing.B) { runJobs(b, startRedis(b)) })
	for _, servers := range []int{1, 3} {
		b.Run("pegasus-replicas-"+strconv.Itoa(servers), func(b *testing.B) { runJobs(b, startCluster(b, single, servers).direct) })
	}
}

// startRedis starts a Redis that syncs every write, and returns its address.
func startRedis(t testing.TB) string {
	port := strconv.Itoa(heldport.Take(t, 1))
	cmd := exec.Command(testenv.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", port,
		"--dir", t.TempDir(), "--save", "", "--appendonly", "yes", "--appendfsync", "always")
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	address := "127.0.0.1:" + port
	c := connect(t, target{address, single})
	testenv.Succeeds(t, "Redis answers", func() error { return c.Ping(t.Context()).Err() })
	return address
}

func runJobs(b *testing.B, address string) {
	c := connect(b, target{address, single})
	var handled atomic.Int64
	done := make(chan struct{})
	for range 4 {
		startAsynq(b, c, func(context.Context, *asynq.Task) error {
			if handled.Add(1) == int64(b.N) {
				close(done)
			}
			return nil
		})
	}
	client, payload := asynq.NewClientFromRedisClient(c), make([]byte, 100)
	b.ResetTimer()
	concurrently(b, 16, b.N, func(int) error {
		_, err := client.Enqueue(asynq.NewTask("job", payload))
		return err
	})
	if !b.Failed() {
		<-done
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
}
