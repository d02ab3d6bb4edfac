package faults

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

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/redisapp"
	"pegasus/conf/testcluster"
	"pegasus/engine"
	"pegasus/netcore/testenv"
)

// txnLoad runs the workloads bank and list-append on one table, beside scans and a change feed.
// In the spread layout, a Redis application shares the table.
type txnLoad struct {
	t     *testing.T
	bank  *fixture.Bank
	lists lists
	app   *redisapp.App // nil in a table without a layout
	// bankOnly is for a change of layout, which hides the records from native clients. Transfers
	// then write nothing, whereas appends would.
	bankOnly bool

	site    *world // the cluster of table
	table   *clientlib.Table
	clients []*txnClient
	stop    func()
}

type txnClient struct {
	name      string
	pace      time.Duration // the mean pause between steps
	step      func(context.Context, *rand.Rand) error
	close     func() // may be nil
	succeeded atomic.Int64
}

// run starts the clients. After stop, it may continue the history on a copy of the table.
func (l *txnLoad) run(site *world) {
	tb := site.openTable(table)
	l.site, l.table, l.clients = site, tb, nil
	add := func(name string, pace time.Duration, step func(context.Context, *rand.Rand) error) {
		l.clients = append(l.clients, &txnClient{name: name, pace: pace, step: step})
	}
	pace := 5 * time.Millisecond
	if !timed() { // other tests with short leases share the machine
		pace *= 4
	}
	for teller := range fixture.Tellers {
		add(fmt.Sprint("teller ", teller), pace, func(ctx context.Context, r *rand.Rand) error {
			return l.bank.Transfer(ctx, tb, teller, r)
		})
	}
	add("audits", 4*pace, func(ctx context.Context, _ *rand.Rand) error {
		err := l.bank.Audit(ctx, tb)
		if l.bankOnly && errors.Is(err, fixture.ErrNoAccounts) {
			return nil
		}
		return err
	})
	if !l.bankOnly {
		for name, step := range map[string]func(context.Context, *clientlib.Table, *rand.Rand) error{
			"appends 1": l.lists.update, "appends 2": l.lists.update, "reads": l.lists.read,
			"gets": l.lists.get, "check_and_set": l.lists.checkAndSet,
		} {
			add(name, pace, func(ctx context.Context, r *rand.Rand) error { return step(ctx, tb, r) })
		}
	}
	l.clients = slices.Concat(l.clients, l.appClients(4*pace), l.listReaders(pace))
	add("scans", 200*time.Millisecond, func(ctx context.Context, _ *rand.Rand) error {
		_, err := scanRecords(ctx, tb)
		return interruption(err)
	})
	var feed *clientlib.Changes
	add("feed", pace, func(ctx context.Context, _ *rand.Rand) (err error) {
		if feed == nil {
			if feed, err = tb.Changes(ctx, nil); err != nil {
				return interruption(err)
			}
		}
		if err = readFeed(ctx, feed); errors.Is(err, clientlib.ErrRefused) {
			feed.Close()
			feed = nil
		}
		return interruption(err)
	})

	running, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	seed := testenv.Seed(l.t)
	for i, c := range l.clients {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		wg.Go(func() {
			if c.close != nil {
				defer c.close()
			}
			for running.Err() == nil && !l.t.Failed() {
				l.step(c, random)
				hold(time.Duration(random.Int64N(int64(2 * c.pace))))
			}
		})
	}
	l.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		if feed != nil {
			feed.Close()
		}
	})
	l.t.Cleanup(l.stop)
	l.awaitProgress()
}

var (
	errInternalRecord = errors.New("an internal record is visible")
	errInterrupted    = errors.New("interrupted")
)

// interruption excuses the errors of scans and feeds, which a failover or a merge may end.
func interruption(err error) error {
	if err == nil || errors.Is(err, errInternalRecord) {
		return err
	}
	return fmt.Errorf("%w: %v", errInterrupted, err)
}

