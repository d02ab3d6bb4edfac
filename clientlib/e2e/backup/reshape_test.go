package backup

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/testenv"
)

const counterKeys = 16

// counter writes rising numbers to the keys of table temp in turn, and records when.
type counter struct {
	mu     sync.Mutex
	writes []timedWrite // by number
}

type timedWrite struct{ sent, acked time.Time } // acked is zero if the write failed

func counterKey(n int) []byte { return fmt.Append(nil, "k", n%counterKeys) }

func startCounter(t *testing.T, w *fixture.World) (c *counter, stop func()) {
	c, table, done := &counter{}, fixture.OpenTemp(t, w, 20*time.Second), make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; ; n++ {
			write := timedWrite{sent: time.Now()}
			if table.Set(t.Context(), counterKey(n), nil, fmt.Append(nil, n)) == nil {
				write.acked = time.Now()
			}
			c.mu.Lock()
			c.writes = append(c.writes, write)
			c.mu.Unlock()
			select {
			case <-done:
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	})
	stop = sync.OnceFunc(func() { close(done); running.Wait() })
	t.Cleanup(stop)
	return c, stop
}

func (c *counter) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.writes)
}

// advance returns a moment after every key has been written again.
func (c *counter) advance(t *testing.T) time.Time {
	t.Helper()
	before := c.count()
	testenv.Eventually(t, "more writes", func() bool { return c.count() > before+counterKeys })
	return time.Now()
}

// around runs an event, and returns moments before, within and just after the write that it delayed
// most, and one after the event.
func (c *counter) around(t *testing.T, event func()) []time.Time {
	t.Helper()
	first := c.count()
	event()
	after := c.advance(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	slowest := slices.MaxFunc(c.writes[first:], func(a, b timedWrite) int { return cmp.Compare(a.acked.Sub(a.sent), b.acked.Sub(b.sent)) })
	return []time.Time{slowest.sent, slowest.sent.Add(slowest.acked.Sub(slowest.sent) / 2), slowest.acked.Add(time.Millisecond), after}
}

// checkMoment restores a table to a moment. It must have every write that was acknowledged before,
// and none that was sent after.
func (c *counter) checkMoment(t *testing.T, w *fixture.World, options string, at time.Time) (partitions int) {
	t.Helper()
	name := fmt.Sprint("at", time.Now().UnixNano())
	testenv.Eventually(t, "the archive to reach "+at.String(), func() bool {
		out, err := w.Try(t, fmt.Sprintf("pegasus-shell restore %s -n %s --wait --time %s", options, name, at.Format(time.RFC3339Nano)))
		if err != nil && !strings.Contains(out, "does not go that far") && !strings.Contains(out, "first upload") {
			t.Fatalf("restore %s to %v: %s", options, at, out)
		}
		return err == nil
	})
	client, err := clientlib.Dial(clientlib.Options{Metas: w.Cluster.Metas()})
	testenv.Must(t, err)
	defer client.Close()
	got := fixture.ScanAll(t, client, name)
	if len(got) != counterKeys {
		t.Errorf("restore %s to %v: %d records", options, at, len(got))
	}
	for key := range counterKeys {
		value, err := hex.DecodeString(got[hex.EncodeToString(counterKey(key))+"/"])
		testenv.Must(t, err)
		n, err := strconv.Atoi(string(value))
		if err != nil || n%counterKeys != key || c.writes[n].sent.After(at) {
			t.Errorf("restore %s to %v: key %d has %q, which was not sent by then", options, at, key, value)
			continue
		}
		for later := n + counterKeys; later < len(c.writes); later += counterKeys {
			if acked := c.writes[later].acked; !acked.IsZero() && acked.Before(at) {
				t.Errorf("restore %s to %v: key %d has write %d, but %d was acknowledged at %v", options, at, key, n, later, acked)
			}
		}
	}
	table, err := client.OpenTable(t.Context(), name)
	testenv.Must(t, err)
	return table.Partitions()
}

// oneServer describes a small cluster with a provider of its own.
func oneServer(t *testing.T) onebox.Options {
	provider := fmt.Sprintf("[backup]\narchive_interval = \"1s\"\n[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", t.TempDir())
	return onebox.Options{
		Steady: true, Metas: 1, Replicas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider,
		Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}},
	}
}

func rootOf(o onebox.Options) string { return strings.Split(o.MetaExtra, `"`)[5] }

const archiveAndBackUp = "pegasus-shell -t temp set_app_envs backup.archive local\npegasus-shell backup temp local --wait"

// archivedWorld starts a cluster, and archives and backs up table temp while a counter writes.
func archivedWorld(t *testing.T, o onebox.Options) (w *fixture.World, c *counter, stop func()) {
	w = fixture.Start(t, o)
	c, stop = startCounter(t, w)
	c.advance(t)
	w.Script(t, "the archive and a backup", archiveAndBackUp)
	return w, c, stop
}

func wantNoGap(t *testing.T, w *fixture.World) {
	t.Helper()
	if out, _ := w.Try(t, "pegasus-shell ls_backups; pegasus-shell health"); strings.Contains(out, "archive gap") || strings.Contains(out, "archive_gap") {
		t.Errorf("the archive has a gap:\n%s", out)
	}
}

