package redis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pegasus/clientlib/e2e/redisapp"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// An application with untagged keys sees no error while its table moves from the single layout to
// spread, is split twice and loses a server. Its invariants hold throughout.
func TestApplicationGrowsFromSingleToSpread(t *testing.T) {
	testcluster.ShortLeases(t)
	if !allFrameworks() {
		t.Skip("runs with " + envFrameworks + "=all")
	}
	c := startCluster(t, single, 3)
	addresses, err := c.Redis()
	must(t, err)
	// The client's server survives, because a lost connection leaves outcomes unknown in Redis too.
	const own = 0
	// The manual asks for a timeout that outlasts a failover. The retries are the default ones.
	client := goRedis{redis.NewClient(&redis.Options{Addr: addresses[own], ReadTimeout: testcluster.Timeout})}
	t.Cleanup(func() { must(t, client.Close()) })
	var clock atomic.Int64
	app, err := redisapp.Open(t.Context(), client, func() int { return int(clock.Add(1)) })
	must(t, err)
	load := startWorkers(t, client, app.Workers())
	load.awaitProgress()

	shell := c.Shell()
	for _, step := range []struct {
		command    string
		partitions int
	}{{"set_layout temp spread -p 2", 2}, {"split temp --wait", 4}, {"split temp --wait", 8}} {
		shell.Succeeds(t, "pegasus-shell "+step.command+" --yes")
		if n := len(c.Members("temp")); n != step.partitions {
			t.Fatalf("%d partitions after %s, want %d", n, step.command, step.partitions)
		}
		load.awaitProgress()
		t.Logf("after %s: %v", step.command, app)
	}

	c.Settle()
	led := map[string]int{}
	victim := c.At(c.Replicas()[own+1]).Name
	for _, members := range c.Members("temp") {
		if primary := members[0]; primary.Address != c.Replicas()[own] {
			if led[primary.Name]++; led[primary.Name] > led[victim] {
				victim = primary.Name
			}
		}
	}
	if led[victim] == 0 {
		t.Fatal("the client's server is the primary of all partitions")
	}
	must(t, c.Kill(victim))
	testenv.Eventually(t, "the failover", func() bool {
		return !slices.Contains(slices.Concat(c.Members("temp")...), c.Named(victim))
	})
	load.awaitProgress()
	t.Logf("after the loss of %d primaries: %v", led[victim], app)

	load.stop()
	must(t, app.Check(testcluster.Context(t), client, redisapp.End))
}

// workerLoad runs workers, and fails the test at their first error.
type workerLoad struct {
	t       *testing.T
	workers []redisapp.Worker
	steps   []atomic.Int64 // by worker
	stop    func()
}

func startWorkers(t *testing.T, client redisapp.Client, workers []redisapp.Worker) *workerLoad {
	l := &workerLoad{t: t, workers: workers, steps: make([]atomic.Int64, len(workers))}
	var stopped atomic.Bool
	var running sync.WaitGroup
	for i, w := range workers {
		random := rand.New(rand.NewPCG(testenv.Seed(t), uint64(i)))
		running.Go(func() {
			// The pace leaves the servers enough of a small machine to renew their leases.
			for pace := time.Tick(10 * time.Millisecond); !stopped.Load() && !t.Failed(); <-pace {
				if err := w.Step(context.Background(), client, random); err != nil {
					t.Errorf("%s: %s: %v", time.Now().Format("15:04:05.000"), w.Name, err)
				}
				l.steps[i].Add(1)
			}
		})
	}
	l.stop = func() { stopped.Store(true); running.Wait() }
	t.Cleanup(l.stop)
	return l
}

// awaitProgress waits until each worker has made enough steps to use every partition.
func (l *workerLoad) awaitProgress() {
	l.t.Helper()
	const steps = 30
	goals := make([]int64, len(l.workers))
	for i := range goals {
		goals[i] = l.steps[i].Load() + steps
	}
	for i, w := range l.workers {
		testenv.Eventually(l.t, "the progress of "+w.Name, func() bool {
			return l.steps[i].Load() >= goals[i] || l.t.Failed()
		})
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// goRedis implements redisapp.Client.
type goRedis struct{ *redis.Client }

func (c goRedis) Do(ctx context.Context, commands ...redisapp.Command) (replies [][]string, _ error) {
	results, _ := c.Pipelined(ctx, queueAll(ctx, commands)) // each result has its error
	for _, result := range results {
		value, err := result.(*redis.Cmd).Result()
		if err != nil && !errors.Is(err, redis.Nil) {
			return nil, fmt.Errorf("%s: %w", result.Name(), err)
		}
		replies = append(replies, asStrings(value))
	}
	return replies, nil
}

func (c goRedis) Update(ctx context.Context, keys []string, change func([]string) []redisapp.Command) (bool, error) {
	err := c.Watch(ctx, func(tx *redis.Tx) error {
		values, err := tx.MGet(ctx, keys...).Result()
		if err == nil {
			_, err = tx.TxPipelined(ctx, queueAll(ctx, change(asStrings(values))))
		}
		return err
	}, keys...)
	if errors.Is(err, redis.TxFailedErr) {
		return false, nil
	}
	return err == nil, err
}

func queueAll(ctx context.Context, commands []redisapp.Command) func(redis.Pipeliner) error {
	return func(p redis.Pipeliner) error {
		for _, command := range commands {
			var words []any
			for _, word := range command {
				words = append(words, word)
			}
			p.Do(ctx, words...)
		}
		return nil
	}
}

func asStrings(reply any) (texts []string) {
	switch reply := reply.(type) {
	case nil:
		return []string{""}
	case []any:
		for _, element := range reply {
			texts = append(texts, asStrings(element)...)
		}
		return texts
	}
	return []string{fmt.Sprint(reply)}
}