func (l *txnLoad) step(c *txnClient, random *rand.Rand) {
	ctx, cancel := context.WithTimeout(context.Background(), testcluster.Timeout)
	defer cancel()
	switch err := c.step(ctx, random); {
	case err == nil:
		c.succeeded.Add(1)
	case errors.Is(err, errInterrupted), errors.Is(err, clientlib.ErrRetriable),
		errors.Is(err, clientlib.ErrUnknownOutcome):
		l.t.Logf("%s: %s: %v", time.Now().Format(clockFormat), c.name, err)
	default:
		l.t.Errorf("%s: %s: %v", time.Now().Format(clockFormat), c.name, err)
	}
}

// awaitProgress waits until each client has begun and completed a step.
func (l *txnLoad) awaitProgress() {
	l.t.Helper()
	var before []int64
	for _, c := range l.clients {
		before = append(before, c.succeeded.Load())
	}
	for i, c := range l.clients {
		testenv.Eventually(l.t, "the progress of "+c.name, func() bool {
			return c.succeeded.Load() > before[i]+1 || l.t.Failed()
		})
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
}

// verify stops the clients, and checks their history against the table.
func (l *txnLoad) verify() {
	l.t.Helper()
	l.awaitProgress()
	l.site.awaitLocalReads(table)
	l.stop()
	final := l.readWhole(l.table)
	testenv.Must(l.t, l.bank.CheckCounters(testcluster.Context(l.t), l.table))
	l.lists.check(l.t, final)
	l.t.Logf("%v; %d operations on %d lists", l.bank, len(l.lists.ops), len(final))
	if l.app != nil {
		l.checkApp(l.table.Name(), redisapp.End)
		l.t.Log(l.app)
	}
}

// verifyCopy checks a table that was restored to a moment within a span, after verify.
func (l *txnLoad) verifyCopy(tb *clientlib.Table, s span) {
	l.t.Helper()
	l.lists.checkCopy(l.t, l.readWhole(tb), s)
	if l.app != nil {
		l.checkApp(tb.Name(), redisapp.Span{From: s.from, To: s.to})
	}
}

// readWhole returns the lists of a table without clients. No key may stay locked, the sum must be
// exact, and a scan must agree with a transaction.
func (l *txnLoad) readWhole(tb *clientlib.Table) (values [][]byte) {
	l.t.Helper()
	ctx, x := testcluster.Context(l.t), tb.Txn()
	var keys [][]byte
	for i := range l.lists.count() {
		keys = append(keys, listKey(i))
	}
	keys = append(keys, fixture.BankKeys()...)
	for _, key := range keys {
		// The delete changes nothing, but waits for every kind of lock.
		x.Then(clientlib.OpGet(key, nil), clientlib.OpDel(key, []byte("absent")))
	}
	var result *clientlib.TxnResult
	testenv.Succeeds(l.t, "a write of all keys of "+tb.Name(), func() (err error) {
		result, err = x.Commit(ctx)
		return err
	})
	if err := l.bank.Audit(ctx, tb); err != nil {
		l.t.Errorf("%s: %v", tb.Name(), err)
	}
	scanned, err := scanRecords(ctx, tb)
	testenv.Must(l.t, err)
	for i, key := range keys {
		value := result.Results[2*i].Value
		values = append(values, value)
		if scanned[string(key)] != string(value) {
			l.t.Errorf("%s: %s is %q, but %q in a scan", tb.Name(), key, value, scanned[string(key)])
		}
	}
	return values[:l.lists.count()]
}

// scanRecords returns the values of a table by hash key.
func scanRecords(ctx context.Context, tb *clientlib.Table) (map[string]string, error) {
	scanners, err := tb.GetUnorderedScanners(ctx, 1, nil)
	if err != nil {
		return nil, err
	}
	defer scanners[0].Close()
	records := map[string]string{}
	for {
		done, hashKey, _, value, err := scanners[0].Next(ctx)
		if done || err != nil {
			return records, err
		}
		if engine.IsTransactionHashKey(hashKey) {
			return nil, errInternalRecord
		}
		records[string(hashKey)] = string(value)
	}
}

// readFeed reads a feed up to its present end.
func readFeed(ctx context.Context, feed *clientlib.Changes) error {
	if _, err := feed.Mark(ctx); err != nil {
		return err
	}
	for {
		change, err := feed.NextBeforeMark(ctx)
		if change == nil || err != nil {
			return err
		}
		if engine.IsTransactionHashKey(change.HashKey) {
			return errInternalRecord
		}
	}
}