func awaitSplit(t *testing.T, w *fixture.World) {
	testenv.Eventually(t, "the split to end", func() bool {
		out, err := w.Try(t, "pegasus-shell query_split temp")
		return err == nil && strings.Contains(out, "not being split")
	})
}

func TestMomentsAroundSplitsAreExact(t *testing.T) {
	t.Parallel()
	w, c, stop := archivedWorld(t, oneServer(t))
	canceled := c.around(t, func() {
		hold := w.Cluster.Hold(holdpoint.SplitRegister)
		w.Script(t, "a split", "pegasus-shell split temp")
		hold.Await()
		w.Script(t, "canceling it", "pegasus-shell cancel_split temp")
		hold.Release()
		awaitSplit(t, w)
	})
	split := func() { w.Script(t, "a split", "pegasus-shell split temp"); awaitSplit(t, w) }
	first, second := c.around(t, split), c.around(t, split)
	stop()
	for _, at := range slices.Concat(first[:3], second[1:3]) {
		c.checkMoment(t, w, "-a temp", at)
	}
	for want, at := range map[int]time.Time{2: canceled[3], 4: first[3], 8: second[3]} {
		if got := c.checkMoment(t, w, "-a temp", at); got != want {
			t.Errorf("%d partitions, want %d", got, want)
		}
	}
	c.checkMoment(t, w, "-a temp --partition_count 2", second[3])
	c.checkMoment(t, w, "-a temp --partition_count 3", second[3])
	wantNoGap(t, w)
}

func TestMomentsAroundMergesAreExact(t *testing.T) {
	t.Parallel()
	o := oneServer(t)
	w, c, stop := archivedWorld(t, o)
	first := c.around(t, func() { w.Script(t, "a merge", "pegasus-shell merge temp --to 1 --yes") })
	w.Script(t, "a split", "pegasus-shell split temp")
	awaitSplit(t, w)
	between := c.advance(t)
	second := c.around(t, func() { w.Script(t, "another merge", "pegasus-shell merge temp --to 1 --yes") })
	stop()
	for _, at := range slices.Concat(first, second[:3], []time.Time{between}) {
		c.checkMoment(t, w, "-a temp", at)
	}
	w.Script(t, "a rename", "pegasus-shell rename temp other")
	c.checkMoment(t, w, "-a other --partition_count 3", second[3])
	wantNoGap(t, w)
	w.Script(t, "a drop", "pegasus-shell drop other --yes")
	c.checkMoment(t, w, "-a temp", second[3])

	elsewhere := fixture.Start(t, o)
	c.checkMoment(t, elsewhere, "-a temp -b local --old_cluster_name onebox", second[3])
}

// The primary is killed, and none of its uploads has arrived.
func TestFailoverBeforeTheFirstUploadLeavesNoGap(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	o := oneServer(t)
	o.Steady, o.Replicas, o.Tables[0].Replicas = false, 3, 3
	w := fixture.Start(t, o)
	c, stop := startCounter(t, w)
	blocker := filepath.Join(rootOf(o), "onebox/archive/1") // a file in place of the folder
	testenv.Must(t, errors.Join(os.MkdirAll(filepath.Dir(blocker), 0o755), os.WriteFile(blocker, nil, 0o644)))
	c.advance(t)
	w.Script(t, "the archive and a backup", archiveAndBackUp)
	before := c.advance(t)
	moments := c.around(t, func() {
		for _, name := range []string{"replica1", "replica2", "replica3"} { // each may be a primary
			w.Cluster.Must(w.Cluster.Kill(name))
			c.advance(t)
			w.Cluster.Must(w.Cluster.Start(name))
			testenv.Eventually(t, "all members to return", func() bool {
				out, _ := w.Try(t, "pegasus-shell health")
				return !strings.Contains(out, "partition_un")
			})
		}
	})
	testenv.Must(t, os.Remove(blocker))
	stop()
	for _, at := range append(moments[1:], before) {
		c.checkMoment(t, w, "-a temp", at)
	}
	wantNoGap(t, w)
}

// A table is dropped while it is not archived, which discards its log.
func TestGapIsListedAndClosedByItself(t *testing.T) {
	t.Parallel()
	w, c, stop := archivedWorld(t, oneServer(t))
	before := c.advance(t)
	stop()
	c.checkMoment(t, w, "-a temp", before)
	w.Script(t, "a gap", `pegasus-shell -t temp del_app_envs backup.archive
pegasus-shell -t temp set other field value
pegasus-shell -t temp del other field
pegasus-shell drop temp --yes
pegasus-shell recall 1
pegasus-shell -t temp set_app_envs backup.archive local`)
	listed := func() bool {
		out, _ := w.Try(t, "pegasus-shell health")
		return strings.Contains(out, "archive_gap")
	}
	testenv.Eventually(t, "the gap to be listed", listed)
	testenv.Eventually(t, "the gap to be closed", func() bool { return !listed() })
	if out := w.Script(t, "the backups", "pegasus-shell ls_backups"); strings.Count(out, "(archive gap)") != 1 {
		t.Errorf("want one automatic backup:\n%s", out)
	}
	c.checkMoment(t, w, "-a temp", before)
	c.checkMoment(t, w, "-a temp", time.Now())
}
