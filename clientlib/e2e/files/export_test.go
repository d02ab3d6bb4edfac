package files

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// An export is a snapshot of the partition despite concurrent writes. If the server crashes midway,
// the partition is read again.
func TestExportIsOfOneMoment(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}}})
	table := fixture.OpenTemp(t, w, testcluster.Timeout)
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
		name := filepath.Join(w.Tmp, fmt.Sprint(i, ".csv"))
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
			if err := errors.Join(w.Cluster.Kill("replica1"), w.Cluster.Restart("replica1")); err != nil {
				t.Fatal(err)
			}
		}
		if out := <-done; out != "" {
			t.Fatal(out)
		}
		all := fixture.RecordsIn(t, name)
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
