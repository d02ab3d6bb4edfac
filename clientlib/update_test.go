package clientlib_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/netcore/proto"
)

func update(t *testing.T, table *clientlib.Table, f func(*clientlib.Tx) error) {
	t.Helper()
	if err := table.Update(patient(t), f); err != nil {
		t.Error(err)
	}
}

// txGet returns "-" for a missing record, and leaves errors to Update.
func txGet(tx *clientlib.Tx, key string) string {
	if v, _ := tx.Get(b(key), nil); v != nil {
		return string(v)
	}
	return "-"
}

func TestUpdateSeesItsOwnWrites(t *testing.T) {
	c, table := txnTable(t, clientlib.Options{})
	set(t, table, "a", "old")
	update(t, table, func(tx *clientlib.Tx) error {
		seen := []string{txGet(tx, "a")}
		tx.Del(b("a"), nil)
		tx.Set(b("empty"), nil, nil)
		key, v := b("c"), b("new")
		tx.Set(key, nil, b("replaced"))
		tx.SetTTL(key, nil, v, time.Hour)
		key[0], v[0] = 'x', 'x'
		seen = append(seen, txGet(tx, "a"), txGet(tx, "empty"), txGet(tx, "c"))
		if !slices.Equal(seen, []string{"old", "-", "", "new"}) {
			t.Errorf("read %q", seen)
		}
		return nil
	})
	ttl, _ := table.TTL(patient(t), b("c"), nil)
	if got := value(t, table, "a") + value(t, table, "c"); got != "new" || ttl <= 0 {
		t.Errorf("the records are %q, with the TTL %d", got, ttl)
	}
	if n := c.Requests(); n[proto.CodeTransaction] != 1 || n[proto.CodeTransactionRead] != 1 {
		t.Errorf("requests: %v", n)
	}
}

func TestUpdateRunsAgainAfterConflict(t *testing.T) {
	failure := errors.New("the function's error")
	for _, tc := range []struct {
		name          string
		write         bool
		err           error
		reads, writes int
		stored        string
	}{
		{name: "write", write: true, reads: 2, writes: 2, stored: "111"},
		{name: "only reads", reads: 3},
		{name: "error", write: true, err: failure, reads: 3},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, table := txnTable(t, clientlib.Options{})
			var runs []string
			err := table.Update(patient(t), func(tx *clientlib.Tx) error {
				seen := txGet(tx, "a")
				if runs == nil {
					set(t, table, "a", "1")
					set(t, table, "b", "1")
				}
				seen += txGet(tx, "b") + txGet(tx, "a")
				runs = append(runs, seen)
				if tc.write {
					tx.Set(b("c"), nil, b(seen))
				}
				return tc.err
			})
			if stored := value(t, table, "c"); err != tc.err || stored != tc.stored {
				t.Errorf("stored %q: %v", stored, err)
			}
			n := c.Requests()
			if !slices.Equal(runs, []string{"-1-", "111"}) ||
				n[proto.CodeTransactionRead] != tc.reads || n[proto.CodeTransaction] != tc.writes {
				t.Errorf("runs %q with the requests %v", runs, n)
			}
		})
	}
}

func TestUpdateCommitsNothingAfterFailedRead(t *testing.T) {
	c, table := txnTable(t, clientlib.Options{})
	c.SetRule(func(_ int, req *proto.Request) (clienttest.Action, proto.ErrCode) {
		if req.Code == proto.CodeTransactionRead {
			return clienttest.Serve, proto.ErrDiskInsufficient
		}
		return clienttest.Serve, proto.ErrOK
	})
	err := table.Update(patient(t), func(tx *clientlib.Tx) error {
		tx.Set(b("b"), nil, b(txGet(tx, "a")))
		return nil
	})
	wantError(t, err, "TRANSACTION_READ", clientlib.ErrRetriable, proto.ErrDiskInsufficient)
	if v := value(t, table, "b"); v != "" {
		t.Errorf("%q was written", v)
	}
}

func TestUpdateEndsWithItsContext(t *testing.T) {
	_, table := txnTable(t, clientlib.Options{})
	ctx, cancel := context.WithCancel(patient(t))
	defer cancel()
	runs := 0
	err := table.Update(ctx, func(tx *clientlib.Tx) error {
		set(t, table, "a", txGet(tx, "a")+"x")
		tx.Del(b("a"), nil)
		if runs++; runs == 10 {
			cancel()
		}
		return nil
	})
	wantError(t, err, "", clientlib.ErrRetriable, context.Canceled)
}

func TestUpdateKeepsSumOfConcurrentTransfers(t *testing.T) {
	const accounts, clients, transfers = 10, 64, 20
	c, table := txnTable(t, patientOptions)
	logAttempts(c, func(n int, _ proto.WriteID) (clienttest.Action, proto.ErrCode) {
		if n%500 == 499 {
			return clienttest.LoseReply, proto.ErrOK
		}
		return clienttest.Serve, proto.ErrOK
	})
	balance := func(tx *clientlib.Tx, account int) int {
		n, _ := strconv.Atoi(txGet(tx, fmt.Sprint(account))) // 0 at first
		return n
	}
	var want [accounts]int
	var wg sync.WaitGroup
	for i := range clients {
		from := i % accounts
		to := (from + 1 + i%(accounts-1)) % accounts
		want[from] -= transfers
		want[to] += transfers
		wg.Go(func() {
			for range transfers {
				update(t, table, func(tx *clientlib.Tx) error {
					tx.Set(b(fmt.Sprint(from)), nil, b(fmt.Sprint(balance(tx, from)-1)))
					tx.Set(b(fmt.Sprint(to)), nil, b(fmt.Sprint(balance(tx, to)+1)))
					return nil
				})
			}
		})
	}
	var got [accounts]int
	audit := func(tx *clientlib.Tx) error {
		sum := 0
		for i := range got {
			got[i] = balance(tx, i)
			sum += got[i]
		}
		if sum != 0 {
			return fmt.Errorf("the sum of %v is %d", got, sum)
		}
		return nil
	}
	for range transfers {
		update(t, table, audit)
	}
	wg.Wait()
	update(t, table, audit)
	if got != want {
		t.Errorf("balances %v, want %v", got, want)
	}
}
