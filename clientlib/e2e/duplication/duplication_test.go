package duplication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/clientlib/e2e/internal/simulated"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// pair starts two clusters that know each other. The table exists in the first.
func pair(t *testing.T, replicas int) (here, there *fixture.World) {
	t.Helper()
	there = fixture.Start(t, onebox.Options{Metas: 1, Replicas: replicas, Shards: 1, Tables: []onebox.Table{}})
	here = fixture.Start(t, onebox.Options{Metas: 1, Replicas: replicas, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: replicas}}})
	here.Script(t, "here", "pegasus-shell add_cluster there 2 "+there.Cluster.Metas()[0]+" --own_id 1")
	there.Script(t, "there", "pegasus-shell add_cluster here 1 "+here.Cluster.Metas()[0]+" --own_id 2")
	return here, there
}

// The scripts of the duplication page work, in both directions.
func TestDuplicationPage(t *testing.T) {
	t.Parallel()
	paris := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{}})
	berlin := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 1}}})
	clusters := filepath.Join(t.TempDir(), "shell.toml")
	text := fmt.Sprintf("timeout = \"30s\"\n[[clusters]]\nname = \"berlin\"\nmetas = [%q]\n[[clusters]]\nname = \"paris\"\nmetas = [%q]\n", berlin.Cluster.Metas()[0], paris.Cluster.Metas()[0])
	if err := os.WriteFile(clusters, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	berlin.Env = append(berlin.Env, "PEGASUS_SHELL_CONFIG="+clusters, "BERLIN="+berlin.Cluster.Metas()[0], "PARIS="+paris.Cluster.Metas()[0])
	berlin.Script(t, "one way, and the other", fixture.Scripts(t, "operate/duplication.md")["Duplicate a table"])
}

// writer writes in one cluster: keys of its own, whose last acknowledged value it knows, and some
// that the other cluster's writer writes too.
type writer struct {
	table *clientlib.Table
	name  string
	own   map[string]string // "" if deleted; a write with an unknown outcome removes the key
	count int
}

func startWriter(t *testing.T, w *fixture.World, name string) *writer {
	t.Helper()
	return &writer{table: fixture.OpenTemp(t, w, 5*time.Second), name: name, own: map[string]string{}}
}

func (w *writer) write(ctx context.Context, n int) {
	for range n {
		w.count++
		shared := fmt.Sprint("shared", w.count%50)
		_ = w.table.Set(ctx, []byte(shared), []byte("s"), fmt.Append(nil, w.name, w.count)) // either cluster may win
		if w.count%7 == 0 {
			_ = w.table.Del(ctx, []byte(shared), []byte("s"))
		}
		k, v := fmt.Sprint(w.name, w.count%200), fmt.Sprint(w.count)
		err := error(nil)
		if w.count%5 == 0 {
			v = ""
			err = w.table.Del(ctx, []byte(k), []byte("s"))
		} else {
			err = w.table.Set(ctx, []byte(k), []byte("s"), []byte(v))
		}
		w.own[k] = v
		if err != nil {
			delete(w.own, k)
		}
	}
}

func (w *writer) verify(t *testing.T, got map[string]string) {
	t.Helper()
	for k, v := range w.own {
		if got[k+"/s"] != v {
			t.Errorf("%s is %q, acknowledged was %q", k, got[k+"/s"], v)
		}
	}
	if len(w.own) < 100 {
		t.Errorf("only %d keys of %s are known", len(w.own), w.name)
	}
}

// Existing records, later writes and deletes reach the other cluster, and its writes come back.
func TestDuplication(t *testing.T) { simulated.Run(t, testDuplication) }

