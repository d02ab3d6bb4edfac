package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// splitWriter continuously writes its own keys and tracks their expected values.
type splitWriter struct {
	table   *clientlib.Table
	name    string
	values  map[string]string // "" if the last write had an unknown outcome
	longest time.Duration
	writes  atomic.Int64
	errs    []error
	// crashing allows writes with an unknown outcome, because a server ends without notice.
	crashing atomic.Bool
	failed   atomic.Int64 // writes, including those that crashing allows
}

func (w *splitWriter) run(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		k, v := fmt.Sprint(w.name, i%500), fmt.Sprint(i)
		began := time.Now()
		err := w.table.Set(context.WithoutCancel(ctx), []byte(k), []byte("s"), []byte(v))
		w.longest = max(w.longest, time.Since(began))
		if err != nil {
			if !w.crashing.Load() || !errors.Is(err, clientlib.ErrUnknownOutcome) {
				w.errs = append(w.errs, fmt.Errorf("the write at %s: %w", began.UTC().Format(time.StampMilli), err))
			}
			w.failed.Add(1)
			v = ""
		}
		w.values[k] = v
		w.writes.Add(1)
		if i%7 == 0 && v != "" {
			if got, err := w.table.Get(context.WithoutCancel(ctx), []byte(k), []byte("s")); err != nil {
				w.errs = append(w.errs, err)
			} else if string(got) != v {
				w.errs = append(w.errs, fmt.Errorf("%s is %q right after %q was written", k, got, v))
			}
		}
	}
}

func splitWriters(t *testing.T, w *world, n int) (writers []*splitWriter, stop func()) {
	t.Helper()
	table := openTemp(t, w, testcluster.Timeout)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for i := range n {
		s := &splitWriter{table: table, name: fmt.Sprint("w", i, "-"), values: map[string]string{}}
		writers = append(writers, s)
		running.Go(func() { s.run(ctx) })
	}
	return writers, func() { cancel(); running.Wait() }
}

// noticedNothing checks that no call of the writers has failed, and that what they wrote is there.
func noticedNothing(t *testing.T, w *world, writers []*splitWriter) {
	t.Helper()
	for _, s := range writers {
		for _, err := range s.errs {
			t.Error(err)
		}
		t.Logf("%s: longest write %v", s.name, s.longest)
	}
	verifySplit(t, w, writers)
}

func verifySplit(t *testing.T, w *world, writers []*splitWriter) {
	t.Helper()
	all := contents(t, w, "temp")
	known := 0
	for _, s := range writers {
		for k, v := range s.values {
			known++
			if got := all[k+"/s"]; got != v && v != "" {
				t.Errorf("%s is %q, acknowledged was %q", k, got, v)
			}
		}
	}
	for k := range all {
		if strings.HasPrefix(k, "static") {
			known++
		}
	}
	if len(all) != known {
		t.Errorf("%d records, %d keys were written", len(all), known)
	}
}

// scanWhile scans the table repeatedly during a split and counts the preexisting records. Each must
// be seen once, unless the scan reports that the partitions have changed.
func scanWhile(t *testing.T, w *world, static int, until <-chan struct{}) {
	client, err := clientlib.Dial(clientlib.Options{Metas: w.cluster.Metas(), Timeout: testcluster.Timeout})
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	whole, changed := 0, 0
	for more := true; more; {
		select {
		case <-until:
			more = false
		default:
		}
		table, err := client.OpenTable(context.Background(), "temp")
		if err != nil {
			t.Error(err)
			return
		}
		seen := map[string]int{}
		scanners, err := table.GetUnorderedScanners(context.Background(), 1, nil)
		if err != nil {
			t.Error(err)
			return
		}
		for r, scanErr := range scanners[0].All(context.Background()) {
			if err = scanErr; err == nil && strings.HasPrefix(string(r.HashKey), "static") {
				seen[string(r.HashKey)]++
			}
		}
		if errors.Is(err, clientlib.ErrPartitionsChanged) {
			changed++
			continue
		}
		if err != nil {
			t.Error(err)
			continue
		}
		whole++
		for k, n := range seen {
			if n != 1 {
				t.Errorf("%s was seen %d times", k, n)
			}
		}
		if len(seen) != static {
			t.Errorf("%d of %d records were seen", len(seen), static)
		}
	}
	if whole < 2 {
		t.Errorf("only %d scans came to their end", whole)
	}
	t.Logf("%d scans, and %d that said that the table has changed", whole, changed)
}

// followWhile follows a table's changes through its splits and to their end. It sometimes restarts
// from its token. The writers must have stopped when until is closed.
func followWhile(t *testing.T, table *clientlib.Table, feed **clientlib.Changes, last map[string]string, until <-chan struct{}) {
	ended := false
	for n := 1; !ended || !(*feed).AtEnd(); n++ {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		change, err := (*feed).Next(ctx)
		cancel()
		switch {
		case err == nil:
			last[string(change.HashKey)] = string(change.Value)
		case !errors.Is(err, context.DeadlineExceeded):
			t.Error(err)
			return
		}
		select {
		case <-until:
			if !ended { // the feed is reopened, so its end comes after all writes
				ended, n = true, 0
			}
		default:
		}
		if n%5000 == 0 {
			again, err := table.Changes(context.Background(), (*feed).Token())
			if err != nil {
				t.Error(err)
				return
			}
			(*feed).Close()
			*feed = again
		}
	}
}

