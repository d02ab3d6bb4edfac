package compat

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/clienttest"
)

// The in-process cluster passes the test that TestSharedCluster runs on real servers.
func TestClienttestConforms(t *testing.T) {
	t.Parallel()
	c := clienttest.New(t, 1, 3, 8)
	c.Table = "ops"
	operations(t, c.Metas())
}

// conformance checks the results that an application's unit tests rely on, in a table of its own.
func conformance(t *testing.T, metas []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	client, err := clientlib.Dial(clientlib.Options{Metas: []string{strings.Join(metas, ", ")}})
	noError(t, err)
	defer client.Close()
	spec := clientlib.TableSpec{Name: "conformance"}
	id, err := client.CreateTable(ctx, spec)
	noError(t, err)
	if _, err := client.CreateTable(ctx, spec); !errors.Is(err, clientlib.ErrRefused) {
		t.Errorf("second creation: %v", err)
	}
	spec.IfMissing = true
	if again, err := client.CreateTable(ctx, spec); err != nil || again != id {
		t.Errorf("creation if missing: table %d, %v; want table %d", again, err, id)
	}
	noError(t, client.WaitHealthy(ctx, spec.Name, 3))
	if cfg, err := client.QueryConfig(ctx, spec.Name); err != nil || cfg.PartitionCount != 4 || cfg.Partitions[0].MaxReplicaCount != 3 {
		t.Errorf("defaults: %+v, %v", cfg, err)
	}
	table, err := client.OpenTable(ctx, spec.Name)
	noError(t, err)
	for _, part := range []struct {
		name string
		run  func(*testing.T, context.Context, *clientlib.Table)
	}{{"checks", checkTypes}, {"expiry", expiry}, {"limits", limits}, {"range", rangeIterator}, {"feed", changeFeed}} {
		t.Run(part.name, func(t *testing.T) { part.run(t, ctx, table) })
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkTypes(t *testing.T, ctx context.Context, table *clientlib.Table) {
	h := []byte("checks")
	noError(t, table.Set(ctx, h, []byte("stored"), []byte("123")))
	// One digit per check type, in the order of their numbers: 1 if the check passes.
	for _, c := range []struct{ sortKey, operand, want string }{
		{"missing", "1", "11100 000 00000 00000"},
		{"stored", "123", "10011 111 01110 01110"},
		{"stored", "23", "10011 101 11000 00011"},
		{"stored", "1000", "10011 000 00011 11000"},
	} {
		for check, want := range strings.ReplaceAll(c.want, " ", "") {
			r, err := table.CheckAndSet(ctx, h, []byte(c.sortKey), clientlib.CheckType(check), []byte(c.operand), nil, nil, nil)
			if err != nil || r.SetSucceed != (want == '1') {
				t.Errorf("check %d of %s against %s: %+v, %v", check, c.sortKey, c.operand, r, err)
			}
		}
	}
}

func expiry(t *testing.T, ctx context.Context, table *clientlib.Table) {
	h, value := []byte("expiry"), []byte("session")
	wantTTL := func(low, high int) {
		t.Helper()
		if ttl, err := table.TTL(ctx, h, nil); err != nil || ttl < low || ttl > high {
			t.Errorf("TTL %d, %v; want %d to %d", ttl, err, low, high)
		}
	}
	expire := func(ttl time.Duration, want bool) {
		t.Helper()
		if found, err := table.Expire(ctx, h, nil, ttl); err != nil || found != want {
			t.Errorf("Expire: %v, %v; want %v", found, err, want)
		}
	}
	expire(time.Hour, false)
	wantTTL(clientlib.NotFound, clientlib.NotFound)
	noError(t, table.SetTTL(ctx, h, nil, value, time.Hour))
	expire(3*time.Hour, true)
	wantTTL(2*3600, 3*3600)
	expire(0, true)
	wantTTL(clientlib.NoTTL, clientlib.NoTTL)
	if v, err := table.Get(ctx, h, nil); err != nil || string(v) != string(value) {
		t.Errorf("value after Expire: %q, %v", v, err)
	}
	for _, past := range []time.Time{time.Now().Add(-time.Hour), time.Unix(0, 0), time.Date(2016, 1, 1, 0, 0, 0, 0, time.UTC)} {
		noError(t, table.SetUntil(ctx, h, nil, value, past))
		expire(time.Hour, false)
		if n, err := table.SortKeyCount(ctx, h); err != nil || n != 0 {
			t.Errorf("%d records expired at %v, %v", n, past, err)
		}
	}
	noError(t, table.SetTTL(ctx, h, nil, value, math.MaxInt64))
	expire(time.Hour, true)
}

func limits(t *testing.T, ctx context.Context, table *clientlib.Table) {
	h := []byte("limits")
	noError(t, table.Set(ctx, h, nil, make([]byte, 1<<20-100)))
	if err := table.Set(ctx, h, nil, make([]byte, 1<<20)); !errors.Is(err, clientlib.ErrWriteTooLarge) {
		t.Errorf("1 MiB: %v", err)
	}
	// Expire would exceed the limit if it sent the value twice, as its fallback does.
	if found, err := table.Expire(ctx, h, nil, time.Hour); err != nil || !found {
		t.Errorf("Expire of a large value: %v, %v", found, err)
	}
	noError(t, table.Set(ctx, h, nil, fmt.Append(nil, int64(math.MaxInt64))))
	if n, err := table.Incr(ctx, h, nil, 1); !errors.Is(err, clientlib.ErrRefused) {
		t.Errorf("overflow: %d, %v", n, err)
	}
}

func rangeIterator(t *testing.T, ctx context.Context, table *clientlib.Table) {
	const count = 3500 // more than a server looks at for one multi_get
	h, names, keys := []byte("range"), []string{""}, [][]byte{nil}
	for i := 1; i < count; i++ {
		names = append(names, fmt.Sprintf("%04d", i))
		keys = append(keys, []byte(names[i]))
	}
	noError(t, table.MultiSet(ctx, h, keys, keys))
	if kvs, all, err := table.MultiGet(ctx, h, keys[:150]); err != nil || all || len(kvs) != 100 {
		t.Errorf("MultiGet of 150 keys: %d records, all %v, %v", len(kvs), all, err)
	}
	rare := clientlib.Filter{Type: clientlib.FilterTypeMatchAnywhere, Pattern: []byte("0007")}
	for _, c := range []struct {
		start, stop string
		o           clientlib.RangeOptions
		want        []string
	}{
		{"", "", clientlib.RangeOptions{}, names},
		{"", "0004", clientlib.RangeOptions{BatchSize: 1}, names[:4]},
		{"0010", "0013", clientlib.RangeOptions{BatchSize: 2}, names[10:13]},
		{"0010", "0013", clientlib.RangeOptions{ExcludeStart: true, IncludeStop: true, BatchSize: 1}, names[11:14]},
		{"0013", "0010", clientlib.RangeOptions{}, nil},
		{"", "", clientlib.RangeOptions{SortKeyFilter: rare}, names[7:8]},
	} {
		for _, c.o.Reverse = range []bool{false, true} {
			var got []string
			for kv, err := range table.Range(ctx, h, []byte(c.start), []byte(c.stop), &c.o) {
				noError(t, err)
				got = append(got, string(kv.Value))
			}
			if c.o.Reverse {
				slices.Reverse(got)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%q to %q, %+v: %d records, want %d", c.start, c.stop, c.o, len(got), len(c.want))
			}
		}
	}
}

func changeFeed(t *testing.T, ctx context.Context, table *clientlib.Table) {
	h := []byte("feed")
	feed, err := table.ChangesOpt(ctx, nil, &clientlib.ChangesOptions{HashKey: h})
	noError(t, err)
	defer feed.Close()
	for i := range 20 {
		noError(t, table.Set(ctx, fmt.Appendf(nil, "feed%d", i), nil, nil))
	}
	_, err = table.Incr(ctx, h, nil, 7)
	noError(t, err)
	_, err = table.Expire(ctx, h, nil, time.Hour)
	noError(t, err)
	noError(t, table.Del(ctx, h, nil))
	for _, want := range []string{"feed=7 false false", "feed=7 true false", "feed= false true"} {
		c, err := feed.Next(ctx)
		noError(t, err)
		if got := fmt.Sprintf("%s=%s %v %v", c.HashKey, c.Value, !c.Expires.IsZero(), c.Deleted); got != want {
			t.Errorf("change %q, want %q", got, want)
		}
	}
}