func testDuplication(t *testing.T) {
	testcluster.ShortLeases(t)
	here, there := pair(t, 3)
	a := startWriter(t, here, "a")
	a.write(t.Context(), 300)
	if out := here.Script(t, "add", "pegasus-shell add_dup temp there"); !strings.Contains(out, "adding duplication succeed") {
		t.Fatal(out)
	}
	a.write(t.Context(), 100)
	same := func() {
		t.Helper()
		fixture.AwaitEqual(t, "both clusters to have the same", func() (a, b map[string]string) {
			return fixture.Contents(t, here, "temp"), fixture.Contents(t, there, "temp")
		})
	}
	same()
	a.verify(t, fixture.Contents(t, there, "temp"))
	testenv.Eventually(t, "the console to show the copy", func() bool {
		resp, err := http.Get("http://" + here.Cluster.Metas()[0] + "/api/v1/table?name=temp")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var page struct {
			Duplications []struct {
				Cluster, Table, Status, Trouble string
				Behind                          int64
			}
		}
		err = json.NewDecoder(resp.Body).Decode(&page)
		d := page.Duplications
		return err == nil && len(d) == 1 && d[0].Cluster == "there" && d[0].Table == "temp" && d[0].Status == "DS_LOG" && d[0].Trouble == "" && d[0].Behind == 0
	})

	// The whole other cluster is away for a while.
	nodes := []string{"meta1", "replica1", "replica2", "replica3"}
	if err := there.Cluster.Kill(nodes...); err != nil {
		t.Fatal(err)
	}
	a.write(t.Context(), 300)
	if err := there.Cluster.Start(nodes...); err != nil {
		t.Fatal(err)
	}
	same()

	// verify_duplication reports a record that only one side has.
	if err := fixture.OpenTemp(t, there, testcluster.Timeout).Set(t.Context(), []byte("stranger"), []byte("s"), []byte("v")); err != nil {
		t.Fatal(err)
	}
	if out, err := here.Try(t, "pegasus-shell verify_duplication temp there --settle 1s"); err == nil || !strings.Contains(out, "stranger") ||
		!strings.Contains(out, "missing here") || !strings.Contains(out, "1 keys differ") {
		t.Errorf("%v:\n%s", err, out)
	}

	// Now both ways, while servers of both die.
	there.Script(t, "back", "pegasus-shell add_dup temp here")
	b := startWriter(t, there, "b")
	for i, crashed := range []struct {
		w    *fixture.World
		node string
	}{{here, "replica1"}, {there, "replica2"}, {here, "meta1"}, {there, "replica3"}} {
		if err := crashed.w.Cluster.Kill(crashed.node); err != nil {
			t.Fatal(err)
		}
		var writing sync.WaitGroup
		for _, w := range []*writer{a, b} {
			writing.Go(func() { w.write(t.Context(), 150) })
		}
		writing.Wait()
		if err := crashed.w.Cluster.Start(crashed.node); err != nil {
			t.Fatal(i, err)
		}
	}
	same()
	if out := here.Script(t, "compare", "pegasus-shell verify_duplication temp there"); !strings.Contains(out, "the same records") {
		t.Error(out)
	}
	all := fixture.Contents(t, here, "temp")
	a.verify(t, all)
	b.verify(t, all)
	out := here.Script(t, "query", "pegasus-shell query_dup temp -d; pegasus-shell dups -p; pegasus-shell ls_clusters; pegasus-shell remote_command -t replica-server replica.query-progress 1")
	if !strings.Contains(out, "DS_LOG") || !strings.Contains(out, "decree_gap") || !strings.Contains(out, `"remote_cluster_name": "there"`) {
		t.Error(out)
	}
	told := func(page string) bool {
		resp, err := http.Get("http://" + page)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(text), `"remote_app_name":"temp"`) || strings.Contains(string(text), `pegasus_table_duplication_lag_mutations{table="temp"}`)
	}
	if !told(here.Cluster.Metas()[0] + "/meta/app/duplication?name=temp") {
		t.Error("the page of the meta does not tell of the duplication")
	}
	// One that has just restarted may be the primary of nothing.
	for _, page := range []string{"/replica/duplication?appid=1", "/metrics"} {
		if !slices.ContainsFunc(here.Cluster.Replicas(), func(r string) bool { return told(r + page) }) {
			t.Errorf("no page %s of a replica server tells of the duplication", page)
		}
	}
}

