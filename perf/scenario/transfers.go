package scenario

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

const (
	openingBalance   = 1_000_000 // so much that no transfer is declined
	hotAccounts      = 10
	failOverAccounts = 100 // few enough that the killed server leaves many of them locked
	accountsPerTxn   = 100 // when all are written or read; etcd allows 128
)

var transferColumns = []column{
	loadName("load"), contenderName("store"), opsPerSecond, millis("p50 ms", p50), millis("p99 ms", p99),
	millis("max ms", slowest), serversUS, median("client us/op", 0, clientCPU),
	extra("fewest", 0), extra("median", 0), extra("most", 0), failed,
}

func account(n int) []byte { return fmt.Appendf(nil, "account%09d", n) }

func balance(value []byte) int64 {
	n, _ := strconv.ParseInt(string(value), 10, 64) // a damaged balance shows in the sum
	return n
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// transfer moves a random amount between two of the first accounts, by one request or by Update.
func transfer(accounts int, oneRequest bool) call {
	return func(ctx context.Context, c *perf.Caller) error {
		n, amount := rand.N(accounts), 1+rand.Int64N(10)
		from, to := account(n), account((n+1+rand.N(accounts-1))%accounts)
		if oneRequest {
			_, err := c.Table.Txn().If(clientlib.Compare(from, nil, clientlib.CheckTypeIntGreaterOrEqual, decimal(amount))).
				Then(clientlib.OpIncr(from, nil, -amount), clientlib.OpIncr(to, nil, amount)).Commit(ctx)
			return err
		}
		return c.Update(ctx, [][]byte{from, to}, func(v [][]byte) [][]byte {
			if balance(v[0]) < amount {
				return nil
			}
			return [][]byte{decimal(balance(v[0]) - amount), decimal(balance(v[1]) + amount)}
		})
	}
}

// openAccounts writes the accounts, and checks their sum at the end of the stage.
func openAccounts(s *session, t *target, accounts int) {
	all := func(change perf.Change) {
		c := t.config
		c.Conns, c.Depth, c.Warmup, c.Duration, c.Processes = 1, 4, 0, 0, nil
		c.Ops = int64((accounts + accountsPerTxn - 1) / accountsPerTxn)
		var next atomic.Int64
		m := s.calls(t, c, func(ctx context.Context, c *perf.Caller) error {
			var keys [][]byte
			for n := int(next.Add(1)-1) * accountsPerTxn; n < accounts && len(keys) < accountsPerTxn; n++ {
				keys = append(keys, account(n))
			}
			return c.Update(ctx, keys, change)
		})
		if m.Failed > 0 {
			s.check(fmt.Errorf("the accounts of %s: %v", t.name, m.Errors))
		}
	}
	all(func(v [][]byte) [][]byte { return slices.Repeat([][]byte{decimal(openingBalance)}, len(v)) })
	s.onStop(func() error {
		var sum atomic.Int64
		all(func(v [][]byte) [][]byte { // without writes, it runs once
			for _, value := range v {
				sum.Add(balance(value))
			}
			return nil
		})
		if want := int64(accounts) * openingBalance; s.ok() && sum.Load() != want {
			return fmt.Errorf("the balances of %s add up to %d, not %d", t.name, sum.Load(), want)
		}
		s.footnote("the sum of the balances is unchanged in every store")
		return nil
	})
}

func (s *session) etcdGroup(name string, args ...string) contender {
	return func() []*target {
		group, err := perf.StartEtcdGroup(s.ctx, s.tempDir(), args...)
		if errors.Is(err, exec.ErrNotFound) {
			s.footnote("not measured: etcd is not on the PATH; make bench fetches it")
			return nil
		} else if err != nil {
			s.fail(err)
			return nil
		}
		s.onStop(group.Close)
		if leader, err := group.Leader(s.ctx); s.check(err) {
			s.footnote(leader.Servers(s.ctx)[0].Version)
		}
		t := &target{name: name, config: s.config, etcd: group}
		t.config.Processes = group.Processes
		return []*target{t}
	}
}

// transferStage compares the stores with their logs synced, which is the default of both, or not.
func transferStage(s *session, synced bool) stage {
	mode, logSync, args := "synced", "group", []string(nil)
	if !synced {
		mode, logSync, args = "no sync", "os", []string{"--unsafe-no-fsync"}
	}
	accounts := max(int(s.config.Work.Records), hotAccounts)
	bothForms := func(name string, accounts int) []load {
		return []load{
			{name: name + ", Update", columns: transferColumns, measure: func(t *target, c perf.Config) *sample {
				return s.calls(t, c, transfer(accounts, false))
			}},
			{name: name + ", Txn", columns: transferColumns, measure: func(t *target, c perf.Config) *sample {
				if t.etcd != nil { // it has no increment
					return nil
				}
				return s.calls(t, c, transfer(accounts, true))
			}},
		}
	}
	spread, hot := bothForms("transfers, "+mode, accounts), []load(nil)
	if synced {
		hot = bothForms("ten accounts", hotAccounts)
	}
	for i := range hot { // a single long round gives each client a larger count
		hot[i].once, hot[i].set = true, func(c *perf.Config) { c.Duration *= 6 }
	}
	return stage{
		contenders: []contender{s.cluster("Pegasus", func(c *onebox.Options) { c.Sync = logSync }), s.etcdGroup("etcd", args...)},
		before:     func(t *target) { openAccounts(s, t, accounts) },
		loads:      slices.Concat(spread, hot),
		script: func(*target) {
			etcd := s.measured(spread[0].name, "etcd")
			for _, l := range spread {
				if r := s.measured(l.name, "Pegasus"); r != nil && etcd != nil {
					x := r.ratio(etcd, perSec)
					s.judge(l.name, "more per second than etcd", fmt.Sprintf("%.2f times", x), x > 1)
				}
			}
			for _, l := range hot {
				if r := s.measured(l.name, "Pegasus"); r != nil {
					s.findings = append(s.findings, judgeShares(l.name, r.rounds[0]))
				}
			}
		},
	}
}

func judgeShares(situation string, m *sample) finding {
	fewest, median := m.extra["fewest"], m.extra["median"]
	f := finding{
		situation: situation, aim: "no client starves",
		measured: fmt.Sprintf("fewest %.0f, median %.0f; %d failed", fewest, median, m.Failed),
		verdict:  metIf(fewest > leastShare*median && m.Failed == 0),
	}
	// Even a starving client completes one transfer, when the others stop.
	if m.Failed == 0 && leastShare*median < 1 {
		f.verdict = inconclusive
	}
	return f
}

// Columns of the fail-over, in seconds.
const (
	usualHead  = "probe before s"
	outageHead = "kill to fail-over s"
	lockedHead = "then all accounts s"
)

func failOverStage(s *session) stage {
	l := load{name: "fail-over", measure: s.bind(killPrimary), columns: []column{
		loadName("load"), extra(usualHead, 2), extra(outageHead, 2), extra(lockedHead, 2), failed,
	}}
	return stage{
		contenders: []contender{s.cluster("Pegasus", nil)}, loads: []load{l},
		before: func(t *target) { openAccounts(s, t, failOverAccounts) },
		script: func(*target) {
			worst := slices.Max(s.measured(l.name, "Pegasus").values(func(m *sample) float64 { return m.extra[lockedHead] }))
			s.judge(l.name, fmt.Sprint("all accounts within ", mostLockedFor, " s"),
				fmt.Sprintf("%.2f s, the worst of %d", worst, s.rounds), worst <= mostLockedFor)
		},
	}
}

// killPrimary kills the primary of the first partition during transfers, and then restarts it.
func killPrimary(s *session, t *target, c perf.Config) *sample {
	stop, loaded, times := make(chan struct{}), make(chan *sample), values{}
	c.Duration, c.Warmup, c.Until, c.Processes = 0, 0, stop, nil
	go func() { loaded <- s.calls(t, c, transfer(failOverAccounts, true)) }()
	var victim string
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		table, err := client.OpenTable(ctx, benchTable)
		config, errConfig := client.QueryConfig(ctx, benchTable)
		if err := errors.Join(err, errConfig); err != nil {
			return err
		}
		victim = fmt.Sprint("replica", 1+slices.Index(t.cluster.Replicas(), config.Partitions[0].PrimaryAddress()))
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		timed := func(head string, f func(context.Context, *clientlib.Table) error) {
			began := time.Now()
			s.check(f(ctx, table))
			times[head] = time.Since(began).Seconds()
		}
		s.sleep(time.Second)
		timed(usualHead, useAccounts)
		s.sleep(500 * time.Millisecond)
		s.check(t.cluster.Kill(victim))
		timed(outageHead, awaitPrimaries)
		timed(lockedHead, useAccounts)
		return nil
	})
	close(stop)
	m := <-loaded
	m.extra = times
	if s.ok() && s.check(t.cluster.Start(victim)) {
		s.awaitHealthy(t, benchTable, s.servers)
	}
	return m
}

