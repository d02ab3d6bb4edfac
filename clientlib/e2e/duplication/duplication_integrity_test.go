package duplication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// smallNodes are the nodes of a cluster with one meta and one replica server.
var smallNodes = []string{"meta1", "replica1"}

// whileDown kills a small cluster, runs a script in its directory and starts it again.
func whileDown(t *testing.T, w *fixture.World, script string) {
	t.Helper()
	if err := w.Cluster.Kill(smallNodes...); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
	cmd.Dir = w.Cluster.Dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	if err := w.Cluster.Start(smallNodes...); err != nil {
		t.Fatal(err)
	}
}

// setKeys writes ten records whose hash keys start with prefix.
func setKeys(t *testing.T, w *fixture.World, table, prefix string) {
	t.Helper()
	var input strings.Builder
	for i := 1; i <= 10; i++ {
		fmt.Fprintf(&input, "set %s%d s v%[2]d\n", prefix, i)
	}
	if out, code := w.Exec(t, []string{"-t", table}, input.String()); code != 0 {
		t.Fatal(out)
	}
}

// awaitRecords waits until a table has the same n records in both clusters.
func awaitRecords(t *testing.T, here, there *fixture.World, table string, n int) {
	t.Helper()
	testenv.Converges(t, "table "+table+" to be equal in both clusters", func() error {
		if a, b := fixture.Contents(t, here, table), fixture.Contents(t, there, table); len(a) != n || !maps.Equal(a, b) {
			return fmt.Errorf("want %d records, have %v and %v", n, a, b)
		}
		return nil
	})
}

// A receiver that is restored from a snapshot gets everything again: with or without further
// writes, with another partition count, and including the records that it wrote itself.
func TestReceiverRestoredFromSnapshot(t *testing.T) {
	t.Parallel()
	here, there := pair(t, 1)
	there.Script(t, "create", "pegasus-shell create temp -p 8 -r 1")
	here.Script(t, "duplicate", "pegasus-shell create idle -p 2 -r 1; pegasus-shell add_dup temp there; pegasus-shell add_dup idle there --wait")
	there.Script(t, "duplicate back", "pegasus-shell add_dup temp here")
	setKeys(t, here, "temp", "a")
	setKeys(t, here, "idle", "a")
	awaitRecords(t, here, there, "temp", 10)
	awaitRecords(t, here, there, "idle", 10)
	feed, err := fixture.OpenTemp(t, there, testcluster.Timeout).Changes(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	whileDown(t, there, "mkdir snapshot; cp -a meta1 replica1 snapshot")

	setKeys(t, here, "temp", "b")
	setKeys(t, there, "temp", "c")
	setKeys(t, here, "idle", "b")
	here.Script(t, "delete", "pegasus-shell -t idle del a1 s")
	awaitRecords(t, here, there, "temp", 30)
	awaitRecords(t, here, there, "idle", 19)
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	for range 20 {
		if c, err := feed.Next(ctx); err != nil || c.Deleted {
			t.Fatalf("the feed has %+v, %v; want only the writes of clients", c, err)
		}
	}
	whileDown(t, there, "rm -r meta1 replica1; mv snapshot/* .")

	setKeys(t, here, "temp", "d")
	awaitRecords(t, here, there, "temp", 40)
	awaitRecords(t, here, there, "idle", 19)
}

// A duplication and a feed token are valid only for the cluster that they began with.
func TestOtherClusterIsRefused(t *testing.T) { simulated.Run(t, testOtherClusterIsRefused) }

func testOtherClusterIsRefused(t *testing.T) {
	here, there := pair(t, 1)
	foreign := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 1}}})
	here.Script(t, "duplicate", "pegasus-shell add_dup temp there --wait")
	setKeys(t, here, "temp", "a")
	awaitRecords(t, here, there, "temp", 10)
	here.Script(t, "wrong addresses", "pegasus-shell add_cluster there 2 "+foreign.Cluster.Metas()[0])
	written := 10
	testenv.Eventually(t, "the duplication to report the other cluster", func() bool {
		written++
		here.Script(t, "write", fmt.Sprintf("pegasus-shell -t temp set b%d s v", written))
		return strings.Contains(here.Script(t, "query", "pegasus-shell query_dup temp"), "has the UUID")
	})
	if got := fixture.Contents(t, foreign, "temp"); len(got) > 0 {
		t.Errorf("the foreign cluster got %v", got)
	}
	here.Script(t, "right addresses", "pegasus-shell add_cluster there 2 "+there.Cluster.Metas()[0])
	awaitRecords(t, here, there, "temp", written)

	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	next := func(w *fixture.World, token []byte) (*clientlib.Change, []byte, error) {
		feed, err := fixture.OpenTemp(t, w, testcluster.Timeout).Changes(ctx, token)
		if err != nil {
			return nil, nil, err
		}
		defer feed.Close()
		if token == nil {
			return nil, feed.Token(), nil
		}
		change, err := feed.Next(ctx)
		return change, feed.Token(), err
	}
	_, token, err := next(here, nil)
	if err != nil {
		t.Fatal(err)
	}
	here.Script(t, "write", "pegasus-shell -t temp set followed s v")
	if _, _, err := next(foreign, token); !errors.Is(err, clientlib.ErrChangesLost) || !strings.Contains(err.Error(), "another cluster") {
		t.Errorf("the token in a table of the same name and number: %v", err)
	}
	const uuids = 1 + 16 + 16 // the token of an earlier release follows them
	for _, given := range [][]byte{token, token[uuids:]} {
		change, after, err := next(here, given)
		if err != nil || string(change.HashKey) != "followed" || string(after[:uuids]) != string(token[:uuids]) {
			t.Errorf("a token of %d bytes: %+v, %x, %v", len(given), change, after, err)
		}
	}
}

