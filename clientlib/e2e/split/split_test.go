package split

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// scanWhile scans the table repeatedly during a split and counts the preexisting records. Each must
// be seen once, unless the scan reports that the partitions have changed.
func scanWhile(t *testing.T, w *fixture.World, static int, until <-chan struct{}) {
	client, err := clientlib.Dial(clientlib.Options{Metas: w.Cluster.Metas(), Timeout: testcluster.Timeout})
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
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 3, Shards: 2, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	writers, stop := fixture.StartWriters(t, w, 4)
	const static = 2000
	for i := range static {
		if err := writers[0].Table.Set(t.Context(), fmt.Append(nil, "static", i), []byte("s"), []byte("v")); err != nil {
			t.Fatal(err)
		}
	}
	feed, err := writers[0].Table.Changes(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { feed.Close() }()
	before := writers[0].Writes.Load()
	done := make(chan struct{})
	var scanning sync.WaitGroup
	scanning.Go(func() { scanWhile(t, w, static, done) })
	last := map[string]string{} // by the feed
	scanning.Go(func() { followWhile(t, writers[0].Table, &feed, last, done) })
	out := w.Script(t, "split", fixture.Scripts(t, "operate/split.md")["Split a table"])
	if !strings.Contains(out, "has 16 partitions") {
		t.Error(out)
	}
	testenv.Eventually(t, "every key of a writer to change", func() bool { return writers[0].Writes.Load() > before+500 })
	stop()
	close(done)
	scanning.Wait()
	if len(last) < 500 {
		t.Errorf("the feed had %d records", len(last))
	}
	for _, s := range writers {
		for k, v := range s.Values {
			if got, seen := last[k]; v != "" && seen && got != v { // not seen: not written since the feed began
				t.Errorf("the last change of %s is %q, acknowledged was %q", k, got, v)
			}
		}
	}
	fixture.VerifyNoFailures(t, w, writers)
	if out := w.Script(t, "look", "pegasus-shell query_split temp; pegasus-shell app temp -d"); !strings.Contains(out, "not being split") ||
		!strings.Contains(out, "fully_healthy_partition_count   : 16") {
		t.Error(out)
	}
}

// A split continues whichever server dies, and every acknowledged write is present exactly once.
func TestSplitSurvives(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.Start(t, onebox.Options{Metas: 3, Replicas: 3, Shards: 2, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	writers, stop := fixture.StartWriters(t, w, 2)
	for _, crash := range []struct {
		point  holdpoint.Point
		server string // default: the server that has reached the point
	}{{holdpoint.SplitPrepare, ""}, {holdpoint.SplitRegister, "meta1"}, {holdpoint.SplitRegister, ""}} {
		hold := w.Cluster.Hold(crash.point)
		w.Script(t, "split", "pegasus-shell split temp")
		victim := cmp.Or(crash.server, hold.Await())
		w.Cluster.Must(w.Cluster.Kill(victim))
		hold.Release()
		w.Cluster.Must(w.Cluster.Start(victim))
		testenv.Eventually(t, "the split to end", func() bool {
			out, err := w.Try(t, "pegasus-shell query_split temp")
			return err == nil && strings.Contains(out, "not being split")
		})
	}
	stop()
	for _, s := range writers {
		for _, err := range s.Errs {
			if !strings.Contains(err.Error(), "outcome") && !strings.Contains(err.Error(), "time") {
				t.Error(err)
			}
		}
	}
	fixture.VerifyWrites(t, w, writers)
}

// A table is merged while clients write, and they switch to the new table. An interrupted merge
// leaves nothing behind.
func TestMerge(t *testing.T) {
	t.Parallel()
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 3, Tables: []onebox.Table{{Name: "temp", Partitions: 8, Replicas: 3}}})
	writers, stop := fixture.StartWriters(t, w, 2)
	// The shell is held once its copy exists, because a merge can end between two polls.
	shell := holdShell(t, w, proto.ReplaceRenew, "merge temp --yes")
	err := shell.Process.Signal(os.Interrupt)
	if err != nil {
		t.Fatal(err)
	}
	shell.release()
	<-shell.ended
	if shell.ProcessState.Success() {
		t.Error("an interrupted merge succeeded")
	}
	if out := w.Script(t, "ls", "pegasus-shell ls; pegasus-shell -t temp get_app_envs"); strings.Contains(out, "temp_merging") || strings.Contains(out, "replacement.") {
		t.Errorf("left behind:\n%s", out)
	}
	table := fixture.OpenTemp(t, w, 2*time.Second)
	var feed *clientlib.Changes
	testenv.Succeeds(t, "a feed", func() (err error) {
		feed, err = table.Changes(t.Context(), nil)
		return err
	})
	defer feed.Close()
	w.Script(t, "merge", fixture.Scripts(t, "operate/split.md")["Merge partitions"])
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	for err == nil {
		_, err = feed.Next(ctx)
	}
	if !errors.Is(err, clientlib.ErrPartitionsChanged) {
		t.Errorf("a feed of the old table ended with %v", err)
	}
	stop()
	fixture.VerifyNoFailures(t, w, writers)
	if n := fixture.OpenTemp(t, w, testcluster.Timeout).Partitions(); n != 4 {
		t.Errorf("%d partitions", n)
	}
}
