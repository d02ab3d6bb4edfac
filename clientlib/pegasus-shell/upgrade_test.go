package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// envOld names the folder with the programs of an earlier release, from which and back to which the
// upgrade then goes: `make upgrade-test`.
const envOld = "PEGASUS_OLD_BIN"

// programs is an installation folder whose daemons come from another folder.
type programs string

func (p programs) install(t *testing.T, from string) {
	t.Helper()
	for _, name := range []string{"pegasus-meta", "pegasus-replica"} {
		link := filepath.Join(string(p), name)
		if err := os.Remove(link); err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Join(from, name), link); err != nil {
			t.Fatal(err)
		}
	}
}

// restarter restarts servers for a command of the shell, which asks through one pipe and reads the
// answer from another one.
type restarter struct {
	w         *world
	ask, done string
	restarted []string
}

func newRestarter(t *testing.T, w *world) *restarter {
	t.Helper()
	r := &restarter{w: w, ask: filepath.Join(w.tmp, "ask"), done: filepath.Join(w.tmp, "done")}
	for _, p := range []string{r.ask, r.done} {
		if err := unix.Mkfifo(p, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Both ends are held open, so that neither side blocks in open.
	ask, err := os.OpenFile(r.ask, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	done, err := os.OpenFile(r.done, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ask.Close(); done.Close() })
	go func() {
		for {
			var address string
			if _, err := fmt.Fscanln(ask, &address); err != nil {
				return
			}
			fmt.Fprintln(done, r.restart(address))
		}
	}()
	return r
}

func (r *restarter) restart(address string) string {
	at := slices.IndexFunc(r.w.cluster.Nodes, func(n *onebox.Node) bool { return n.Address == address })
	if at < 0 {
		return "no server " + address
	}
	name := r.w.cluster.Nodes[at].Name
	r.restarted = append(r.restarted, name)
	if err := r.w.cluster.RestartDrained(name); err != nil {
		return err.Error()
	}
	return "ok"
}

// command is what --restart gets.
func (r *restarter) command() string {
	return fmt.Sprintf(`echo "$PEGASUS_NODE" >%s; read -r answer <%s; echo "$answer"; test "$answer" = ok`, r.ask, r.done)
}

// `upgrade` restarts all servers one at a time while clients write and read without errors. With
// the programs of an earlier release, both versions run side by side, and the downgrade works too.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	now := onebox.Daemons(t)
	old := os.Getenv(envOld)
	installed := programs(t.TempDir())
	if old == "" {
		installed.install(t, now)
	} else {
		installed.install(t, old)
	}
	// Configuration files say nothing of [backup], which the oldest release does not know.
	const plain = "\n# no [backup]\n"
	w := newWorldOf(t, onebox.Options{
		Bin: string(installed), Metas: 3, Replicas: 4, Shards: 2, Tables: []onebox.Table{{Name: "temp", Partitions: 8, Replicas: 3}}, MetaExtra: plain, ReplicaExtra: plain,
	})
	r := newRestarter(t, w)
	writers, stop := splitWriters(t, w, 2)
	metas := func() {
		for _, n := range w.cluster.Nodes {
			if n.Kind == onebox.Meta {
				if err := w.cluster.Restart(n.Name); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	upgrade := func() {
		r.restarted = nil
		began := time.Now()
		out := w.script(t, "upgrade", "pegasus-shell upgrade --yes --restart '"+r.command()+"'")
		if slices.Sort(r.restarted); !slices.Equal(r.restarted, []string{"replica1", "replica2", "replica3", "replica4"}) || !strings.Contains(out, "done") {
			t.Fatalf("restarted %v\n%s", r.restarted, out)
		}
		t.Logf("four servers were upgraded in %v", time.Since(began))
	}
	if old != "" {
		installed.install(t, now)
		metas() // only the new meta servers support the upgrade job
	}
	upgrade()
	wantStoredUUIDs(t, w)
	if old != "" {
		installed.install(t, old)
		upgrade()
		metas()
	}
	stop()
	noticedNothing(t, w, writers)
}

// An upgrade pauses when a server comes back with another version than was asked for, and ends when
// it is canceled.
func TestUpgradePauses(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t)
	w := newWorldOf(t, onebox.Options{Metas: 1, Replicas: 3, Tables: []onebox.Table{{Name: "temp", Partitions: 4, Replicas: 3}}})
	r := newRestarter(t, w)
	out, err := w.Try(t, "pegasus-shell upgrade 99.1 --yes --restart '"+r.command()+"'")
	if err == nil || len(r.restarted) != 1 || !strings.Contains(out, "not 99.1") {
		t.Fatalf("restarted %v: %v\n%s", r.restarted, err, out)
	}
	client, err := w.cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a := admin.New(client)
	jobs, err := a.Jobs(t.Context())
	if err != nil || len(jobs) == 0 || jobs[0].Status != "paused" || jobs[0].Version != "99.1" {
		t.Fatal(jobs, err)
	}
	if _, err := a.Drain(t.Context(), w.cluster.Replicas()[0]); err == nil {
		t.Error("a server is drained beside an upgrade")
	}
	if _, err := a.ControlJob(t.Context(), jobs[0].ID, "cancel"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the cluster to be whole", func() bool {
		_, err := w.Try(t, "pegasus-shell health")
		return err == nil
	})
}
