package duplication

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/testcluster"
	"pegasus/engine/format/bulkload/bulkloadtest"
	"pegasus/netcore/testenv"
)

// loadRecorded loads the recorded files into the table temp, and returns what can be read of them.
func loadRecorded(t *testing.T, w *fixture.World, table *clientlib.Table) map[string]string {
	t.Helper()
	provider := filepath.Join(w.Cluster.Dir, "backups")
	bulkloadtest.Unpack(t, provider)
	if err := os.Rename(filepath.Join(provider, bulkloadtest.Folder), filepath.Join(provider, "loads/onebox/temp")); err != nil {
		t.Fatal(err)
	}
	fixture.RetargetLoad(t, provider, "loads/onebox/temp", table)
	w.Script(t, "loading", "pegasus-shell start_bulk_load temp -p local -r loads -c onebox --wait")
	want := map[string]string{}
	for _, r := range bulkloadtest.Records(t) {
		if r.Visible {
			want[r.HashKey+"/"+r.SortKey] = r.Value
		}
	}
	if got := fixture.Contents(t, w, "temp"); !maps.Equal(got, want) || len(want) < 400 {
		t.Fatalf("%d records are loaded, want %d", len(got), len(want))
	}
	return want
}

// The records of a bulk load reach every consumer of the table's log: a remote cluster, a change
// feed, and the archive, from which the table is restored.
func TestLoadIsFollowed(t *testing.T) {
	t.Parallel()
	here, there := pair(t, 1)
	table := fixture.OpenTemp(t, here, 5*time.Second)
	here.Script(t, "followers", "pegasus-shell add_dup temp there --wait -r 1\npegasus-shell -t temp set_app_envs backup.archive local")
	provider := filepath.Join(here.Cluster.Dir, "backups")
	testenv.Eventually(t, "an archive of every partition", func() bool {
		parts, err := filepath.Glob(filepath.Join(provider, "onebox/archive/*/*"))
		return err == nil && len(parts) == 4
	})
	here.Script(t, "a backup", "pegasus-shell backup temp local --wait")
	feed, err := table.Changes(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()

	want := loadRecorded(t, here, table)

	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	told := map[string]string{}
	for len(told) < len(want) {
		c, err := feed.Next(ctx)
		if err != nil {
			t.Fatalf("after %d changes: %v", len(told), err)
		}
		k := fmt.Sprintf("%s/%s", c.HashKey, c.SortKey)
		if _, visible := want[k]; visible {
			told[k] = string(c.Value)
		}
	}
	if !maps.Equal(told, want) {
		t.Error("the feed has other values")
	}
	fixture.AwaitEqual(t, "the other cluster to have everything", func() (a, b map[string]string) {
		return fixture.Contents(t, there, "temp"), want
	})

	time.Sleep(time.Second) // moments are named to the second
	moment := time.Now().Add(time.Second).Truncate(time.Second)
	time.Sleep(time.Until(moment) + time.Second)
	here.Script(t, "a mistake", "pegasus-shell drop temp --yes")
	restore := "pegasus-shell restore -a temp -n before --wait --time " + moment.Format("2006-01-02T15:04:05")
	testenv.Eventually(t, "the archive to go that far", func() bool { _, err := here.Try(t, restore); return err == nil })
	if got := fixture.Contents(t, here, "before"); !maps.Equal(got, want) {
		t.Errorf("%d records have come back, want %d", len(got), len(want))
	}
}

// The log has no records of ingested files. A consumer that starts reading before them must not
// skip them silently.
func TestFollowersThatComeAfterALoad(t *testing.T) {
	t.Parallel()
	here, there := pair(t, 1)
	table := fixture.OpenTemp(t, here, 5*time.Second)
	there.Script(t, "a table", "pegasus-shell create temp -p 4 -r 1")
	here.Script(t, "a backup", "pegasus-shell backup temp local --wait")
	want := loadRecorded(t, here, table)
	here.Script(t, "followers", "pegasus-shell -t temp set_app_envs backup.archive local\npegasus-shell add_dup temp there --new_only -r 1\n"+
		"pegasus-shell -t temp set later s v")
	want["later/s"] = "v"
	fixture.AwaitEqual(t, "the other cluster to have everything", func() (a, b map[string]string) {
		return fixture.Contents(t, there, "temp"), want
	})

	moment := time.Now().Add(time.Second).Truncate(time.Second)
	time.Sleep(time.Until(moment) + time.Second) // moments are named to the second
	here.Script(t, "a mistake", "pegasus-shell drop temp --yes")
	out, err := here.Try(t, "pegasus-shell restore -a temp -n before --wait --time "+moment.Format("2006-01-02T15:04:05"))
	if err == nil || !strings.Contains(out, "the archive has a gap") {
		t.Errorf("%d of %d records have come back: %v: %s", len(fixture.Contents(t, here, "before")), len(want), err, out)
	}
}
