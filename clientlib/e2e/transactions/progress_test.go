package transactions

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// startClients has some clients repeat a write, and returns once each has succeeded.
func startClients(t *testing.T, clients int, write func(ctx context.Context, client int) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var started atomic.Int32
	for i := range clients {
		running.Go(func() {
			for counted := false; ctx.Err() == nil; {
				if write(ctx, i) == nil && !counted {
					counted = true
					started.Add(1)
				}
			}
		})
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	testenv.Eventually(t, "all clients have written", func() bool { return int(started.Load()) == clients })
	return stop
}

func TestUpdateCommitsBesideWritesThatNeverConflict(t *testing.T) {
	simulated.Run(t, testUpdateCommitsBesideWritesThatNeverConflict)
}

func testUpdateCommitsBesideWritesThatNeverConflict(t *testing.T) {
	table := fixture.OpenTemp(t, startCluster(t), testcluster.Timeout)
	hot := keyIn("hot", 1)
	startClients(t, 8, func(ctx context.Context, client int) (err error) {
		if client%2 == 0 {
			_, err = table.Incr(ctx, hot, nil, 1)
		} else {
			_, err = table.Txn().Then(clientlib.OpIncr(keyIn("own", client), nil, -1), clientlib.OpIncr(hot, nil, 1)).Commit(ctx)
		}
		return err
	})
	for _, partition := range []int{0, 1, 6} {
		copies := keyIn("copies", partition)
		err := table.Update(testcluster.Context(t), func(tx *clientlib.Tx) error {
			value, _ := tx.Get(hot, nil)
			_, _ = tx.Get(hot, value) // a new read in each run, under a reserved hash key
			tx.Set(copies, nil, value)
			tx.Set(hot, nil, value)
			return nil
		})
		if value, _ := table.Get(t.Context(), copies, nil); err != nil || value == nil {
			t.Errorf("with a key in partition %d: wrote %q, %v", partition, value, err)
		}
	}
}

func TestLastServerCanBeReadWhole(t *testing.T) { simulated.Run(t, testLastServerCanBeReadWhole) }

func testLastServerCanBeReadWhole(t *testing.T) {
	testcluster.ShortLeases(t)
	w := startCluster(t)
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	const clients = 32
	pair := func(client int) (a, b []byte) {
		return keyIn(fmt.Sprint("a", client, "-"), client%partitions), keyIn(fmt.Sprint("b", client, "-"), (client+3)%partitions)
	}
	var acknowledged [clients]atomic.Int64
	stop := startClients(t, clients, func(ctx context.Context, client int) error {
		a, b := pair(client)
		r, err := table.Txn().Then(clientlib.OpIncr(a, nil, 1), clientlib.OpIncr(b, nil, 1)).Commit(ctx)
		if err == nil {
			acknowledged[client].Store(r.Results[0].Int)
		}
		return err
	})
	w.Cluster.Must(w.Cluster.Kill(w.Cluster.Names(onebox.Replica)[1:]...))
	stop()
	for client := range clients {
		a, b := pair(client)
		var both *clientlib.TxnResult
		testenv.Eventually(t, "a transaction reads both keys", func() bool {
			both, _ = table.Txn().Then(clientlib.OpGet(a, nil), clientlib.OpGet(b, nil)).Commit(t.Context())
			return both != nil
		})
		count, _ := strconv.ParseInt(string(both.Results[0].Value), 10, 64)
		if string(both.Results[1].Value) != string(both.Results[0].Value) || count < acknowledged[client].Load() {
			t.Errorf("client %d: %d acknowledged, and the keys are %+v", client, acknowledged[client].Load(), both.Results)
		}
	}
	if records := len(fixture.Contents(t, w, "temp")); records != 2*clients {
		t.Errorf("a scan finds %d records", records)
	}
}
