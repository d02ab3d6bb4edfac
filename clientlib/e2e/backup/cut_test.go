package backup

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/testenv"
)

const ringKeys = 32

func ringKey(i int64) []byte { return fmt.Append(nil, "ring", i%ringKeys) }

// startRingWriter writes 0, 1, 2 and so on to the keys of a ring, one write at a time. It returns
// the number of acknowledged writes.
func startRingWriter(t *testing.T, table *clientlib.Table) *atomic.Int64 {
	ctx, cancel := context.WithCancel(context.Background())
	var written atomic.Int64
	var writer sync.WaitGroup
	writer.Go(func() {
		for ctx.Err() == nil {
			if n := written.Load(); table.Set(ctx, ringKey(n), nil, fmt.Append(nil, n)) == nil {
				written.Add(1)
			}
		}
	})
	t.Cleanup(func() { cancel(); writer.Wait() })
	testenv.Eventually(t, "a full ring", func() bool { return written.Load() > ringKeys })
	return &written
}

// wantOneMoment restores the newest backup. The ring must have consecutive numbers, up to at least
// the last of the acknowledged writes.
func wantOneMoment(t *testing.T, w *fixture.World, name string, acknowledged int64) {
	t.Helper()
	w.Succeeds(t, "pegasus-shell restore -a temp -b local --wait -n "+name)
	table, err := w.Cluster.Connect().OpenTable(testcluster.Context(t), name)
	if err != nil {
		t.Fatal(err)
	}
	ring := make([]int64, ringKeys)
	for i := range ring {
		value, err := table.Get(testcluster.Context(t), ringKey(int64(i)), nil)
		if err == nil {
			ring[i], err = strconv.ParseInt(string(value), 10, 64)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if newest := slices.Max(ring); newest-slices.Min(ring) != ringKeys-1 || newest < acknowledged-1 {
		t.Errorf("%s: after %d writes the backup has %v", name, acknowledged, ring)
	}
	w.Succeeds(t, "pegasus-shell drop --yes "+name)
}

func TestBackupIsOneMoment(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.Start(t, onebox.Options{Metas: 1, Shards: 1})
	written := startRingWriter(t, fixture.OpenTemp(t, w, testcluster.Timeout))
	for i, incremental := range []string{"no", "yes", "yes"} {
		before := written.Load()
		w.Succeeds(t, "pegasus-shell backup temp local --wait --incremental "+incremental)
		wantOneMoment(t, w, fmt.Sprint("plain", i), before)
	}
	// Both faults lose the cut after it was made.
	for name, victim := range map[string]func(uploader string) string{
		"uploader": func(uploader string) string { return uploader },
		"leader":   func(string) string { return "meta1" },
	} {
		hold := w.Cluster.Hold(holdpoint.BackupUpload)
		before := written.Load()
		w.Succeeds(t, "pegasus-shell backup temp local")
		server := victim(hold.Await())
		w.Cluster.Must(w.Cluster.Kill(server))
		w.Cluster.Must(w.Cluster.Start(server))
		hold.Release()
		testenv.Eventually(t, "the backup to end", func() bool {
			out, err := w.Try(t, "pegasus-shell ls_backups | grep -c running")
			return err != nil && out == "0\n"
		})
		w.Cluster.Settle()
		backupSizes(t, w, "") // all are complete
		wantOneMoment(t, w, name, before)
	}
}
