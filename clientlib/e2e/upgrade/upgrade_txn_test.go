package upgrade

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// txnLoad runs transfers and audits on table temp, also while the cluster must refuse them.
type txnLoad struct {
	t *testing.T
	// Both outcomes are allowed while the servers learn of the finalization.
	mayCommit, mayRefuse atomic.Bool
	// committed and refused count the latest transactions that all had that outcome.
	committed, refused atomic.Int64
}

// startTxnLoad returns a running load. stop ends it and verifies the accounts.
func startTxnLoad(t *testing.T, w *fixture.World, supported bool) (l *txnLoad, stop func()) {
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
	bank, err := fixture.OpenBank(testcluster.Context(t), table)
	w.Cluster.Must(err)
	l = &txnLoad{t: t}
	l.mayCommit.Store(supported)
	l.mayRefuse.Store(!supported)
	ctx, random := context.Background(), testenv.Rand(t)
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for ; !stopped.Load() && !t.Failed(); <-pace.C {
			for teller := range fixture.Tellers {
				l.record(bank.Transfer(ctx, table, teller, random))
			}
			l.record(bank.Audit(ctx, table))
		}
	})
	end := func() { stopped.Store(true); running.Wait() }
	t.Cleanup(end)
	l.awaitRound()
	return l, func() {
		l.awaitRound()
		end()
		w.Cluster.Must(errors.Join(bank.Audit(ctx, table), bank.CheckCounters(ctx, table)))
		t.Log(bank)
	}
}

func (l *txnLoad) record(err error) {
	switch {
	case err == nil && l.mayCommit.Load():
		l.refused.Store(0)
		l.committed.Add(1)
	case errors.Is(err, clientlib.ErrNoTransactions) && l.mayRefuse.Load():
		l.committed.Store(0)
		l.refused.Add(1)
	case errors.Is(err, clientlib.ErrRetriable), errors.Is(err, clientlib.ErrUnknownOutcome):
		l.t.Logf("a transaction: %v", err) // old servers keep no receipts
	default:
		l.t.Errorf("a transaction: %v; may commit: %v, may be refused: %v",
			err, l.mayCommit.Load(), l.mayRefuse.Load())
	}
}

// awaitRound waits for a series of commits, or of refusals before the finalization.
func (l *txnLoad) awaitRound() {
	const transactionsOfAllPartitions = 100
	series := &l.refused
	if l.mayCommit.Load() {
		series = &l.committed
	}
	series.Store(0)
	testenv.Eventually(l.t, "a round of transactions", func() bool {
		return series.Load() > transactionsOfAllPartitions || l.t.Failed()
	})
}

// enableBy runs the finalization, after which transactions must work.
func (l *txnLoad) enableBy(finalize func()) {
	l.awaitRound()
	l.mayCommit.Store(true)
	finalize()
	l.awaitRound()
	l.mayRefuse.Store(false)
}
