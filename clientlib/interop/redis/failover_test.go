package redis

import (
	"errors"
	"fmt"
	"testing"

	"github.com/go-redsync/redsync/v4"

	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// TestFrameworksAcrossFailover kills a primary while BullMQ works through a queue and
// redsync holds a lock.
func TestFrameworksAcrossFailover(t *testing.T) {
	testcluster.ShortLeases(t)
	if !allFrameworks() {
		t.Skip("runs with " + envFrameworks + "=all")
	}
	for _, layout := range standalone {
		t.Run(layout, func(t *testing.T) { testFrameworksAcrossFailover(t, layout) })
	}
}

func testFrameworksAcrossFailover(t *testing.T, layout string) {
	dir, script := installBullMQ(t), source(t, "bullmq.js")
	cluster := startCluster(t, layout, 3)
	c, ctx := connect(t, cluster.target), t.Context()
	holder := newMutex(c, "lock", 1)
	must(t, holder.Lock())
	queue := make(chan error, 1)
	go func() {
		out, err := program(ctx, cluster.target, dir, "node", script, "failover")
		if err != nil {
			err = fmt.Errorf("%w\n%s", err, out)
		}
		queue <- err
	}()

	testenv.Eventually(t, "the queue is working", func() bool { return c.Exists(ctx, "working").Val() == 1 })
	must(t, cluster.Kill(cluster.primary.Name))
	testenv.Eventually(t, "the table has a new primary", func() bool { return c.Set(ctx, "killed", 1, 0).Err() == nil })

	var taken *redsync.ErrTaken
	if err := newMutex(c, "lock", 1).Lock(); !errors.As(err, &taken) {
		t.Errorf("locking a held lock after the failover: %v", err)
	}
	if released, err := holder.Unlock(); !released {
		t.Errorf("the holder cannot release its lock: %v", err)
	}
	must(t, newMutex(c, "lock", 1).Lock())
	must(t, <-queue)
}