// Three clusters in a full mesh converge under concurrent writes and changes of meta leader.
func TestThreeClusters(t *testing.T) { simulated.Run(t, testThreeClusters) }

func testThreeClusters(t *testing.T) {
	var worlds []*fixture.World
	for i := range 3 {
		worlds = append(worlds, fixture.Start(t, onebox.Options{Metas: []int{3, 1, 1}[i], Replicas: 1, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 1}}}))
	}
	var writers []*writer
	for i, w := range worlds {
		for j, other := range worlds {
			if i != j {
				w.Script(t, "join", fmt.Sprintf("pegasus-shell add_cluster c%d %d %s --own_id %d; pegasus-shell add_dup temp c%[1]d", j, j+1, strings.Join(other.Cluster.Metas(), ","), i+1))
			}
		}
		writers = append(writers, startWriter(t, w, string(rune('a'+i))))
	}
	var writing sync.WaitGroup
	for _, w := range writers {
		writing.Go(func() { w.write(t.Context(), 500) })
	}
	for _, meta := range []string{"meta1", "meta2", "meta3"} { // one of them leads
		if err := worlds[0].Cluster.Kill(meta); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "another leader", func() bool {
			_, err := worlds[0].Try(t, "pegasus-shell query_dup temp")
			return err == nil
		})
		if err := worlds[0].Cluster.Start(meta); err != nil {
			t.Fatal(err)
		}
	}
	writing.Wait()
	testenv.Converges(t, "all clusters to have the same", func() error {
		first := fixture.Contents(t, worlds[0], "temp")
		if maps.Equal(first, fixture.Contents(t, worlds[1], "temp")) && maps.Equal(first, fixture.Contents(t, worlds[2], "temp")) {
			return nil
		}
		return errors.New("their records differ")
	})
	all := fixture.Contents(t, worlds[0], "temp")
	for _, w := range writers {
		w.verify(t, all)
	}
}

// To duplicate a non-empty table, Apache Pegasus creates the target with envs that name the source.
// It sends its log as soon as every partition has a primary, so the primaries must have the
// existing records by then.
func TestTableOfMaster(t *testing.T) {
	t.Parallel()
	here, master := pair(t, 3)
	a := startWriter(t, here, "a")
	a.write(t.Context(), 2000)
	client, err := master.Cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	create := func(status string) error {
		_, err := client.CreateTable(t.Context(), clientlib.TableSpec{Name: "copy", Partitions: 4, Replicas: 3, Envs: map[string]string{
			"duplication.master_cluster": "here", "duplication.master_metas": strings.Join(here.Cluster.Metas(), ","),
			"duplication.master_app_name": "temp", "duplication.follower_app_status": status,
		}})
		return err
	}
	for _, status := range []string{"creating", "creating", "created", "created"} {
		if err := create(status); err != nil {
			t.Fatal(status, err)
		}
	}
	testenv.Eventually(t, "every partition to have a primary", func() bool {
		m, err := client.QueryConfig(t.Context(), "copy")
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range m.Partitions {
			if !p.HPPrimary.IsValid() {
				return false
			}
		}
		return len(m.Partitions) == 4
	})
	if want, got := fixture.Contents(t, here, "temp"), fixture.Contents(t, master, "copy"); !maps.Equal(want, got) || len(got) < 100 {
		t.Errorf("%d records were copied, there are %d", len(got), len(want))
	}

	// Apache Pegasus routes a request by one of its keys, even if the others belong to other
	// partitions.
	table, err := client.OpenTable(t.Context(), "copy")
	if err != nil {
		t.Fatal(err)
	}
	var m proto.DuplicateRequest
	for i := range 20 {
		raw, err := clientlib.RawKey(nil, fmt.Append(nil, "sent", i), []byte("s"))
		if err != nil {
			t.Fatal(err)
		}
		put := proto.PutRequest{Key: raw, Value: []byte("v")}
		m.Entries.AddDuplicateEntry(&proto.DuplicateEntry{Timestamp: time.Now().UnixMicro(), ClusterID: 1, Code: proto.CodePut, Args: put.AppendArgs(nil)})
	}
	if _, err := table.Exec(t.Context(), proto.CodeDuplicate, 0, m.AppendArgs(nil)); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		if v, err := table.Get(t.Context(), fmt.Append(nil, "sent", i), []byte("s")); err != nil || string(v) != "v" {
			t.Errorf("key %d is %q, %v", i, v, err)
		}
	}
}

