package redis

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"

	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

func connect(t testing.TB, at target) (c redis.UniversalClient) {
	if at.layout == slots {
		c = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{at.address}, ReadTimeout: testcluster.Timeout, WriteTimeout: testcluster.Timeout})
	} else {
		c = redis.NewClient(&redis.Options{Addr: at.address, ReadTimeout: testcluster.Timeout, WriteTimeout: testcluster.Timeout, PoolSize: 100})
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func newMutex(c redis.UniversalClient, name string, tries int) *redsync.Mutex {
	return redsync.New(goredis.NewPool(c)).NewMutex(name,
		redsync.WithExpiry(time.Hour), redsync.WithTries(tries), redsync.WithRetryDelay(5*time.Millisecond))
}

// useRedsync guards a read-modify-write.
func useRedsync(t *testing.T, at target) {
	ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
	defer cancel()
	c := connect(t, at)
	must(t, c.Set(ctx, "redsync:counter", 0, 0).Err())
	increment := func() error {
		mutex := newMutex(c, "redsync:lock", 1<<30)
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		n, readErr := c.Get(ctx, "redsync:counter").Int()
		writeErr := c.Set(ctx, "redsync:counter", n+1, 0).Err()
		_, extendErr := mutex.ExtendContext(ctx)
		_, unlockErr := mutex.UnlockContext(ctx)
		return errors.Join(readErr, writeErr, extendErr, unlockErr)
	}
	concurrently(t, 4, 40, func(int) error { return increment() })
	if n, err := c.Get(ctx, "redsync:counter").Int(); n != 40 {
		t.Errorf("the counter is %d, want 40 (%v)", n, err)
	}
}

// concurrently calls work with the numbers below n from several goroutines.
func concurrently(t testing.TB, goroutines, n int, work func(i int) error) {
	var group sync.WaitGroup
	for first := range goroutines {
		group.Go(func() {
			for i := first; i < n; i += goroutines {
				if err := work(i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	group.Wait()
}

func startAsynq(t testing.TB, c redis.UniversalClient, queues map[string]int, handle asynq.HandlerFunc) {
	const often = 20 * time.Millisecond
	server := asynq.NewServerFromRedisClient(c, asynq.Config{
		Queues: queues, Concurrency: 8, LogLevel: asynq.ErrorLevel, TaskCheckInterval: often, DelayedTaskCheckInterval: 5 * often,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 0 },
	})
	must(t, server.Start(handle))
	t.Cleanup(server.Shutdown)
}

// useAsynq runs immediate, scheduled, retried and unique tasks.
func useAsynq(t *testing.T, at target) {
	c := connect(t, at)
	client := asynq.NewClientFromRedisClient(c)
	enqueue := func(kind string, n int, options ...asynq.Option) error {
		task := asynq.NewTask(kind, []byte(strconv.Itoa(n)), asynq.Retention(time.Hour))
		_, err := client.Enqueue(task, options...)
		return err
	}
	concurrently(t, 4, 30, func(i int) error { return enqueue("add", i) })
	must(t, enqueue("add", 100, asynq.ProcessIn(time.Second), asynq.Queue("urgent")))
	must(t, enqueue("flaky", 1000, asynq.Unique(time.Hour)))
	if err := enqueue("flaky", 1000, asynq.Unique(time.Hour)); !errors.Is(err, asynq.ErrDuplicateTask) {
		t.Fatalf("a duplicate of a unique task: %v", err)
	}

	var sum atomic.Int64
	startAsynq(t, c, map[string]int{"default": 1, "urgent": 2}, func(ctx context.Context, task *asynq.Task) error {
		if retries, _ := asynq.GetRetryCount(ctx); task.Type() == "flaky" && retries == 0 {
			return errors.New("once more")
		}
		n, err := strconv.ParseInt(string(task.Payload()), 10, 64)
		sum.Add(n)
		return err
	})
	inspector := asynq.NewInspectorFromRedisClient(c)
	testenv.Eventually(t, "all tasks are completed", func() bool {
		queue, err := inspector.GetQueueInfo("default")
		urgent, urgentErr := inspector.GetQueueInfo("urgent")
		return err == nil && urgentErr == nil && queue.Completed == 31 && urgent.Completed == 1
	})
	if got, want := sum.Load(), int64(29*30/2+100+1000); got != want {
		t.Errorf("the tasks add up to %d, want %d", got, want)
	}
}