// awaitPrimaries returns when every partition has accepted a put of a key that is no account. It
// keeps starting new puts, because the growing pauses of a single put would hide the moment.
func awaitPrimaries(ctx context.Context, table *clientlib.Table) error {
	var puts sync.WaitGroup
	defer puts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var pending sync.Map // a key for each partition that has not accepted a put
	for n, found := 0, 0; found < table.Partitions(); n++ {
		key := fmt.Append(nil, "probe", n)
		if _, known := pending.LoadOrStore(partitionOf(table, key), key); !known {
			found++
		}
	}
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		waiting := false
		for partition, key := range pending.Range {
			waiting = true
			puts.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
				defer cancel()
				if table.Set(ctx, key.([]byte), nil, nil) == nil {
					pending.Delete(partition)
				}
			})
		}
		if !waiting {
			return nil
		}
	}
	return fmt.Errorf("no fail-over: %w", ctx.Err())
}

// useAccounts writes and reads all accounts concurrently, without changing a balance.
func useAccounts(ctx context.Context, table *clientlib.Table) error {
	var group errgroup.Group
	for n := range failOverAccounts {
		group.Go(func() error {
			_, err := table.Incr(ctx, account(n), nil, 0)
			if err == nil {
				_, err = table.Get(ctx, account(n), nil)
			}
			return err
		})
	}
	return group.Wait()
}
