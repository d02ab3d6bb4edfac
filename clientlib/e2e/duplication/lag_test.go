package duplication

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// While the remote cluster is down, the lag is the age of the oldest pending write, even across
// local restarts: operators use it to estimate data loss.
func TestLagAfterARestart(t *testing.T) { simulated.Run(t, testLagAfterARestart) }

func testLagAfterARestart(t *testing.T) {
	here, there := pair(t, 1)
	here.Script(t, "begin", "pegasus-shell -t temp set k s v; pegasus-shell add_dup temp there --wait")
	if err := there.Cluster.Kill("meta1", "replica1"); err != nil {
		t.Fatal(err)
	}
	writer := startWriter(t, here, "a")
	writer.write(t.Context(), 100)
	written := time.Now()
	client, err := clientlib.Dial(here.Cluster.Locate(clientlib.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// lags returns the partitions' lags; ok is false until all have reported.
	lags := func() (all []time.Duration, ok bool) {
		list, err := admin.New(client).Duplications(t.Context(), "temp")
		if err != nil || len(list) != 1 {
			return nil, false
		}
		for _, s := range list[0].PartitionStates {
			if s.More == nil || s.More.Lag < 0 {
				return nil, false
			}
			all = append(all, time.Duration(s.More.Lag)*time.Millisecond)
		}
		return all, true
	}
	const waited = 5 * time.Second
	old := func() bool {
		all, ok := lags()
		return ok && slices.Min(all) > waited
	}
	testenv.Eventually(t, "writes to have waited", old)
	for _, nodes := range [][]string{{"replica1"}, {"meta1", "replica1"}} {
		if err := here.Cluster.Kill(nodes...); err != nil {
			t.Fatal(err)
		}
		if err := here.Cluster.Start(nodes...); err != nil {
			t.Fatal(err)
		}
		var all []time.Duration
		testenv.Eventually(t, "the lag to be known", func() (ok bool) {
			all, ok = lags()
			return ok
		})
		if least, most := slices.Min(all), slices.Max(all); least < waited || most > time.Since(written)+testcluster.Timeout {
			t.Errorf("after a restart of %v writes have waited for %v, it says", nodes, all)
		}
	}
}

// The same holds for an archive whose provider is unreachable.
func TestArchiveLagAfterARestart(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "backups")
	if err := os.Mkdir(root, 0o700); err != nil {
		t.Fatal(err)
	}
	provider := fmt.Sprintf("[backup]\narchive_interval = \"1s\"\n[backup.provider.local]\ntype = \"local_service\"\nroot = %q\n", root)
	w := fixture.Start(t, onebox.Options{
		Metas: 1, Replicas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 1}},
	})
	w.Script(t, "the archive", "pegasus-shell -t temp set_app_envs backup.archive local; pegasus-shell -t temp set k s v")
	testenv.Eventually(t, "an archive", func() bool {
		found, err := filepath.Glob(filepath.Join(root, "onebox/archive/1/*/*/*"))
		return err == nil && len(found) > 0
	})
	if err := os.Rename(root, root+".away"); err != nil {
		t.Fatal(err)
	}
	w.Script(t, "a write that waits", "pegasus-shell -t temp set k s w")
	const waited = 5 * time.Second
	line := regexp.MustCompile(`(?m)^pegasus_table_archive_lag_seconds\{table="temp"\} (.*)$`)
	lag := func() (time.Duration, bool) {
		resp, err := http.Get("http://" + w.Cluster.Replicas()[0] + "/metrics")
		if err != nil {
			return 0, false
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		found := line.FindSubmatch(text)
		if err != nil || found == nil {
			return 0, false
		}
		seconds, err := strconv.ParseFloat(string(found[1]), 64)
		return time.Duration(seconds * float64(time.Second)), err == nil
	}
	testenv.Eventually(t, "it to have waited", func() bool { l, _ := lag(); return l > waited })
	if err := w.Cluster.Restart("replica1"); err != nil {
		t.Fatal(err)
	}
	var after time.Duration
	testenv.Eventually(t, "the lag to be known", func() (ok bool) { after, ok = lag(); return ok })
	if after < waited {
		t.Errorf("after a restart the archive lacks %v, it says", after)
	}
}
