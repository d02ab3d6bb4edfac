package redis

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hibiken/asynq"

	"pegasus/conf/onebox"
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

// BenchmarkLayouts measures the jobs per second of a worker with two queues and 8 threads or
// processes, and the replica servers' CPU per job. The layouts take turns in each iteration.
func BenchmarkLayouts(b *testing.B) {
	const runs = 100
	clusters := map[string]*cluster{single: startCluster(b, single, 3), spread: startCluster(b, spread, 3)}
	for _, system := range installJobSystems(b) {
		b.Run(system.name, func(b *testing.B) {
			workers, took, cpu := map[string]*jobSystem{}, map[string]time.Duration{}, map[string]time.Duration{}
			for layout, c := range clusters {
				workers[layout] = new(*system)
				workers[layout].startWorker(b, c.target, "8")
				workers[layout].measure(b, c, runs/10) // warms up
			}
			for b.Loop() {
				for _, layout := range standalone {
					elapsed, used := workers[layout].measure(b, clusters[layout], runs)
					took[layout] += elapsed
					cpu[layout] += used
				}
			}
			jobs := float64(b.N * runs * jobChains)
			for layout := range clusters {
				b.ReportMetric(jobs/took[layout].Seconds(), layout+"-jobs/s")
				b.ReportMetric(float64(cpu[layout].Microseconds())/jobs, layout+"-cpu-µs/job")
			}
			b.ReportMetric(took[single].Seconds()/took[spread].Seconds(), "spread/single")
		})
	}
}

// measure returns the time from the first to the last of some jobs, and the servers' CPU time.
func (s *jobSystem) measure(b *testing.B, c *cluster, runs int) (elapsed, cpu time.Duration) {
	mark := filepath.Join(b.TempDir(), "jobs")
	await := func(jobs int) (time.Time, time.Duration) {
		// The pauses of testenv.Eventually grow, and would distort the result.
		for start := time.Now(); ; time.Sleep(2 * time.Millisecond) {
			if file, err := os.Stat(mark); err == nil && file.Size() >= int64(jobs) {
				break
			}
			if b.Failed() || time.Since(start) > programTimeout {
				b.Fatalf("%s has not run %d jobs", s.name, jobs)
			}
		}
		return time.Now(), c.cpuTime(b)
	}
	var adding sync.WaitGroup
	defer adding.Wait()
	adding.Go(func() {
		if out, err := s.run(b.Context(), c.target, "add", mark, strconv.Itoa(runs), "0"); err != nil {
			b.Errorf("%v\n%s", err, out)
		}
	})
	start, before := await(1)
	end, after := await(runs * jobChains)
	return end.Sub(start), after - before
}

// cpuTime returns the user and system time of the replica servers.
func (c *cluster) cpuTime(b *testing.B) (total time.Duration) {
	for _, name := range c.Names(onebox.Replica) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.Named(name).PID()))
		must(b, err)
		for _, field := range strings.Fields(string(stat))[13:15] {
			ticks, err := strconv.Atoi(field)
			must(b, err)
			total += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return total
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
		startAsynq(b, c, nil, func(context.Context, *asynq.Task) error {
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
