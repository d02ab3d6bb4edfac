package datacmd

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
	"pegasus/clientlib/internal/shell/sweep"
)

// The time between reading and writing a record must not extend its life.
func TestCopyKeepsExpiry(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	scanned := now.Add(-time.Minute)
	want := map[string]time.Time{"a": now.Add(time.Hour), "b": now.Add(time.Hour), "c": now.Add(2 * time.Hour), "d": {}}
	var rows []*clientlib.Record
	for _, key := range []string{"a", "b", "c", "d", "expired"} {
		r := &clientlib.Record{HashKey: []byte("h"), SortKey: []byte(key), Value: []byte("v"), TTL: clientlib.NoTTL, Expires: want[key]}
		if key == "expired" {
			r.Expires = now.Add(-time.Second)
		}
		if !r.Expires.IsZero() {
			r.TTL = int(r.Expires.Sub(scanned).Seconds())
		}
		rows = append(rows, r)
	}
	for name, flags := range map[string]CopyFlags{"set": {}, "multi_set": {useMultiSet: true}, "no_overwrite": {noOverwrite: true}} {
		t.Run(name, func(t *testing.T) {
			got := copiedExpiries(t, &flags, rows)
			if len(got) != len(want) {
				t.Errorf("copied %v, want %v", got, want)
			}
			for key, expires := range want {
				if at, ok := got[key]; !ok || !at.Equal(expires) {
					t.Errorf("%s: copied %v with expiry %v, want %v", key, ok, at, expires)
				}
			}
		})
	}
}

// copiedExpiries copies rows to an empty table and returns its expiries by sort key.
func copiedExpiries(t *testing.T, flags *CopyFlags, rows []*clientlib.Record) map[string]time.Time {
	t.Helper()
	cluster := clienttest.New(t, 1, 1, 1)
	client, err := clientlib.Dial(clientlib.Options{Metas: cluster.Metas(), Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	table, err := client.OpenTable(t.Context(), cluster.Table)
	if err != nil {
		t.Fatal(err)
	}
	var copied, skipped atomic.Int64
	err = CopyRows(table, flags, rows, &copied, &skipped, func(write func(context.Context) error) error { return write(t.Context()) })
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]time.Time{}
	err = sweep.Table(t.Context(), table, sweep.Request{WithTTL: true, Batch: 10}, []int{0}, 1, func(_ int, batch []*clientlib.Record) error {
		for _, r := range batch {
			got[string(r.SortKey)] = r.Expires
		}
		return nil
	}, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	return got
}
