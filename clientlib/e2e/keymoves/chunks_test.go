package keymoves

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/netcore/testenv"
)

// scanned returns the records of a table as "hash key:sort key:length of the value".
func scanned(t *testing.T, native *clientlib.Table, stored bool) (all []string) {
	t.Helper()
	o := clientlib.NewScanOptions()
	o.Stored, o.BatchSize = stored, 2
	scan, err := native.GetOrderedScanner(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer scan.Close()
	for r, err := range scan.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, fmt.Sprintf("%s:%s:%d", r.HashKey, r.SortKey, len(r.Value)))
	}
	return all
}

func TestAllClientsReadAStringInChunks(t *testing.T) {
	t.Parallel()
	s, c := startSite(t, "near")
	tb, ctx, key := s.create(t, "none"), t.Context(), []byte("k")
	native, err := s.client.OpenTable(ctx, tb.name)
	c.Must(err)
	tb.store(t, []command{cmd("DEL", "k"), cmd("SET", "k", "start"), cmd("SETBIT", "k", 8<<23-1, 1), cmd("SET", "small", "v")})
	want := append(append([]byte("start"), make([]byte, 8<<20-6)...), 1)
	for name, read := range map[string]func() ([]byte, error){
		"GET":  func() ([]byte, error) { return tb.do(cmd("GET", "k")).Text, nil },
		"MGET": func() ([]byte, error) { return tb.do(cmd("MGET", "small", "k")).Items[1].Text, nil },
		"get":  func() ([]byte, error) { return native.Get(ctx, key, nil) },
		"batch_get": func() ([]byte, error) {
			values, err := native.BatchGet(ctx, []clientlib.CompositeKey{{HashKey: key}, {HashKey: key, SortKey: key}})
			return bytes.Join(values, nil), err
		},
		"multi_get": func() ([]byte, error) { return onlyValue(native.MultiGet(ctx, key, [][]byte{{}, key})) },
		"range":     func() ([]byte, error) { return onlyValue(native.MultiGetRange(ctx, key, nil, nil)) },
		"reverse": func() ([]byte, error) {
			return onlyValue(native.MultiGetRangeOpt(ctx, key, nil, nil, &clientlib.MultiGetOptions{StartInclusive: true, Reverse: true}))
		},
	} {
		if got, err := read(); !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
	if got := strings.Join(scanned(t, native, false), " "); got != "k::8388608 small::1" {
		t.Errorf("a scan has %.200q", got)
	}
	if got := scanned(t, native, true); len(got) != 4 {
		t.Errorf("the stored records are %q, want a head, two chunks and a small string", got)
	}
	tb.do(cmd("EXPIRE", "k", 5000))
	count, countErr := native.SortKeyCount(ctx, key)
	if ttl, err := native.TTL(ctx, key, nil); ttl < 4000 || ttl > 5001 || count != 1 {
		t.Errorf("ttl %d, %v; count %d, %v", ttl, err, count, countErr)
	}
	if got := render(tb.do(cmd("DBSIZE"))) + " " + render(tb.do(cmd("TYPE", "k"))); got != "2 string" {
		t.Errorf("DBSIZE and TYPE: %s", got)
	}
	tb.checkKeys(t)

	tb.do(cmd("SETBIT", "k", 1<<32-1, 1))
	if _, err := native.Get(ctx, key, nil); !errors.Is(err, clientlib.ErrRefused) {
		t.Errorf("get of 512 MiB: %v", err)
	}
	if ttl, err := native.TTL(ctx, key, nil); ttl < 4000 {
		t.Errorf("ttl of 512 MiB: %d, %v", ttl, err)
	}
	to := s.create(t, "single")
	tb.run(t, "copy_data -a "+to.name)
	if got := renderEach(to.pipeline(cmd("STRLEN", "k"), cmd("BITPOS", "k", 1, 9<<20))); fmt.Sprint(got) != "[536870912 4294967295]" {
		t.Errorf("the copy of 512 MiB: %s", got)
	}
	c.Must(native.Del(ctx, key, nil))
	if got := render(tb.do(cmd("EXISTS", "k"))); got != "0" {
		t.Errorf("after a native deletion: %s", got)
	}
}

func onlyValue(kvs []*clientlib.KeyValue, _ bool, err error) ([]byte, error) {
	if err != nil || len(kvs) != 1 {
		return nil, fmt.Errorf("%d records, %w", len(kvs), err)
	}
	return kvs[0].Value, nil
}

func TestTableSettingKeepsStringsInOneRecord(t *testing.T) {
	t.Parallel()
	s, c := startSite(t, "near")
	tb := s.create(t, "none")
	native, err := s.client.OpenTable(t.Context(), tb.name)
	c.Must(err)
	tb.run(t, "set_app_envs redis.chunk_above 100000")
	testenv.Eventually(t, "the setting on the primary", func() bool {
		tb.store(t, []command{cmd("DEL", "k"), cmd("SETRANGE", "k", 99_999, "v")})
		return strings.Join(scanned(t, native, true), " ") == "k::100000"
	})
	tb.do(cmd("APPEND", "k", "v"))
	if len(scanned(t, native, true)) != 2 {
		t.Errorf("above the setting: %q", scanned(t, native, true))
	}
}
