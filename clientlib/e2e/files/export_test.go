package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"pegasus/clientlib/tabular/files"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// recordsIn are the values in an exported file or folder by their keys, in hex.
func recordsIn(t *testing.T, name string) map[string]string {
	t.Helper()
	in, err := files.Find(t.Context(), files.Disk{}, name, name)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for i := range in {
		r, err := in[i].Open(t.Context(), &files.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for {
			rec, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			key := hex.EncodeToString(rec.HashKey) + "/" + hex.EncodeToString(rec.SortKey)
			if _, twice := all[key]; twice {
				t.Errorf("%s: %s comes twice", name, key)
			}
			all[key] = hex.EncodeToString(rec.Value)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// An export is a snapshot of the partition despite concurrent writes. If the server crashes midway,
// the partition is read again.
func TestExportIsOfOneMoment(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	table := openTemp(t, w, testcluster.Timeout)
	const between = 20000
	load := table.NewBulkWriter(nil)
	for i := range between {
		if err := load.Set(t.Context(), fmt.Appendf(nil, "user%06d", i), nil, make([]byte, 100), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := load.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	// The partition's first and last records are incremented in turn.
	first, last := []byte("a"), []byte("zzzzzzzzzzzzzzzz")
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	defer func() { stop(); <-ended }()
	go func() {
		defer close(ended)
		for n := 1; ctx.Err() == nil; n++ {
			for _, key := range [][]byte{first, last} {
				for ctx.Err() == nil && table.Set(ctx, key, nil, []byte(strconv.Itoa(n))) != nil { // while the server restarts
				}
			}
		}
	}()
	testenv.Eventually(t, "writes", func() bool { v, err := table.Get(t.Context(), last, nil); return err == nil && v != nil })
	for i, restart := range []bool{false, false, true} {
		name := filepath.Join(w.tmp, fmt.Sprint(i, ".csv"))
		done := make(chan string, 1)
		go func() {
			out, code := w.Exec(t, []string{"-t", "temp", "export", name, "--rate", "20000"}, "")
			if code == 0 {
				out = ""
			}
			done <- out
		}()
		if restart {
			time.Sleep(300 * time.Millisecond) // anywhere in the second that the export takes
			if err := errors.Join(w.cluster.Kill("replica1"), w.cluster.Restart("replica1")); err != nil {
				t.Fatal(err)
			}
		}
		if out := <-done; out != "" {
			t.Fatal(out)
		}
		all := recordsIn(t, name)
		number := func(key []byte) int {
			text, err := hex.DecodeString(all[hex.EncodeToString(key)+"/"])
			n, err2 := strconv.Atoi(string(text))
			if err != nil || err2 != nil {
				t.Fatalf("%s is %q", key, text)
			}
			return n
		}
		if a, b := number(first), number(last); len(all) != between+2 || a != b && a != b+1 {
			t.Errorf("%d records, which count to %d and %d", len(all), a, b)
		}
	}
}
