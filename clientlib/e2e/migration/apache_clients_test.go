package migration

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// buildMover builds the application of ../interop/mover with the Go client that belongs to the
// servers of Apache Pegasus: released clients do not understand their meta servers.
func buildMover(t *testing.T) string {
	t.Helper()
	client, err := filepath.Abs(filepath.Join(os.Getenv(envApache), "go-client"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(client); err != nil {
		t.Skipf("the folder go-client of the source of Apache Pegasus is missing beside its servers: %v", err)
	}
	dir := t.TempDir()
	for _, f := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(testenv.Root("clientlib", "interop", f))
		if err != nil {
			t.Fatal(err)
		}
		if f == "go.mod" {
			text = fmt.Appendf(text, "\nreplace github.com/apache/incubator-pegasus/go-client => %s\n", client)
		}
		if err := os.WriteFile(filepath.Join(dir, f), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	program := filepath.Join(dir, "mover")
	build := exec.Command("go", "build", "-mod=mod", "-modfile="+filepath.Join(dir, "go.mod"), "-tags=apache,master", "-o", program, "./mover")
	build.Dir = testenv.Root("clientlib", "interop")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// mover is an application that writes and reads all the time. It remembers what was acknowledged.
type mover struct {
	program, memory string
	run             *exec.Cmd
	in              io.Closer
	said            *bytes.Buffer
}

// start has the application use a cluster.
func (m *mover) start(t *testing.T, metas string) {
	t.Helper()
	m.said = &bytes.Buffer{}
	m.run = exec.CommandContext(t.Context(), m.program, "-count", metas, "users", m.memory)
	m.run.Stdout, m.run.Stderr = m.said, m.said
	in, err := m.run.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	m.in = in
	if m.run.Start() != nil {
		t.Fatal("the application does not start")
	}
}

// stop ends the application and checks that it saw no error and only acknowledged values.
func (m *mover) stop(t *testing.T, where string) {
	t.Helper()
	_ = m.in.Close()
	err := m.run.Wait()
	t.Logf("%s %s: %s", filepath.Base(m.memory), where, m.said)
	if err != nil {
		t.Fatalf("%s %s: %v", filepath.Base(m.memory), where, err)
	}
}

// removeDup ends the duplication of the table that query_dup shows.
func removeDup(t *testing.T, w *fixture.World, cluster string) {
	t.Helper()
	id := regexp.MustCompile(`(?m)^(\d+) +DS_LOG`).FindStringSubmatch(w.Script(t, "query", "pegasus-shell "+cluster+" query_dup users"))
	if id == nil {
		t.Fatal("query_dup shows no duplication")
	}
	w.Script(t, "remove", "pegasus-shell "+cluster+" remove_dup users "+id[1]+" --yes")
}

// Applications with an unmodified client move from a cluster of Apache Pegasus to this one, back,
// and here again, one after the other, and miss nothing. Then the old cluster ends.
func TestMovingFromApacheWithClients(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w, old, stopOld := besideApache(t)
	here, program := strings.Join(w.Cluster.Metas(), ","), buildMover(t)
	a, b := &mover{program: program, memory: filepath.Join(w.Tmp, "a")}, &mover{program: program, memory: filepath.Join(w.Tmp, "b")}
	a.start(t, old)
	b.start(t, old)
	w.Script(t, "copy", "pegasus-shell -c $OLD add_dup users new -s")
	copied(t, w)
	sameAsOld(t, w, "after the copy")
	w.Script(t, "the way back", "pegasus-shell add_dup users old --new_only")
	for _, step := range []struct {
		m           *mover
		from, where string
		to          string
	}{{a, "there", "here", here}, {b, "there", "here", here}, {a, "here", "there", old}, {a, "there", "here", here}} {
		step.m.stop(t, step.from)
		sameAsOld(t, w, "before an application moves "+step.where)
		step.m.start(t, step.to)
	}

	sameAsOld(t, w, "before the old cluster ends")
	removeDup(t, w, "")
	removeDup(t, w, "-c $OLD")
	stopOld()
	w.Script(t, "forget", "pegasus-shell remove_cluster old --yes")
	a.stop(t, "here")
	b.stop(t, "here")
	w.Script(t, "split", "pegasus-shell split users --wait") // the client fails one call for each partition meanwhile
	if out := w.Script(t, "no traces", "pegasus-shell dups; pegasus-shell ls_clusters; pegasus-shell health"); regexp.MustCompile(`\bold\b`).MatchString(out) {
		t.Errorf("the old cluster is still known:\n%s", out)
	}
	for _, node := range []string{"meta1", "replica1", "replica2", "replica3"} {
		if err := w.Cluster.Restart(node); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "a healthy cluster", func() bool {
		_, err := w.Try(t, "pegasus-shell health")
		return err == nil
	})
	for _, node := range w.Cluster.Replicas() {
		resp, err := http.Get("http://" + node + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || bytes.Contains(text, []byte("\npegasus_table_duplication_lag_seconds{")) {
			t.Errorf("%s still has a duplication in its metrics: %v", node, err)
		}
	}

	// The migrated table can be duplicated onward like any other.
	third := fixture.Start(t, onebox.Options{Metas: 1, Replicas: 1, Shards: 1, Tables: []onebox.Table{}})
	a.start(t, here)
	w.Script(t, "another cluster", "pegasus-shell add_cluster third 3 "+third.Cluster.Metas()[0]+"; pegasus-shell add_dup users third --remote_replica_count 1 --wait")
	a.stop(t, "here")
	b.start(t, here)
	b.stop(t, "here")
	if out := w.Script(t, "compare", "pegasus-shell verify_duplication users third"); !strings.Contains(out, "the same records") {
		t.Error(out)
	}
}
