package migration

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/onebox/apache"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// envApache names a folder with the pegasus_server of Apache Pegasus; `make apache-test` sets it.
const envApache = "PEGASUS_APACHE"

// startApache runs an Apache Pegasus cluster "old" of one meta and three replica servers,
// configured with the meta servers of w as cluster "new". No server may exit before stop is called,
// whatever the other cluster answers. Scripts of w reach it as $OLD.
func startApache(t *testing.T, w *fixture.World) (meta string, stop func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	old, err := apache.Start(ctx, apache.Options{Folder: os.Getenv(envApache), Dir: t.TempDir(), New: w.Cluster.Metas()})
	if err != nil {
		t.Fatal(err)
	}
	w.Env = append(w.Env, "OLD="+old.Meta)
	stop = func() {
		if err := old.Stop(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	return old.Meta, stop
}

// mix makes writes of the kinds that a duplicated table of Apache Pegasus takes.
func mix(t *testing.T, meta, table, name string, n int) {
	client, err := clientlib.Dial(clientlib.Options{Metas: []string{meta}, Timeout: testcluster.Timeout})
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testcluster.Timeout)
	defer cancel()
	opened, err := client.OpenTable(ctx, table)
	for i := 0; i < n && err == nil; i++ {
		hash, sort := fmt.Append(nil, name, i%100), fmt.Append(nil, "s", i)
		switch i % 5 {
		case 0:
			err = opened.SetTTL(ctx, hash, sort, sort, time.Hour)
		case 1:
			err = opened.MultiSet(ctx, hash, [][]byte{sort, []byte("several")}, [][]byte{{}, sort})
		case 2:
			err = opened.Del(ctx, fmt.Append(nil, name, (i-2)%100), fmt.Append(nil, "s", i-2))
		case 3:
			err = opened.MultiDel(ctx, fmt.Append(nil, name, (i-2)%100), [][]byte{fmt.Append(nil, "s", i-2), []byte("none")})
		default:
			err = opened.Set(ctx, hash, sort, sort)
		}
	}
	if err != nil {
		t.Error(name, err)
	}
}

// besideApache starts an Apache Pegasus cluster with the table users, $OLD, and a cluster of this
// project, configured for each other.
func besideApache(t *testing.T) (w *fixture.World, old string, stop func()) {
	t.Helper()
	if os.Getenv(envApache) == "" {
		t.Skip("needs servers of Apache Pegasus: make apache-test APACHE=FOLDER")
	}
	w = fixture.Start(t, onebox.Options{Metas: 1, Shards: 2, Tables: []onebox.Table{}})
	old, stop = startApache(t, w)
	testenv.Eventually(t, "the servers of Apache Pegasus", func() bool {
		out, err := w.Try(t, "pegasus-shell -c $OLD nodes")
		return err == nil && strings.Count(out, " ALIVE") == 3
	})
	w.Script(t, "know each other", "pegasus-shell add_cluster old 1 $OLD --own_id 2 --hold_back 1s; pegasus-shell -c $OLD create users -p 4 --atomic_idempotent")
	return w, old, stop
}

// sameAsOld waits until both clusters have the same records.
func sameAsOld(t *testing.T, w *fixture.World, when string) {
	t.Helper()
	out := ""
	defer func() {
		if t.Failed() {
			t.Log(out + w.Script(t, "query", "pegasus-shell query_dup users -d; pegasus-shell -c $OLD query_dup users -d"))
		}
	}()
	testenv.Eventually(t, "the same records "+when, func() (ok bool) {
		var err error
		out, err = w.Try(t, "pegasus-shell verify_duplication users old")
		return err == nil && strings.Contains(out, "the same records")
	})
}

// copied waits until the initial copy from the old cluster is complete and only its log remains.
func copied(t *testing.T, w *fixture.World) {
	t.Helper()
	testenv.Eventually(t, "the copy", func() bool {
		return strings.Contains(w.Script(t, "query", "pegasus-shell -c $OLD query_dup users"), "DS_LOG")
	})
}

// A table moves here from servers of Apache Pegasus as the page on duplication says, and back,
// while both clusters are written to.
func TestMovingFromApache(t *testing.T) {
	t.Parallel()
	w, old, _ := besideApache(t)
	mix(t, old, "users", "first", 1000)
	w.Script(t, "copy", "pegasus-shell -c $OLD add_dup users new -s")
	mix(t, old, "users", "meanwhile", 500)
	copied(t, w)
	sameAsOld(t, w, "after the copy")
	w.Script(t, "the way back", "pegasus-shell add_dup users old --new_only")
	var writing sync.WaitGroup
	for name, meta := range map[string]string{"there": old, "here": w.Cluster.Metas()[0]} {
		writing.Go(func() { mix(t, meta, "users", name, 2000) })
	}
	writing.Wait()
	// The largest record that a client may write grows when it is duplicated.
	client, err := w.Cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	table, err := client.OpenTable(t.Context(), "users")
	if err != nil {
		t.Fatal(err)
	}
	if err := table.Set(t.Context(), []byte("large"), []byte("s"), make([]byte, 1<<20-80)); err != nil {
		t.Fatal(err)
	}
	sameAsOld(t, w, "after both were written to")
	if n := len(fixture.Contents(t, w, "users")); n < 1000 {
		t.Errorf("only %d records were compared", n)
	}
}