// A table is split twice while it is written, read and scanned. Our client sees no error.
func TestSplit(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, onebox.Options{Metas: 1, Replicas: 3, Shards: 2, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	writers, stop := splitWriters(t, w, 4)
	const static = 2000
	for i := range static {
		if err := writers[0].table.Set(t.Context(), fmt.Append(nil, "static", i), []byte("s"), []byte("v")); err != nil {
			t.Fatal(err)
		}
	}
	feed, err := writers[0].table.Changes(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { feed.Close() }()
	before := writers[0].writes.Load()
	done := make(chan struct{})
	var scanning sync.WaitGroup
	scanning.Go(func() { scanWhile(t, w, static, done) })
	last := map[string]string{} // by the feed
	scanning.Go(func() { followWhile(t, writers[0].table, &feed, last, done) })
	out := w.script(t, "split", scripts(t, "operate/split.md")["Split a table"])
	if !strings.Contains(out, "has 16 partitions") {
		t.Error(out)
	}
	testenv.Eventually(t, "every key of a writer to change", func() bool { return writers[0].writes.Load() > before+500 })
	stop()
	close(done)
	scanning.Wait()
	if len(last) < 500 {
		t.Errorf("the feed had %d records", len(last))
	}
	for _, s := range writers {
		for k, v := range s.values {
			if got, seen := last[k]; v != "" && seen && got != v { // not seen: not written since the feed began
				t.Errorf("the last change of %s is %q, acknowledged was %q", k, got, v)
			}
		}
	}
	noticedNothing(t, w, writers)
	if out := w.script(t, "look", "pegasus-shell query_split temp; pegasus-shell app temp -d"); !strings.Contains(out, "not being split") ||
		!strings.Contains(out, "fully_healthy_partition_count   : 16") {
		t.Error(out)
	}
}

// A split continues whichever server dies, and every acknowledged write is present exactly once.
func TestSplitSurvives(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := newWorldOf(t, onebox.Options{Metas: 3, Replicas: 3, Shards: 2, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	writers, stop := splitWriters(t, w, 2)
	for i, node := range []string{"replica1", "meta1", "replica2"} {
		w.script(t, "split", "pegasus-shell split temp")
		if err := w.cluster.Kill(node); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(i) * 300 * time.Millisecond) // the moment varies
		if err := w.cluster.Start(node); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the split to end", func() bool {
			out, err := w.Try(t, "pegasus-shell query_split temp")
			return err == nil && strings.Contains(out, "not being split")
		})
	}
	stop()
	for _, s := range writers {
		for _, err := range s.errs {
			if !strings.Contains(err.Error(), "outcome") && !strings.Contains(err.Error(), "time") {
				t.Error(err)
			}
		}
	}
	verifySplit(t, w, writers)
}

// A table is merged while clients write, and they switch to the new table. An interrupted merge
// leaves nothing behind.
func TestMerge(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, onebox.Options{Metas: 1, Replicas: 3, Tables: []onebox.Table{{Name: "temp", Partitions: 8, Replicas: 3}}})
	writers, stop := splitWriters(t, w, 2)
	// The shell is held once its copy exists, because a merge can end between two polls.
	shell := holdShell(t, w, proto.ReplaceRenew, "merge temp --yes")
	err := shell.Process.Signal(os.Interrupt)
	if err != nil {
		t.Fatal(err)
	}
	shell.release()
	if <-shell.ended; shell.ProcessState.Success() {
		t.Error("an interrupted merge succeeded")
	}
	if out := w.script(t, "ls", "pegasus-shell ls; pegasus-shell -t temp get_app_envs"); strings.Contains(out, "temp_merging") || strings.Contains(out, "replacement.") {
		t.Errorf("left behind:\n%s", out)
	}
	table := openTemp(t, w, 2*time.Second)
	var feed *clientlib.Changes
	testenv.Succeeds(t, "a feed", func() (err error) {
		feed, err = table.Changes(t.Context(), nil)
		return err
	})
	defer feed.Close()
	w.script(t, "merge", scripts(t, "operate/split.md")["Merge partitions"])
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	for err == nil {
		_, err = feed.Next(ctx)
	}
	if !errors.Is(err, clientlib.ErrPartitionsChanged) {
		t.Errorf("a feed of the old table ended with %v", err)
	}
	stop()
	noticedNothing(t, w, writers)
	if n := openTemp(t, w, testcluster.Timeout).Partitions(); n != 4 {
		t.Errorf("%d partitions", n)
	}
}