// The subtests share two clusters, which the manual calls berlin and paris. Each has its own table.
func TestDuplicatedTablesConverge(t *testing.T) {
	t.Parallel()
	berlin, paris := pair(t, 1)
	clusters := filepath.Join(t.TempDir(), "shell.toml")
	text := fmt.Sprintf("timeout = \"20s\"\n[[clusters]]\nname = \"berlin\"\nmetas = [%q]\n", berlin.Cluster.Metas()[0])
	if err := os.WriteFile(clusters, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	berlin.Env = append(berlin.Env, "PEGASUS_SHELL_CONFIG="+clusters)
	berlin.Script(t, "rename the cluster", "pegasus-shell remove_cluster there --yes; pegasus-shell add_cluster paris 2 "+paris.Cluster.Metas()[0])
	for name, run := range map[string]func(*testing.T, *fixture.World, *fixture.World){
		"winner": testWinner, "added again": testAddedAgain, "undo and repair": testUndoAndRepair,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, berlin, paris)
		})
	}
}

// add_dup asks if a key may have been deleted before the tables were joined, and applies the
// answer.
func testWinner(t *testing.T, berlin, paris *fixture.World) {
	for winner, want := range map[string]map[string]string{
		"here":   {"ours/s": "v", "both/s": "older"},
		"there":  {"deleted/s": "old", "both/s": "newer"},
		"newest": {"ours/s": "v", "deleted/s": "old", "both/s": "newer"},
	} {
		t.Run(winner, func(t *testing.T) {
			t.Parallel()
			create := fmt.Sprintf("pegasus-shell create %s -p 1 -r 1; printf '%%s\\n' ", winner)
			berlin.Script(t, "write", create+"'set deleted s new' 'del deleted s' 'set ours s v' 'set both s older' | pegasus-shell -t "+winner)
			paris.Script(t, "write", create+"'set deleted s old' 'set both s newer' | pegasus-shell -t "+winner)
			berlin.Fails(t, "pegasus-shell add_dup "+winner+" paris", "1 keys are only in table "+winner+" of this cluster and 1 only in")
			berlin.Script(t, "answer", fmt.Sprintf("pegasus-shell add_dup %s paris --winner %[1]s", winner))
			paris.Script(t, "the second direction", "pegasus-shell add_dup "+winner+" here")
			awaitRecords(t, berlin, paris, winner, len(want))
			if got := fixture.Contents(t, berlin, winner); !maps.Equal(got, want) {
				t.Errorf("the tables have %v, want %v", got, want)
			}
		})
	}
}