// A change feed delivers every acknowledged write in order per key, also when it resumes from a
// token after its primaries have died.
func TestChanges(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 3, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	a := &writer{table: fixture.OpenTemp(t, w, testcluster.Timeout), name: "a", own: map[string]string{}}
	feed, err := a.table.Changes(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string][]string{}
	follow := func(feed *clientlib.Changes, last string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
		defer cancel()
		for {
			c, err := feed.Next(ctx)
			if err != nil {
				t.Fatal(err)
			}
			k := string(c.HashKey)
			seen[k] = append(seen[k], string(c.Value))
			if k == last {
				return
			}
		}
	}
	end := func(name string) {
		t.Helper()
		if err := a.table.Set(t.Context(), []byte(name), []byte("s"), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	a.write(t.Context(), 400)
	end("first end")
	follow(feed, "first end")
	token := feed.Token()
	feed.Close()
	for _, node := range []string{"replica1", "replica2"} {
		if err := w.Cluster.Kill(node); err != nil {
			t.Fatal(err)
		}
		a.write(t.Context(), 300)
		if err := w.Cluster.Start(node); err != nil {
			t.Fatal(err)
		}
	}
	if feed, err = a.table.Changes(t.Context(), token); err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	// A final write per partition marks the end; there are enough keys to reach every partition.
	for i := range 40 {
		end(fmt.Sprint("end", i))
	}
	for i := range 40 {
		if k := fmt.Sprint("end", i); len(seen[k]) == 0 {
			follow(feed, k)
		}
	}
	for k, v := range a.own {
		if values := seen[k]; len(values) == 0 || values[len(values)-1] != v {
			t.Errorf("the last changes of %s are %q, acknowledged was %q", k, values[max(0, len(values)-3):], v)
		}
	}
	out := w.Script(t, "changes", "cd "+w.Tmp+`
		pegasus-shell -t temp set user1 name Ada
		pegasus-shell -t temp changes --token_file token --count 2 & sleep 0 # waits for what comes
		until [ -e token ] || ! kill -0 $!; do sleep 0.1; done
		pegasus-shell -t temp set user1 name Grace
		pegasus-shell -t temp del user1 name
		wait $!
		rm token`)
	if !strings.Contains(out, `"hash_key":"user1","sort_key":"name","value":"Grace"}`) || !strings.Contains(out, `"sort_key":"name","deleted":true}`) || strings.Contains(out, "Ada") {
		t.Error(out)
	}
}

// add_dup --wait fails with the reason if the target table cannot be created.
func TestDuplicationThatCannotBegin(t *testing.T) { simulated.Run(t, testDuplicationThatCannotBegin) }

func testDuplicationThatCannotBegin(t *testing.T) {
	here := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 2, Shards: 1, Tables: []onebox.Table{{Name: "temp", Partitions: 1, Replicas: 2}}})
	there := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{}})
	here.Script(t, "the other cluster", "pegasus-shell add_cluster there 2 "+there.Cluster.Metas()[0]+" --own_id 1")
	there.Script(t, "this cluster", "pegasus-shell add_cluster here 1 "+here.Cluster.Metas()[0]+" --own_id 2")
	out, err := here.Try(t, "pegasus-shell add_dup temp there --wait")
	if err == nil || !strings.Contains(out, "cannot begin") || !strings.Contains(out, "as many servers as replicas") {
		t.Errorf("%v: %s", err, out)
	}
	id := regexp.MustCompile(`\d{10}`).FindString(here.Succeeds(t, "pegasus-shell query_dup temp -j"))
	here.Script(t, "fewer replicas", "pegasus-shell remove_dup temp "+id+" --yes\n"+
		"pegasus-shell add_dup temp there --wait -r 1")
}