// Deletes and expiries between remove_dup and add_dup arrive without a question.
func testAddedAgain(t *testing.T, berlin, paris *fixture.World) {
	berlin.Script(t, "create", "pegasus-shell create again -p 2 -r 1")
	setKeys(t, berlin, "again", "k")
	berlin.Script(t, "add and remove", `
		pegasus-shell add_dup again paris --wait
		pegasus-shell remove_dup again $(pegasus-shell query_dup again | awk '/DS_/{print $1}') --yes`)
	berlin.Script(t, "delete", "pegasus-shell -t again del k1 s; pegasus-shell -t again set k2 s brief 2")
	testenv.Eventually(t, "the record to expire", func() bool { return len(fixture.Contents(t, berlin, "again")) == 8 })
	berlin.Script(t, "add again", "pegasus-shell add_dup again paris")
	awaitRecords(t, berlin, paris, "again", 8)
}

// The manual's procedures repair a table and undo a delete; swapping in the restored table is
// refused.
func testUndoAndRepair(t *testing.T, berlin, paris *fixture.World) {
	page := fixture.Scripts(t, "operate/duplication.md")
	berlin.Script(t, "duplicate", "pegasus-shell -t temp set_app_envs backup.archive local; pegasus-shell add_dup temp paris")
	setKeys(t, berlin, "temp", "a")
	berlin.Script(t, "back up", "pegasus-shell -t temp set a1 s v1 5000; pegasus-shell backup temp local --wait")
	awaitRecords(t, berlin, paris, "temp", 10)

	paris.Script(t, "diverge", `printf '%s\n' 'del a1 s' 'set a2 s other' 'set extra s v' | pegasus-shell -t temp`)
	if out := berlin.Script(t, "repair", page["Repair differences"]); !strings.Contains(out, "3 keys were repaired") {
		t.Error(out)
	}
	awaitRecords(t, berlin, paris, "temp", 10)
	if ttl, err := fixture.OpenTemp(t, paris, testcluster.Timeout).TTL(t.Context(), []byte("a1"), []byte("s")); err != nil || ttl < 4000 || ttl > 5000 {
		t.Errorf("the repaired record has the TTL %d, %v", ttl, err)
	}
	const dup = "temp $(pegasus-shell query_dup temp | awk '/DS_/{print $1}')"
	paris.Script(t, "duplicate back", "pegasus-shell add_dup temp here --wait; pegasus-shell pause_dup "+dup)
	berlin.Fails(t, page["Repair differences"], "a repair would undo them")
	paris.Script(t, "resume", "pegasus-shell start_dup "+dup)

	before := "BEFORE=" + time.Now().Format(time.RFC3339Nano) + "\n"
	paris.Script(t, "the accident", "pegasus-shell -t temp clear_data --yes --force; pegasus-shell -t temp set a3 s later")
	awaitRecords(t, berlin, paris, "temp", 1)
	testenv.Succeeds(t, "the archive to reach the accident", func() error {
		out, err := berlin.Try(t, before+"pegasus-shell restore -a temp --time $BEFORE -n good --wait")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	berlin.Fails(t, "pegasus-shell rename temp bad; pegasus-shell rename good temp", "copy_data -a temp --no_overwrite")
	berlin.Script(t, "give the name back", "pegasus-shell rename bad temp")
	berlin.Script(t, "undo", before+fixture.Scripts(t, "operate/backup.md")["Undo an accidental delete"])
	awaitRecords(t, berlin, paris, "temp", 10)
	if got := fixture.Contents(t, paris, "temp"); got["a3/s"] != "later" || got["a4/s"] != "v4" {
		t.Errorf("after the undo the table has %v", got)
	}
}
